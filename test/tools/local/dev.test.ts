/** Tests which project `raftctl dev` runs, and how it reports mistakes in it. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { getDefaultDevRegistryPath } from "miniflare";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { connect } from "../../../src/client/index.ts";
import { buildProjects } from "../../../src/tools/local/built.ts";
import { devRegistryPath, shareDevRegistry } from "../../../src/tools/local/dev-registry.ts";
import { locateProject } from "../../../src/tools/local/dev.ts";
import { startWorkers } from "../../../src/tools/local/local-worker.ts";
import { readProject } from "../../../src/tools/local/project.ts";
import { claimStateFolder } from "../../../src/tools/local/state-folder.ts";
import { writeFiles } from "../../harness/added-project.ts";

vi.setConfig({ testTimeout: 60_000 });

let folder: string;
let file: string;

beforeEach(() => {
  folder = writeFiles(mkdtempSync(join(tmpdir(), "durable-raft-dev-")), {
    "wrangler.toml": `name = "app"\nmain = "src/app.js"\ncompatibility_date = "2026-01-01"
      services = [{ binding = "OTHER", service = "other" }]\n[env.staging]\nservices = []`,
    "src/app.js": "export default { fetch: (request, env) => env.OTHER.fetch(request) };",
    ".dev.vars.staging": "API_TOKEN=staged",
  });
  file = join(folder, "wrangler.toml");
});

afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(folder, { recursive: true });
});

test("a subfolder runs the project above it, with its state and the secrets of CLOUDFLARE_ENV", () => {
  vi.stubEnv("CLOUDFLARE_ENV", "staging");
  expect(locateProject({}, join(folder, "src"))).toEqual({ file, environment: "staging", root: folder });
  const { worker, files } = readProject(file, "staging");
  expect(worker.variables?.["API_TOKEN"]).toBe("staged");
  expect(files).toEqual(expect.arrayContaining([join(folder, ".env"), join(folder, ".dev.vars.staging")]));
});

test("a syntax error has its file and line", () => {
  writeFileSync(file, "[vars]\nRAFT_PROFILE = world");
  expect(() => readProject(file)).toThrow(`${file}, line 2: `);
});

test("the log of a failed first start does not block the next one", () => {
  writeFiles(folder, { "state/nodes.log": "" });
  expect(() => claimStateFolder(join(folder, "state"))).not.toThrow();
});

test("secrets in UTF-16 do not leave the cluster open", () => {
  writeFileSync(join(folder, ".dev.vars"), "\uFEFFAPI_TOKEN=secret", "utf16le");
  expect(() => readProject(file)).toThrow("UTF-8");
});

test("a Worker starts although a Worker that it binds does not run, and a client names that cause", async () => {
  vi.stubEnv("WRANGLER_REGISTRY_PATH", join(folder, "registry"));
  const runtime = await startWorkers([readProject(file).worker], { joinsDevServers: true });
  try {
    const response = await fetch(await runtime.unsafeGetDirectURL("app"));
    expect([response.status, await response.text()]).toEqual([503, expect.stringContaining('"other"')]);
    const { OTHER } = await runtime.getBindings<{ OTHER: Fetcher }>();
    await expect(connect(OTHER, { attempts: 1 }).get("key")).rejects.toThrow(/may not be running.*"other"/);
  } finally {
    await runtime.dispose();
  }
});

test.each([
  ["Vite's plugin", true, getDefaultDevRegistryPath],
  ["Wrangler", false, devRegistryPath],
])("the store and a dev server of %s meet in the registry that this server had before", (_, isVite, pathOf) => {
  for (const tool of ["CLOUDFLARE_DEV", "WRANGLER", "MINIFLARE"]) vi.stubEnv(`${tool}_REGISTRY_PATH`, undefined);
  const before = pathOf();
  shareDevRegistry(folder, isVite);
  expect([devRegistryPath(), getDefaultDevRegistryPath()]).toEqual([before, before]);
});

const build = (environment?: string) => buildProjects({ file, workers: [], environment }, { network: false });
const head = 'name = "app"\ncompatibility_date = "2026-01-01"\n';
const builtFiles = {
  ".wrangler/deploy/config.json": '{ "configPath": "../../out/wrangler.json" }',
  "out/wrangler.json": '{ "name": "app", "main": "index.js", "compatibility_date": "2026-01-01" }',
  "out/index.js": "export default {};",
  "raft/wrangler.json": '{ "name": "app-raft", "main": "../out/index.js", "compatibility_date": "2026-01-01" }',
};

test.each([
  ["a virtual module", { "src/app.js": 'export { default } from "virtual:server";' }],
  ["an import of generated code", { "src/app.js": 'export { default } from "../.open-next/worker.js";' }],
  ["an entry in a package", { "wrangler.toml": `${head}main = "@framework/entry"\nassets.directory = "dist"` }],
  ["no entry", { "wrangler.toml": head }],
])("an application with %s asks for a build, and then runs it with the separate store", async (_, files) => {
  writeFiles(folder, files);
  await expect(build()).rejects.toThrow("The application is not built");
  writeFiles(folder, builtFiles);
  expect(await build()).toMatchObject({
    worker: { entry: join(folder, "out/index.js") },
    others: [{ worker: { name: "app-raft" } }],
  });
  await expect(build("staging")).rejects.toThrow("Build it with CLOUDFLARE_ENV=staging");
});

test("an earlier build replaces neither sources that compile nor sources with a mistake", async () => {
  writeFiles(folder, builtFiles);
  expect((await build()).worker.entry).toBe(join(folder, "src/app.js"));
  writeFiles(folder, { "src/app.js": 'export { default } from "./misspelled.js";' });
  await expect(build()).rejects.toThrow('Could not resolve "./misspelled.js"');
});

test("CommonJS code can require Node's modules, also beside a module that has its own require", async () => {
  writeFiles(folder, {
    "wrangler.toml": `${head}main = "src/app.js"\ncompatibility_flags = ["nodejs_compat"]`,
    "src/server.cjs": 'exports.path = require("path").join("a", "b");',
    "src/app.js": `import { path } from "./server.cjs";
      const require = (text) => new Response(text);
      export default { fetch: () => require(path) };`,
  });
  const runtime = await startWorkers([(await build()).worker]);
  try {
    expect(await (await fetch(await runtime.unsafeGetDirectURL("app"))).text()).toBe("a/b");
  } finally {
    await runtime.dispose();
  }
});
