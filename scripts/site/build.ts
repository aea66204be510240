/** `npm run site`: builds the manual as a static site, and fails if a link, an image or an anchor of it is broken. */

import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join, posix, relative } from "node:path";
import { parseArgs } from "node:util";
import { stopBundler } from "../../src/tools/local/bundle.ts";
import { projectPath } from "../../test/harness/deployment.ts";
import { bundleLab } from "../../src/tools/bundles/lab.ts";
import { findBrokenLinks } from "./broken-links.ts";
import { definedNames } from "./defined-names.ts";
import { checkInBrowser } from "./in-browser.ts";
import { homePageOf, sidebarOf } from "./navigation.ts";
import { collectPages } from "./pages.ts";

const usage = `npm run site -- [--base PATH] [--browser]
  --base     the path at which the site will be served, such as /durable-raft/; default /
  --browser  also checks in Chromium that code fits a desktop, and that a search finds each error code and setting`;

const { values } = parseArgs({
  options: {
    base: { type: "string", default: "/" },
    browser: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
const dist = join(import.meta.dirname, "dist");
if (values.help) console.log(usage);
else process.exitCode = await build(posix.join("/", values.base, "/"));

async function build(base: string): Promise<number> {
  rmSync(dist, { recursive: true, force: true });
  await writeSources();
  const names = definedNames(projectPath);
  const settings = { base, sidebar: sidebarOf(projectPath), definedNames: [...names] };
  writeFileSync(join(dist, "settings.json"), JSON.stringify(settings));
  const vitepress = join(import.meta.dirname, "node_modules/vitepress/bin/vitepress.js");
  const { status } = spawnSync(process.execPath, [vitepress, "build", import.meta.dirname], { stdio: "inherit" });
  if (status !== 0) return 1;

  const broken = findBrokenLinks(join(dist, "html"), base);
  for (const line of broken) console.log(`✗ ${line}`);
  console.log(
    `The site for ${base} is in ${relative(projectPath, join(dist, "html"))}. Broken links: ${broken.length}.`,
  );
  if (broken.length > 0) return 1;
  if (!values.browser) return 0;

  const { summary, faults } = await checkInBrowser(join(dist, "html"), base, names);
  for (const line of faults) console.log(`✗ ${line}`);
  console.log(summary);
  return faults.length === 0 ? 0 : 1;
}

async function writeSources(): Promise<void> {
  const read = (path: string): string => readFileSync(join(projectPath, path), "utf8");
  const { description } = JSON.parse(read("package.json")) as { readonly description: string };
  const files = collectPages(projectPath);
  files.set("index.md", homePageOf(String(files.get("index.md")), description, read("README.md")));
  files.set("public/icon.svg", read("src/tools/console/icon.svg"));
  files.set("public/lab.html", await bundleLab());
  await stopBundler();
  for (const [path, content] of files) {
    const file = join(dist, "pages", path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, content);
  }
}
