/** Tests what `raftctl add` does to projects as people save them. `test/runtime/e2e/projects/added-store.test.ts` runs the results. */

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse as parseJsonc } from "jsonc-parser";
import { parse as parseToml } from "smol-toml";
import { afterAll, expect, test } from "vitest";
import type { AddFlags } from "../../../src/tools/cli/init/choices.ts";
import { presets } from "../../../src/tools/config/defaults.ts";
import type { WranglerConfig } from "../../../src/tools/cli/init/store-settings.ts";
import { wranglerToml } from "../../../src/tools/cli/init/wrangler-toml.ts";
import { settingFindings } from "../../../src/deployment/health/setting-warnings.ts";
import { add, type Files, filesIn, writeFiles } from "../../harness/added-project.ts";

const root = mkdtempSync(join(tmpdir(), "durable-raft-add-"));
afterAll(() => rmSync(root, { recursive: true }));

const worker = "// export { Raft } from 'durable-raft'\nexport default { fetch: (_: Request) => <p>It's here</p> }";
const json = (more = {}): string =>
  JSON.stringify({ name: "app", main: "app.tsx", compatibility_date: "2026-01-01", ...more });
const toml = 'name = "app"\nmain = "app.tsx"\ncompatibility_date = "2026-01-01" # stays\n';
const project = (files: Files): string => writeFiles(mkdtempSync(join(root, "app-")), { "app.tsx": worker, ...files });

function read(folder: string, name = "wrangler.json"): WranglerConfig {
  const text = readFileSync(join(folder, name), "utf8").trim();
  return (
    name.endsWith("toml") ? parseToml(text) : name.endsWith("json") ? JSON.parse(text) : parseJsonc(text)
  ) as WranglerConfig;
}

test.each([
  ["wrangler.json", json({ env: { test: {} } })],
  [
    "wrangler.jsonc",
    `\uFEFF/* a */\r\n{\r\n\t${json({ env: { test: {} } }).slice(1, -1)} // stays\r\n\t// "vars": {}\r\n}`,
  ],
  [
    "wrangler.jsonc",
    `{\n  ${json().slice(1, -1)},\n  "services": [\n // b\n ],\n  "env": { "test": { "vars": { "A": 1, }, }, }, // stays\n}`,
  ],
  ["wrangler.toml", `\uFEFF${toml}\n# [vars]\n[env.test.vars] # c\nA = """\n[vars]\n"""`.replaceAll("\n", "\r\n")],
  ["wrangler.toml", `${toml}vars.A = 1\nservices = [\n  { binding = "B", service = "b" }, # d\n]\nenv = { test = {} }`],
  ["wrangler.toml", `${toml}[[durable_objects.bindings]]\nname = "C"\nclass_name = "C"\n[vars.D]\ne = 1\n[env."test"]`],
])("only inserts into %s, for each environment and only once: case %#", async (name, text) => {
  const folder = project({ [name]: text });
  await add(folder);
  const config = read(folder, name);
  for (const scope of [config, config.env?.["test"] ?? {}]) {
    expect(scope.services ?? []).not.toContainEqual(expect.objectContaining({ entrypoint: "Raft" }));
    expect(scope.durable_objects?.bindings).toContainEqual({ name: "RAFT_NODE", class_name: "KeyValueNode" });
    expect(scope.vars?.["RAFT_MEMBERS"]).toHaveLength(3);
    expect(settingFindings(scope.vars ?? {})).toEqual([]);
  }
  expect(config.migrations).toEqual([{ tag: "v1", new_sqlite_classes: ["KeyValueNode"] }]);
  const written = filesIn(folder);
  const edited = written[name] ?? "";
  expect(edited.split("").reduce((rest, sign) => (rest[0] === sign ? rest.slice(1) : rest), text)).toBe("");
  expect(edited).not.toMatch(text.includes("\r") ? /[^\r]\n/ : /\r/);
  expect(/(?:01"|},) (?:#|\/\/) stays/.test(edited)).toBe(text.includes("stays"));
  expect(written["app.tsx"]).toBe(`${worker}\n\nexport { KeyValueNode, Raft } from "durable-raft";\n`);
  expect(await add(folder)).toContain("Nothing was changed");
  expect(filesIn(folder)).toEqual(written);
});

test("extends the migrations or the exports that the project has", async () => {
  const migrated = project({ "wrangler.json": json({ migrations: [{ tag: "v2" }], env: { a: { migrations: [] } } }) });
  const declared = project({ "wrangler.json": json({ exports: { Room: { type: "durable-object" } } }) });
  for (const folder of [migrated, declared]) await add(folder);
  expect(read(migrated)).toMatchObject({
    migrations: [{}, { tag: "v3" }],
    env: { a: { migrations: [{ tag: "v1" }] } },
  });
  expect(read(declared).migrations).toBeUndefined();
  expect(read(declared).exports).toMatchObject({ KeyValueNode: { storage: "sqlite" } });
});

test.each<[string, object, Files]>([
  ["not a JavaScript or TypeScript source", { main: ".open-next/worker.js" }, { ".open-next/worker.js": worker }],
  ["not a JavaScript or TypeScript source", { main: "@tanstack/react-start/server-entry" }, {}],
  [
    "dev server of @remix-run/dev",
    {},
    { "package.json": '{"devDependencies":{"@remix-run/dev":"2","durable-raft":"^0.4.0"}}' },
  ],
  ["no default export", {}, { "app.tsx": "addEventListener('fetch', () => {})" }],
  ["exports the name Raft", {}, { "app.tsx": `${worker}\nexport class Raft {}` }],
  ["compatibility_date is before", { compatibility_date: "2023-01-01" }, {}],
])("gives the store a Worker of its own: %s", async (reason, settings, files) => {
  const folder = project({ "wrangler.json": json({ ...settings, env: { a: { name: "other" } } }), ...files });
  expect(await add(folder)).toContain(reason);
  expect(filesIn(folder)).toMatchObject({ "app.tsx": worker, ...files });
  expect(read(folder).env?.["a"]).toEqual({
    name: "other",
    services: [expect.objectContaining({ service: "other-raft" })],
  });
  expect(read(folder, "raft/wrangler.jsonc").env?.["a"]).toMatchObject({ name: "other-raft", durable_objects: {} });
  expect(await add(folder)).toContain("Nothing was changed");
});

test("keeps the regions of nodes that may have data", async () => {
  const settings = wranglerToml("app", { template: "replicated", layout: presets.asia });
  const folder = project({ "wrangler.toml": settings, "src/worker.ts": "export default {}" });
  const { vars } = read(folder, "wrangler.toml");
  await expect(add(folder, { regions: "world" })).rejects.toThrow("already chosen");
  await add(folder);
  expect(read(folder, "wrangler.toml").vars).toEqual({
    ...vars,
    RAFT_HISTORY: { keepRevisions: 100_000, keepMs: 30 * 86_400_000 },
  });
});

test("--backups writes no list into the plan of a project that began with a class", async () => {
  const settings = wranglerToml("app", { template: "replicated", layout: presets.asia });
  const source = readFileSync("docs/template/replicated/src/worker.ts", "utf8");
  const folder = project({ "wrangler.toml": settings, "src/worker.ts": source });
  expect(await add(folder, { backups: true, console: true })).not.toContain("/store/");
  expect(read(folder, "wrangler.toml").vars?.["RAFT_BACKUP_PLAN"]).toEqual({ keepDays: 30 });
});

test("--free adds no limits, and neither does the next run", async () => {
  const folder = project({ "wrangler.json": json() });
  await add(folder, { free: true });
  await add(folder);
  expect([read(folder).limits, read(folder).vars?.["RAFT_STORE"]]).toEqual([undefined, { maxBytes: 1e9 }]);
});

const packed = join(writeFiles(root, { "package.tgz": "" }), "package.tgz");
const npmLock = { "package-lock.json": '{"packages":{"node_modules/wrangler":{"version":"4.21.0"}}}' };
const pnpmLock = { "pnpm-lock.yaml": "importers: { .: { devDependencies: { wrangler: { version: 4.22.0(a@1) } } } }" };

function withWrangler(wrangler: string, files: Files = {}): Files {
  return { "wrangler.json": json(), "package.json": JSON.stringify({ devDependencies: { wrangler } }), ...files };
}

test.each([withWrangler("^4.1.0"), withWrangler("4.63.0"), withWrangler("^4.100.0", npmLock)])(
  "accepts a project whose next installation has a recent Wrangler: case %#",
  async (files) => expect(await add(project(files))).toContain("The changes are made"),
);

test.each<[string, Files, AddFlags]>([
  ["There is no wrangler.json", {}, {}],
  ["line 2 is not valid JSON", { "wrangler.json": '{\n"name" 1}' }, {}],
  ["line 4 is not valid TOML", { "wrangler.toml": `${toml}[vars` }, {}],
  ["RAFT is taken", { "wrangler.json": json({ env: { a: { services: [{ binding: "RAFT", service: "b" }] } } }) }, {}],
  ["the Free plan refuses", { "wrangler.json": json({ limits: { cpu_ms: 50 } }) }, { free: true }],
  ["this project has 3.114.4", withWrangler("^3.114.4"), {}],
  ["needs Wrangler 4.63.0 or later, and this project has 4.62.0", withWrangler("4.62.0"), {}],
  ["this project has 4.9.0", withWrangler("4.9.0"), {}],
  [
    "this project has 4.20.0",
    withWrangler("^4.1.0", { "node_modules/wrangler/package.json": '{"version":"4.20.0"}' }),
    {},
  ],
  ["this project has 4.21.0", withWrangler("^4.1.0", npmLock), {}],
  ["this project has 4.22.0", withWrangler("catalog:", pnpmLock), {}],
  ["need an object", { "wrangler.json": json(), "app.tsx": "class A {}\nexport default A" }, { backups: true }],
  ["--separate edits a Wrangler", { "cloudflare.config.ts": "" }, { separate: true }],
  ["A file can't be written", { "wrangler.json": json(), vendor: "a file" }, { separate: true, from: packed }],
  ["Add --yes", { "wrangler.json": json() }, { yes: false }],
])("writes nothing and says: %s", async (message, files, flags) => {
  const folder = project(files);
  const before = filesIn(folder);
  await expect(add(folder, flags)).rejects.toThrow(message);
  expect(filesIn(folder)).toEqual(before);
});

const rooms = { durable_objects: { bindings: [{ name: "ROOM", class_name: "Room" }] } };
const store = { durable_objects: { bindings: [{ name: "RAFT_NODE", class_name: "KeyValueNode" }] } };

test.each([
  ["dependencies", { ...rooms, env: { live: rooms } }],
  ["devDependencies", { env: { live: rooms } }],
  ["dependencies", { exports: { Room: { type: "durable-object" } }, env: { live: {} } }],
  ["dependencies", { ...store, vars: { RAFT_REPAIR: { spareRegions: ["wnam"] } }, env: { live: rooms } }],
])("sets no variable that a replicated class reads: case %#", async (table, settings) => {
  const folder = project({
    "wrangler.json": json(settings),
    "package.json": JSON.stringify({ [table]: { "durable-raft": "0.4.0" } }),
  });
  await expect(add(folder, { jurisdiction: "eu" })).rejects.toThrow("already chosen");
  expect(await add(folder)).toContain("may have replicated classes");
  // A project that has a store keeps its history.
  const age = !("vars" in settings) && { keepMs: 30 * 86_400_000 };
  expect(read(folder).env?.["live"]?.vars).toEqual({ RAFT_HISTORY: { keepRevisions: 100_000, ...age } });
});

test("previews get nodes of their own, also if they are added later", async () => {
  const folder = project({ "wrangler.json": json({ previews: {} }) });
  expect(await add(folder, { regions: "asia" })).toContain("lose their preview URLs");
  writeFiles(folder, { "wrangler.json": JSON.stringify({ ...read(folder), env: { a: { previews: {} } } }) });
  await add(folder);
  const { previews, env, vars } = read(folder);
  for (const scope of [previews, env?.["a"]?.previews]) expect(scope).toEqual({ ...store, vars });
});

test("previews of a Worker with a separate store are bound to another store than production", async () => {
  const folder = project({ "wrangler.json": json({ previews: {} }) });
  expect(await add(folder, { separate: true })).toContain("--env=previews");
  expect(read(folder).previews).toEqual({ services: [expect.objectContaining({ service: "app-previews-raft" })] });
  expect(read(folder, "raft/wrangler.jsonc").env?.["previews"]).toMatchObject({ name: "app-previews-raft", ...store });
});

test("a project that binds itself keeps env.RAFT outside of previews, and each run warns of it", async () => {
  const services = [{ binding: "RAFT", service: "app", entrypoint: "Raft" }];
  const folder = project({ "wrangler.json": json({ ...store, services, previews: {}, env: { a: {} } }) });
  for (const printed of [await add(folder), await add(folder)]) expect(printed).toContain("production's data");
  expect(read(folder)).toMatchObject({ services, env: { a: { services: [{ service: "app-a" }] } } });
  expect(read(folder).previews?.services).toBeUndefined();
});

test("the advice to delete a binding with props has a replacement with the same props", async () => {
  const props = { group: "shop", role: "writer", prefixes: ["a/"] };
  const services = [{ binding: "RAFT", service: "app", entrypoint: "Raft", props }];
  const printed = await add(project({ "wrangler.json": json({ ...store, services }) }));
  expect(printed).toContain(`ctx.exports.Raft({ props: ${JSON.stringify(props)} })`);
  expect(printed).not.toContain("call connect() without");
});

test("a date that includes the request's signal gets no flag", async () => {
  const folder = project({ "wrangler.json": json({ compatibility_date: "2026-11-17" }) });
  await add(folder);
  expect(read(folder).compatibility_flags).toBeUndefined();
});

test("an environment with a date of its own gets the flags for that date", async () => {
  const folder = project({ "wrangler.json": json({ env: { a: { compatibility_date: "2025-01-01" } } }) });
  await add(folder);
  expect(read(folder).compatibility_flags).toEqual(["enable_request_signal"]);
  expect(read(folder).env?.["a"]?.compatibility_flags).toEqual(["enable_request_signal", "enable_ctx_exports"]);
});

test.each(["[limits]\nsubrequests = 100 # a", "limits = { subrequests = 100 }", "limits.subrequests = 100"])(
  "raises a limit that is too low: %j",
  async (limits) => {
    const folder = project({ "wrangler.toml": toml + limits });
    expect(await add(folder)).toContain("(was 100)");
    expect(read(folder, "wrangler.toml").limits).toEqual({ subrequests: 10_000_000, cpu_ms: 300_000 });
  },
);

test("backups and the console can be added later, beside the Worker's own trigger and routes", async () => {
  const settings = { triggers: { crons: ["0 * * * *"] }, assets: { run_worker_first: ["/api/*"] }, env: { a: {} } };
  const folder = project({ "wrangler.json": json(settings), "app.tsx": 'import app from "a";\nexport default app;' });
  for (const flags of [{ jurisdiction: "eu" }, { backups: true }, { console: true }] as const) await add(folder, flags);
  expect(read(folder)).toMatchObject({
    triggers: { crons: ["0 * * * *", "1 * * * *"] },
    assets: { run_worker_first: ["/api/*", "/store", "/store/*"] },
    env: { a: { r2_buckets: [{ bucket_name: "app-a-backups", jurisdiction: "eu" }] } },
  });
  expect(filesIn(folder)["app.tsx"]).toContain('withMount(withCron(app, "1 * * * *"), "/store",');
  expect(await add(folder, { backups: true, console: true })).toContain("Nothing was changed");
});

test.each(["with", "assert"])("an import with attributes after `%s` stays in one piece", async (keyword) => {
  const line = `import data from "./data.json" ${keyword} { type: "json" };\n`;
  const folder = project({ "wrangler.json": json(), "app.tsx": `${line}export default { data };` });
  await add(folder, { backups: true });
  expect(filesIn(folder)["app.tsx"]).toContain(`${line}import { withCron }`);
});

test("a project with a cloudflare.config.ts gets the package and its lines, and a leftover Wrangler file stays", async () => {
  const folder = project({ "cloudflare.config.ts": "export default {}", "wrangler.json": json() });
  const before = filesIn(folder);
  expect(await add(folder, { jurisdiction: "eu" })).toContain(
    'regions: ["weur", "eeur", "weur"], jurisdiction: "eu" }',
  );
  expect(filesIn(folder)).toEqual({ ...before, "package.json": expect.stringContaining("durable-raft") as string });
});

test.each([
  ["vitest", true],
  ["@cloudflare/vitest-plugin", false],
])("a project that tests with %s is warned that Node can't load its entry: %s", async (runner, isWarned) => {
  const manifest = JSON.stringify({ scripts: { test: "vitest" }, devDependencies: { [runner]: "*" } });
  const printed = await add(project({ "wrangler.json": json(), "package.json": manifest }));
  expect(printed.includes("Tests that run in Node")).toBe(isWarned);
});

const withPool = (version: string, wrangler = "^4.123.0", settings = {}): Files => ({
  "wrangler.json": json(settings),
  "package.json": JSON.stringify({ devDependencies: { wrangler, "@cloudflare/vitest-pool-workers": version } }),
});

test.each([
  ["^0.5.2", true],
  ["0.12.9", true],
  ["~0.12.10", false],
  ["latest", false],
])("the store is added with the vitest pool %s, and a newer one is named: %s", async (version, isNamed) => {
  const printed = await add(project(withPool(version)));
  expect(printed).toContain("The changes are made");
  expect(printed.includes("add -D @cloudflare/vitest-pool-workers@0.12")).toBe(isNamed);
});

test("the command that upgrades Wrangler also upgrades an old vitest pool", async () => {
  await expect(add(project(withPool("^0.5.2", "^3.60.0")))).rejects.toMatchObject({
    hint: expect.stringContaining("add -D wrangler@4 @cloudflare/vitest-pool-workers@0.12") as string,
  });
});

test.each<[string[], Files]>([
  [["Wrangler 4.79.0", "pool-workers 0.14.0", "the flag nodejs_compat"], withPool("0.13.5", "4.78.0", rooms)],
  [
    ["the flag nodejs_compat"],
    withPool("0.14.0", "4.79.0", {
      ...rooms,
      compatibility_date: "2024-09-22",
      compatibility_flags: ["nodejs_compat"],
    }),
  ],
  [[], withPool("0.14.0", "4.79.0", { ...rooms, compatibility_flags: ["nodejs_compat"] })],
  [[], withPool("0.14.0", "4.79.0", { ...rooms, compatibility_date: "2026-08-04" })],
  [[], withPool("0.13.5", "4.78.0")],
])("a project is told that its classes need %j to be replicated: case %#", async (needs, files) => {
  const listed = (await add(project(files))).split("\n").filter((line) => line.startsWith("  - "));
  expect(listed).toEqual(needs.map((need) => expect.stringContaining(need) as string));
});

test("--yes alone minifies but keeps the names of classes, and names both ways to a faster start", async () => {
  const folder = project({ "wrangler.toml": `${toml}[vars]\nA = 1\n` });
  expect(await add(folder)).toMatch(/start of your site matters, use --separate[^]*raftctl add --minify/);
  expect(read(folder, "wrangler.toml")).toMatchObject({ minify: true, upload_source_maps: true });
  expect(read(folder, "wrangler.toml")).not.toHaveProperty("keep_names");
  expect(await add(folder, { minify: true })).toMatch(/\+ keep_names: false[^]*name of a class/);
  expect(read(folder, "wrangler.toml")).toMatchObject({ minify: true, keep_names: false });
});

test.each([
  [{ minify: false }, {}],
  [{ keep_names: false }, {}],
  [{ env: { live: { keep_names: false } } }, {}],
  [{ no_bundle: true }, {}],
  [{}, { minify: false }],
])("a project with %j is not minified with the flags %j", async (settings, flags) => {
  const folder = project({ "wrangler.json": json(settings) });
  await add(folder, flags);
  expect(read(folder).minify).not.toBe(true);
  expect(read(folder)).not.toHaveProperty("upload_source_maps");
});

test("a project keeps its choice to upload no source maps", async () => {
  const folder = project({ "wrangler.json": json({ upload_source_maps: false }) });
  await add(folder);
  expect(read(folder)).toMatchObject({ minify: true, upload_source_maps: false });
});

test.each([
  [{ keep_names: true }, [true, true]],
  [{ minify: false }, [false, false]],
  [{ no_bundle: true }, [undefined, undefined]],
])("--minify leaves %j as it is, and warns only if names can change", async (settings, expected) => {
  const folder = project({ "wrangler.json": json(settings) });
  expect((await add(folder, { minify: true })).includes("name of a class")).toBe(expected[1] === false);
  expect([read(folder).minify, read(folder).keep_names]).toEqual(expected);
});
