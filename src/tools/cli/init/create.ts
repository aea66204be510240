/** Writes a new project: the files of a template, and those that depend on the user's choices. */

import { cpSync, existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { CliError, exitCode } from "../exit.ts";
import type { Output } from "../terminal/output.ts";
import { type Choices, choose, type InitFlags } from "./choices.ts";
import { describeLayout } from "./layouts.ts";
import { chooseSource, findPackage, foldersAround, packageManagerOf, readManifest } from "./origin.ts";
import { writeAll } from "./plan.ts";
import { wranglerToml } from "./wrangler-toml.ts";

/**
 * The longest name of a Worker. R2 allows 63 characters in a bucket's name, and the longest such name is the Worker's
 * name plus `-staging-backups`.
 */
const maxNameLength = 47;

const pnpmSettings = `# The install scripts that pnpm may run. For npm, package.json has "allowScripts".
allowBuilds:
  esbuild: true
  workerd: true
`;

export async function createProject(folder: string, flags: InitFlags, output: Output): Promise<void> {
  requireEmpty(folder);
  const name = workerName(folder);
  const packagePath = findPackage();
  const source = chooseSource(flags.from);
  const choices = await choose(flags, output);
  writeAll(source.filesFor(folder));
  const templates = join(packagePath, "docs/template");
  cpSync(join(templates, choices.template), folder, { recursive: true });
  cpSync(join(templates, "tsconfig.json"), join(folder, "tsconfig.json"));
  if (choices.isFree === true) fitFreePlan(folder);
  const isInWorkspace = foldersAround(folder).some((outer) => existsSync(join(outer, "pnpm-workspace.yaml")));
  const files = {
    ...(!isInWorkspace && { "pnpm-workspace.yaml": pnpmSettings }),
    "package.json": packageJson(name, source.specifier, packagePath),
    "wrangler.toml": wranglerToml(name, choices),
    // This file can't be part of the template, because npm leaves `.gitignore` out of a package.
    ".gitignore": "node_modules\n.wrangler\n.dev.vars*\n.env*\n",
  };
  for (const [path, text] of Object.entries(files)) writeFileSync(join(folder, path), text);
  for (const line of nextSteps(folder, source.specifier, choices).split("\n")) await output.line(line);
}

function fitFreePlan(folder: string): void {
  rmSync(join(folder, "test/backup.test.mjs"), { force: true });
  const worker = join(folder, "src/worker.ts");
  const reason = "// A Worker that relays the sockets of a wrapped class would soon use up the Free plan's CPU time.";
  const stub = /^( +)(.*\breplicas\(.*\.get\("\w+")\);$/gm;
  writeFileSync(
    worker,
    readFileSync(worker, "utf8").replaceAll(stub, `$1${reason}\n$1$2, { watchesSockets: false });`),
  );
}

/** Throws unless the folder is missing or empty. A folder that contains only `.git` counts as empty. */
function requireEmpty(folder: string): void {
  if (!existsSync(folder)) return;
  if (statSync(folder).isDirectory() && readdirSync(folder).every((entry) => entry === ".git")) return;
  throw new CliError(
    `${folder} is not an empty folder. Nothing was changed.`,
    exitCode.usage,
    "`raftctl add` adds the store to an existing project.",
  );
}

function workerName(folder: string): string {
  const words =
    basename(resolve(folder))
      .toLowerCase()
      .match(/[a-z\d]+/g) ?? [];
  const name = words.join("-").slice(0, maxNameLength).replace(/-$/, "");
  // npm can't install a package into a project of the same name.
  return name === "" || name === "durable-raft" ? "raft" : name;
}

/** The project begins with the versions of the tools that this package is tested with. */
function packageJson(name: string, source: string, packagePath: string): string {
  const { devDependencies: tested = {} } = readManifest(packagePath);
  const tools = ["@cloudflare/workers-types", "typescript", "wrangler"];
  const manifest = {
    name,
    private: true,
    type: "module",
    scripts: {
      start: "raftctl dev",
      test: "node --test",
      check: "tsc",
      deploy: "wrangler deploy --env=",
      "deploy:staging": "wrangler deploy --env=staging",
    },
    dependencies: { "durable-raft": source },
    devDependencies: Object.fromEntries(tools.map((tool) => [tool, `^${tested[tool]}`])),
    allowScripts: { esbuild: true, workerd: true },
  };
  return `${JSON.stringify(manifest, null, 2)}\n`;
}

function nextSteps(folder: string, source: string, { template, layout }: Choices): string {
  const manager = packageManagerOf(folder);
  const path = /^[\w./-]+$/.test(folder) ? folder : `'${folder.replaceAll("'", String.raw`'\''`)}'`;
  return `
Created ${template === "store" ? "a store" : "a replicated class"} in ${folder}.
${describeLayout(layout)}
durable-raft comes from ${source}

  cd ${path}
  ${manager} install
  ${manager} start
  ${manager} test

README.md says how to deploy it.`;
}
