/** Writes the generated pages of docs/reference, or with `--check` fails if one of them is stale. */

import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { describeExports } from "./exports.ts";
import { outlines } from "./outlines.ts";
import { describeRoutes } from "./routes.ts";

const projectPath = resolve(import.meta.dirname, "../..");
const { values } = parseArgs({ options: { check: { type: "boolean", default: false } } });

const pages = [
  ...(await describeExports(projectPath, outlines)),
  { name: "http-admin", title: "HTTP API: administration", source: "the OpenAPI document", body: describeRoutes() },
];

for (const { name, title, source, body } of pages) {
  const path = `docs/reference/${name}.md`;
  const notice = `_This page is generated from ${source} by \`npm run reference\`. To change it, edit that source._`;
  const text = format(path, `# ${title}\n\n${notice}\n\n${linkPages(body)}\n`);
  const file = join(projectPath, path);
  if (existsSync(file) && readFileSync(file, "utf8") === text) {
    console.log(`${path} is current.`);
  } else if (values.check) {
    console.error(`${path} is stale. Run \`npm run reference\`, and commit the result.`);
    process.exitCode = 1;
  } else {
    writeFileSync(file, text);
    console.log(`${path} was written.`);
  }
}

/** A comment names a page by its path, which also helps in an editor. Here the path becomes a link with the page's name. */
function linkPages(text: string): string {
  return text.replaceAll(/\bdocs\/(([\w-]+\/[\w-]+)\.md(?:#[\w-]+)?)/g, "[$2](../$1)");
}

function format(path: string, text: string): string {
  const command = [join(projectPath, "node_modules/oxfmt/bin/oxfmt"), `--stdin-filepath=${path}`];
  return execFileSync(process.execPath, command, { cwd: projectPath, input: text, encoding: "utf8" });
}
