/** `node scripts/try-projects.ts FOLDER [NAME…]`: adds the store to a copy of each project in a folder, installs it and makes a dry-run deploy. */

import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { parseArgs } from "node:util";
import { chooseSource, packageManagerOf, readManifest } from "../src/tools/cli/init/origin.ts";
import { writeAll } from "../src/tools/cli/init/plan.ts";
import { projectPath } from "../test/harness/deployment.ts";
import { CommandError, Project } from "../test/harness/npm-project.ts";

type Verdict = "accepted" | "refused" | "fails without the store" | "BROKEN";

const usage = `Usage: node scripts/try-projects.ts FOLDER [NAME…] [--manager npm|pnpm] [--add="FLAGS"] [--builds FILE]
Run \`npm run build\` first. Each project's own build script runs, so read those before.
FILE is JSON, and maps the name of a project to the command that replaces its build script.`;

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: { manager: { type: "string" }, add: { type: "string", default: "" }, builds: { type: "string" } },
});
const [folder = "", ...selected] = positionals;
const builds = JSON.parse(options.builds === undefined ? "{}" : readFileSync(options.builds, "utf8")) as Record<
  string,
  string
>;

function isProject(name: string): boolean {
  return ["json", "jsonc", "toml"].some((ending) => existsSync(join(folder, name, `wrangler.${ending}`)));
}

/** Replaces the copy of the previous project. */
function copyOf(name: string, scratch: string): Project {
  const copy = join(scratch, "project");
  rmSync(copy, { recursive: true, force: true });
  cpSync(join(folder, name), copy, { recursive: true, filter: (path) => basename(path) !== "node_modules" });
  return new Project(copy);
}

async function build(name: string, project: Project): Promise<void> {
  const isPnpm = (options.manager ?? packageManagerOf(project.folder)) === "pnpm";
  const install = isPnpm ? "pnpm install --no-frozen-lockfile" : "npm install --no-audit --no-fund";
  await project.run(`${install} --prefer-offline --ignore-scripts`);
  const command =
    builds[name] ?? (readManifest(project.folder).scripts?.["build"] === undefined ? "" : "npm run build");
  if (command !== "") await project.run(command);
}

/** Returns what Wrangler has printed, which lists the bindings. */
async function dryRun(project: Project, flags = ""): Promise<string> {
  const images = existsSync(join(project.folder, "Dockerfile")) ? "--containers-rollout=none" : "";
  return await project.run(`node_modules/.bin/wrangler deploy --dry-run ${images} ${flags}`);
}

async function buildWithStore(name: string, project: Project): Promise<void> {
  await build(name, project);
  const isSeparate = existsSync(join(project.folder, "raft/wrangler.jsonc"));
  const application = await dryRun(project);
  const store = isSeparate ? await dryRun(project, "-c raft/wrangler.jsonc") : application;
  if (!store.includes("RAFT_NODE") || application.includes("#Raft") !== isSeparate) {
    throw new CommandError(`The deploy has the wrong bindings:\n${application}`);
  }
}

async function failureOf(work: Promise<unknown>): Promise<string | undefined> {
  try {
    await work;
    return undefined;
  } catch (error) {
    if (error instanceof CommandError) return error.message;
    throw error;
  }
}

async function tryProject(name: string, scratch: string, add: string): Promise<readonly [Verdict, string]> {
  const project = copyOf(name, scratch);
  const checksums = (): Promise<string> => project.run("find . -type f -exec cksum {} + | sort");
  const before = await checksums();
  const refusal = await failureOf(project.run(add));
  if (refusal !== undefined) {
    return [refusal.includes("Nothing was changed") && before === (await checksums()) ? "refused" : "BROKEN", refusal];
  }
  const failure = await failureOf(buildWithStore(name, project));
  if (failure === undefined) return ["accepted", ""];
  const plain = copyOf(name, scratch);
  const ownFailure = await failureOf(build(name, plain).then(() => dryRun(plain)));
  return ownFailure === undefined ? ["BROKEN", failure] : ["fails without the store", ownFailure];
}

async function tryAll(names: readonly string[], scratch: string): Promise<void> {
  Object.assign(process.env, {
    ASTRO_TELEMETRY_DISABLED: "1",
    NEXT_TELEMETRY_DISABLED: "1",
    NUXT_TELEMETRY_DISABLED: "1",
  });
  const packed = chooseSource(undefined, projectPath).filesFor(scratch);
  writeAll(packed);
  const add = `node '${projectPath}/dist/raftctl.cjs' add --yes --from '${packed[0]?.file}' ${options.add}`;
  const counts = new Map<Verdict, number>();
  for (const name of names) {
    const [verdict, details] = await tryProject(name, scratch, add);
    counts.set(verdict, (counts.get(verdict) ?? 0) + 1);
    console.log([`${name}: ${verdict}`, ...details.split("\n").filter(Boolean).slice(-20)].join("\n    "));
  }
  console.log([...counts].map(([verdict, count]) => `${verdict}: ${count}`).join(", "));
  if (counts.has("BROKEN")) process.exitCode = 1;
}

const projects = selected.length > 0 || !existsSync(folder) ? selected : readdirSync(folder).filter(isProject);
if (projects.length === 0 || !projects.every(isProject)) {
  console.error(`Each project must be a folder with a Wrangler configuration.\n${usage}`);
  process.exit(2);
}
const temporary = mkdtempSync(join(tmpdir(), "durable-raft-projects-"));
await tryAll(projects, temporary).finally(() => rmSync(temporary, { recursive: true, force: true }));
