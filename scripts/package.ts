/**
 * `npm run package`: installs the package in new projects, and does there what the documentation shows.
 *
 * Names select projects, as in `npm run package -- cf vite`. CI runs all but `newest`, whose tools are not pinned.
 * `--built` packs `dist` as it is, for when other programs are using it.
 * Each run first checks the packed file with publint and attw.
 */

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { type Block, exampleHost, patternOf, readBlocks, readExamples, runExample } from "../test/harness/examples.ts";
import { projectPath } from "../test/harness/deployment.ts";
import { formatTally } from "./lib/tally.ts";
import { tryCf } from "./package/cf.ts";
import { tryOldest } from "./package/oldest.ts";
import { Project } from "../test/harness/npm-project.ts";
import { tryTemplates } from "./package/templates.ts";
import { tryVite } from "./package/vite.ts";

const { dependencies, peerDependencies } = JSON.parse(readFileSync(resolve(projectPath, "package.json"), "utf8")) as {
  readonly dependencies: { readonly hono: string };
  readonly peerDependencies: { readonly wrangler: string };
};

const consumerSettings = 'name = "consumer"\nmain = "src/worker.ts"\ncompatibility_date = "2027-01-08"\n';
/** Where the page says that its Worker is. */
const consumerHost = "localhost:8788";

const compilerOptions = { target: "es2022", lib: ["es2022"], strict: true, noEmit: true };
const types = ["@cloudflare/workers-types"];
const resolutions = [
  { module: "esnext", moduleResolution: "bundler" },
  { module: "node16", moduleResolution: "node16" },
  { module: "nodenext", moduleResolution: "nodenext" },
];

const library = readBlocks("docs/raft/state-machines.md");
const isProgram = ({ text }: Block): boolean => text.includes("export default");
const counter = library.find((block) => block.language === "ts" && isProgram(block));
const counterSettings = library.find(({ language }) => language === "toml");
const store = readFileSync(resolve(projectPath, "docs/template/store/src/worker.ts"), "utf8");
const binding = readBlocks("docs/reference/binding.md");
const programsOf = (page: string): Block[] => readBlocks(page).filter(({ language }) => language === "ts");
/** The other examples of the client's page continue its first one. */
const clients = [...programsOf("docs/build/client.md").slice(0, 1), ...programsOf("docs/build/adapters.md")];
const consumer = binding.find((block) => block.language === "typescript" && isProgram(block));
if (counter === undefined || consumer === undefined) throw new Error("a program is missing");

let passed = 0;
let failed = 0;

/** Returns whether the body did not throw. */
async function check(name: string, body: () => Promise<unknown>): Promise<boolean> {
  const startMs = performance.now();
  try {
    await body();
    passed += 1;
    console.log(`✓ ${name} (${((performance.now() - startMs) / 1000).toFixed(1)} s)`);
    return true;
  } catch (error) {
    failed += 1;
    console.log(`✗ ${name}: ${error instanceof Error ? error.message : String(error)}`);
    return false;
  }
}

/** Compares what a server answers with a page's examples. */
async function tryExamples(blocks: readonly Block[], host: string): Promise<void> {
  const examples = blocks.flatMap(readExamples);
  if (examples.length === 0) throw new Error("no examples");
  for (const example of examples) {
    const output = await runExample(example, host);
    if (patternOf(example.expected).test(output)) continue;
    throw new Error(`${example.command} printed ${output} instead of ${example.expected}`);
  }
}

/** npm takes the newest versions of the supported ranges. */
async function tryNewest(project: Project, source: string): Promise<void> {
  const packages = [source, `hono@${dependencies.hono}`, "unstorage@1.17", "better-auth@1.7"];
  const tools = [`wrangler@${peerDependencies.wrangler}`, "typescript@latest", types[0]];
  const quoted = (names: readonly unknown[]): string => names.map((name) => `'${String(name)}'`).join(" ");
  project.write("package.json", JSON.stringify({ private: true, type: "module" }));
  const isInstalled = await check("is installed from git with the newest tools", async () => {
    await project.run(`npm install --no-audit --no-fund ${quoted(packages)}`);
    await project.run(`npm install --no-audit --no-fund --save-dev ${quoted(tools)}`);
  });
  if (!isInstalled) return;
  const shipped = readFileSync(join(project.folder, "node_modules/durable-raft/wrangler.toml"), "utf8");
  const settings = shipped.replace(/^\[assets\]\n(?:.+\n)+/m, "");
  const programs = [
    { name: "counter", text: counter?.text ?? "", settings: counterSettings?.text ?? "" },
    { name: "store", text: store, settings },
  ];
  for (const { name, text, settings: own } of programs) {
    project.write(`${name}/src/worker.ts`, text);
    project.write(`${name}/wrangler.toml`, own);
  }
  project.write("consumer/src/worker.ts", consumer?.text ?? "");
  project.write("consumer/wrangler.toml", `${consumerSettings}${binding[0]?.text ?? ""}`);
  for (const resolution of resolutions) {
    await check(`has types for ${resolution.moduleResolution}`, async () => {
      project.write(
        "tsconfig.json",
        JSON.stringify({ compilerOptions: { ...compilerOptions, ...resolution, types }, exclude: ["clients"] }),
      );
      await project.run("npx tsc -p .");
    });
  }
  await check("has types for a program with the client", async () => {
    for (const [place, { text }] of clients.entries()) project.write(`clients/${place}.ts`, text);
    // The libraries of others have their own settings.
    const own = { ...compilerOptions, lib: ["es2022", "dom"], types: [], skipLibCheck: true, module: "nodenext" };
    project.write("clients/tsconfig.json", JSON.stringify({ compilerOptions: own }));
    await project.run("npx tsc -p clients");
  });
  await check("is bundled", () => project.run("npx wrangler deploy --dry-run -c counter/wrangler.toml"));
  await check("runs a state machine", async () => {
    const { host } = await project.serve("-c counter/wrangler.toml --var RAFT_PROFILE:laptop");
    const examples = library.filter(({ heading }) => heading === counter?.heading);
    await tryExamples(examples, host);
  });
  await project.stop();
  await check("runs the store", async () => {
    const url = await project.serve("-c store/wrangler.toml --var RAFT_PROFILE:laptop RAFT_OPEN:loopback");
    const key = new URL("/v1/kv/key", url);
    await fetch(key, { method: "PUT", body: "value" });
    const read = await (await fetch(key)).text();
    if (read !== "value") throw new Error(`it read ${read} instead of what was written`);
  });
  await project.stop();
  await check("runs the client and the adapters", async () => {
    const { host } = await project.serve("-c store/wrangler.toml --var RAFT_PROFILE:laptop RAFT_OPEN:loopback");
    for (const [place, { text }] of clients.entries()) {
      const path = `clients/${place}.mjs`;
      // A watch would keep the program running.
      project.write(path, `${text.replaceAll(exampleHost, host)}\nsetTimeout(() => process.exit(), 500);`);
      const printed = (await project.run(`node ${path}`, 30_000)).trim();
      const shown = [...text.matchAll(/\/\/ (.+)$/gm)].map(([, line]) => line).join("\n");
      if (!patternOf(shown).test(printed)) throw new Error(`${path} printed ${printed} instead of ${shown}`);
    }
  });
  await project.stop();
  await check("runs beside a Worker that binds it", async () => {
    const { host } = await project.serve("-c consumer/wrangler.toml -c store/wrangler.toml");
    const blocks = binding.map((block) => ({ ...block, text: block.text.replaceAll(consumerHost, exampleHost) }));
    await tryExamples(blocks, host);
  });
  await project.stop();
}

const trials: Readonly<Record<string, (source: string) => Promise<void>>> = {
  templates: (source) => tryTemplates(source, open, check),
  oldest: (source) => tryOldest(source, open("oldest"), check),
  vite: (source) => tryVite(source, open("vite"), check),
  cf: (source) => tryCf(source, open("cf"), check),
  newest: () => tryNewest(open("newest"), `git+file://${projectPath}`),
};
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { built: { type: "boolean", default: false } },
});
const chosen = positionals.length > 0 ? positionals : Object.keys(trials);
if (!chosen.every((name) => name in trials)) throw new Error(`the projects are ${Object.keys(trials).join(", ")}`);

const folder = mkdtempSync(join(tmpdir(), "durable-raft-package-"));
const projects: Project[] = [];

function open(name: string): Project {
  const project = new Project(join(folder, name));
  projects.push(project);
  return project;
}

const checkout = new Project(projectPath);
try {
  const pack = `npm pack --silent --ignore-scripts=${values.built} --pack-destination '${folder}'`;
  const [file] = (await checkout.run(pack)).trim().split("\n").slice(-1);
  const packed = join(folder, file ?? "");
  await check("passes publint", () => checkout.run(`node_modules/.bin/publint run '${packed}' --strict`));
  // The package has ES modules only, so the profile leaves out `require`.
  await check("passes attw", () =>
    checkout.run(`node_modules/.bin/attw '${packed}' --profile esm-only --no-definitely-typed`),
  );
  for (const name of chosen) await trials[name]?.(`file:${packed}`);
} finally {
  for (const project of projects) await project.stop();
  rmSync(folder, { recursive: true, force: true });
}
console.log(formatTally({ passed, failed }));
process.exitCode = failed === 0 ? 0 : 1;
