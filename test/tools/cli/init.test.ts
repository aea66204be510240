/** Tests the projects that `raftctl init` writes. `npm run package` installs and runs them. */

import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse } from "smol-toml";
import { afterAll, expect, test, vi } from "vitest";
import { jurisdictions } from "../../../src/tools/config/defaults.ts";
import { readDeployment } from "../../harness/deployment.ts";
import { readBackupPlan } from "../../../src/group/backups/backup-plan.ts";
import type { InitFlags } from "../../../src/tools/cli/init/choices.ts";
import { createProject } from "../../../src/tools/cli/init/create.ts";
import { describeLatency, describeTolerance, parseLayout } from "../../../src/tools/cli/init/layouts.ts";
import { chooseSource } from "../../../src/tools/cli/init/origin.ts";
import { Output } from "../../../src/tools/cli/terminal/output.ts";
import { readAccessSettings } from "../../../src/support/settings/access.ts";
import { type Env, readMembers, readRepair } from "../../../src/support/settings/env.ts";
import { settingFindings } from "../../../src/deployment/health/setting-warnings.ts";
import { readTiming } from "../../../src/support/settings/timing.ts";

const root = mkdtempSync(join(tmpdir(), "durable-raft-init-"));
afterAll(() => rmSync(root, { recursive: true }));

interface Scope {
  readonly vars: Env;
  readonly r2_buckets?: readonly object[];
}

async function init(name: string, flags: InitFlags): Promise<Scope & { readonly env: { readonly staging: Scope } }> {
  const output = new Output({ json: false, colour: false });
  vi.spyOn(output, "write").mockResolvedValue();
  await createProject(join(root, name), { yes: true, from: "^0.4.0", ...flags }, output);
  return parse(readFileSync(join(root, name, "wrangler.toml"), "utf8")) as never;
}

test("the store has valid settings with the shipped timing, and its staging has the same with another bucket", async () => {
  const { vars, env, r2_buckets: buckets } = await init("My Shop", {});
  expect(settingFindings(vars)).toEqual([]);
  expect(readMembers(vars)).toEqual(readDeployment().members);
  expect(readTiming(vars)).toEqual(readTiming(readDeployment().variables as never));
  expect(readAccessSettings(vars).createGroupsByUse).toBe(false);
  expect(readBackupPlan(vars).groups).toContain("*");
  expect(readRepair(vars)).toEqual({ afterMs: 1_800_000, spareRegions: ["wnam", "apac-ne"] });
  expect(env.staging.vars).toEqual(vars);
  expect([buckets, env.staging.r2_buckets]).toMatchObject([
    [{ bucket_name: "my-shop-backups" }],
    [{ bucket_name: "my-shop-staging-backups" }],
  ]);
});

test("a preview has nodes of its own, and no binding to production's Worker or bucket", async () => {
  const project = await init("previewed", {});
  expect(project).toHaveProperty("previews.durable_objects", {
    bindings: [{ name: "RAFT_NODE", class_name: "KeyValueNode" }],
  });
  expect(project).toHaveProperty("previews.vars.RAFT_MEMBERS", project.vars.RAFT_MEMBERS);
  for (const path of ["services", "previews.services", "previews.r2_buckets"]) expect(project).not.toHaveProperty(path);
});

test("a jurisdiction restricts the nodes and the bucket, also in staging", async () => {
  const project = await init("eu", { jurisdiction: "eu" });
  const restricted = { vars: { RAFT_JURISDICTION: "eu" }, r2_buckets: [{ jurisdiction: "eu" }] };
  expect([project, project.env.staging]).toMatchObject([restricted, restricted]);
  expect(readRepair(project.vars)?.spareRegions).toEqual(["weur", "eeur"]);
});

test("--replicated takes a jurisdiction", async () => {
  const { vars } = await init("inside", { replicated: true, jurisdiction: "eu" });
  expect(vars).toMatchObject({ RAFT_JURISDICTION: "eu" });
});

test("--replicated writes a class with a page and a test", async () => {
  const { vars } = await init("notes", { replicated: true, regions: "world", from: "github:some/fork" });
  expect(readMembers(vars)).toHaveLength(5);
  expect(readdirSync(join(root, "notes"))).toEqual(expect.arrayContaining([".gitignore", "public", "src", "test"]));
  expect(JSON.parse(readFileSync(join(root, "notes/package.json"), "utf8"))).toMatchObject({
    dependencies: { "durable-raft": "github:some/fork" },
  });
});

test("writes nothing after a mistake", async () => {
  mkdirSync(join(root, "used"));
  writeFileSync(join(root, "used/precious"), "");
  await expect(init("used", {})).rejects.toThrow("is not an empty folder");
  expect(readdirSync(join(root, "used"))).toEqual(["precious"]);
  await expect(init("new", { regions: "weur,mars,enam" })).rejects.toThrow('"mars" is neither');
  await expect(init("new", { regions: "weur,enam" })).rejects.toThrow("not 2");
  await expect(init("new", { yes: false })).rejects.toThrow("no terminal");
  expect(existsSync(join(root, "new"))).toBe(false);
});

test.each([
  [parseLayout("europe"), "30 to 110 ms", "the loss of any region, but not of all of Europe"],
  [parseLayout("world"), "110 to 185 ms", "the loss of any 2 regions, but not of 3 nodes"],
  [parseLayout("weur,weur,enam,enam,eeur"), "30 to 110 ms", "the loss of any region, but not of all of Europe"],
  [parseLayout("weur"), "0 ms", "no loss"],
  [jurisdictions.eu, "5 to 30 ms", "the loss of any node, but not of weur"],
])("%j waits %s and survives %s", (layout, latency, tolerance) => {
  expect([describeLatency(layout), describeTolerance(layout)]).toEqual([latency, tolerance]);
});

test.each([
  ["git+ssh://git@example.com/fork.git", "file:vendor/durable-raft-1.2.3.tgz"],
  ["file:../durable-raft-0.1.0.tgz", "file:vendor/durable-raft-1.2.3.tgz"],
  ["^0.1.0", "^0.1.0"],
])("a package that was installed from %s comes from %s", (source, expected) => {
  const host = mkdtempSync(join(root, "host-"));
  const installed = join(host, "node_modules/durable-raft");
  mkdirSync(installed, { recursive: true });
  writeFileSync(join(installed, "package.json"), '{ "version": "1.2.3" }');
  writeFileSync(join(host, "package.json"), JSON.stringify({ dependencies: { "durable-raft": source } }));
  expect(chooseSource(undefined, installed).specifier).toBe(expected);
});

test("--free writes neither limits nor a bucket", async () => {
  const project = await init("free", { free: true });
  expect(JSON.stringify(project)).not.toMatch(/limits|cpu_ms|subrequests|r2_buckets|BACKUP/);
  expect(settingFindings(project.vars)).toEqual([]);
  expect(readdirSync(join(root, "free/test"))).toEqual(["store.test.mjs"]);
});

test.each([true, false])("the Worker of a class passes sockets through if the project is free: %s", async (free) => {
  await init(`sockets-${free}`, { free, replicated: true });
  const worker = readFileSync(join(root, `sockets-${free}/src/worker.ts`), "utf8");
  expect(worker.includes('.get("everybody", { watchesSockets: false });')).toBe(free);
});
