/** Tests what `raftctl add` does to projects as people save them. `test/e2e/added.test.ts` runs the results. */

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse as parseJsonc } from "jsonc-parser";
import { parse as parseToml } from "smol-toml";
import { afterAll, expect, test } from "vitest";
import type { AddFlags } from "../../src/cli/init/choices.ts";
import { presets } from "../../src/config/defaults.ts";
import type { WranglerConfig } from "../../src/cli/init/store-settings.ts";
import { wranglerToml } from "../../src/cli/init/wrangler-toml.ts";
import { settingFindings } from "../../src/cluster/health/setting-warnings.ts";
import { add, type Files, filesIn, writeFiles } from "../support/added-project.ts";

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

test("keeps the regions and the format of nodes that may have data", async () => {
  const settings = wranglerToml("app", { template: "replicated", layout: presets.asia }).replaceAll(
    /^RAFT_FORMAT.*/gm,
    "",
  );
  const folder = project({ "wrangler.toml": settings, "src/worker.ts": "export default {}" });
  const { vars } = read(folder, "wrangler.toml");
  await expect(add(folder, { regions: "world" })).rejects.toThrow("already chosen");
  await add(folder);
  expect(read(folder, "wrangler.toml").vars).toEqual({ ...vars, RAFT_HISTORY: { keepRevisions: 100_000 } });
});

test("--free adds no limits, and neither does the next run", async () => {
  const folder = project({ "wrangler.json": json() });
  await add(folder, { free: true });
  await add(folder);
  expect([read(folder).limits, read(folder).vars?.["RAFT_STORE"]]).toEqual([undefined, { maxBytes: 1e9 }]);
});

test.each<[string, Files, AddFlags]>([
  ["There is no wrangler.json", {}, {}],
  ["line 2 is not valid JSON", { "wrangler.json": '{\n"name" 1}' }, {}],
  ["line 4 is not valid TOML", { "wrangler.toml": `${toml}[vars` }, {}],
  ["RAFT is taken", { "wrangler.json": json({ env: { a: { kv_namespaces: [{ binding: "RAFT" }] } } }) }, {}],
  ["the Free plan refuses", { "wrangler.json": json({ limits: { cpu_ms: 50 } }) }, { free: true }],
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
  ["dependencies", { ...store, vars: { RAFT_FORMAT: "0.4" }, env: { live: rooms } }],
])("sets no variable that a replicated class reads: case %#", async (table, settings) => {
  const folder = project({
    "wrangler.json": json(settings),
    "package.json": JSON.stringify({ [table]: { "durable-raft": "0.4.0" } }),
  });
  await expect(add(folder, { jurisdiction: "eu" })).rejects.toThrow("already chosen");
  expect(await add(folder)).toContain("may have replicated classes");
  expect(read(folder).env?.["live"]?.vars).toEqual({ RAFT_HISTORY: { keepRevisions: 100_000 } });
});
