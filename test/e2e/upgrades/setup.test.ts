/** Tests how often the setup of a class writes, through deploys of this release and earlier ones. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { readDeployment } from "../../../scripts/lib/deployment.ts";
import { bundle } from "../../../src/local/bundle.ts";
import { startWorkers } from "../../../src/local/local-worker.ts";
import { calmTiming } from "../../../src/local/calm-timing.ts";
import { unpack } from "../../released/bundle.ts";

/** A single voter keeps its instance on a busy machine, so the tests can count the starts. */
const settings = {
  RAFT_MEMBERS: [{ id: "n1" }],
  RAFT_PROFILE: "laptop",
  RAFT_TIMINGS: { laptop: calmTiming },
};

let folder: string;
let runtime: Awaited<ReturnType<typeof startWorkers>> | undefined;

beforeEach(() => void (folder = mkdtempSync(join(tmpdir(), "durable-raft-setup-"))));
afterEach(async () => {
  await runtime?.dispose();
  runtime = undefined;
  rmSync(folder, { recursive: true });
});

type Release = "05641c9" | "d354855a" | "present";
const scripts = new Map<Release, string>();

/** The script takes the static fields of its classes from a global, so that each release is bundled once. */
async function bundleRelease(release: Release): Promise<string> {
  const library = release === "present" ? resolve("src/index.ts") : unpack(`${release}-replicated`, folder);
  const contents = `import { Replicated, replicas } from ${JSON.stringify(library)};
    import { setupsOn } from "./test/released/setups.ts";
    const { Account, Created, worker } = setupsOn({ Replicated, replicas }, globalThis.statics);
    export { Account, Created, worker as default };`;
  return (await bundle({ stdin: { contents, resolveDir: resolve() } })).script;
}

async function deploy(release: Release, format: string, statics = {}): Promise<void> {
  await runtime?.dispose();
  if (!scripts.has(release)) scripts.set(release, await bundleRelease(release));
  const script = `globalThis.statics = ${JSON.stringify(statics)};${scripts.get(release)}`;
  const { compatibilityDate, compatibilityFlags } = readDeployment();
  const objects = { Account: "Account", Created: "Created" };
  const variables = { ...settings, RAFT_FORMAT: format };
  const worker = { name: "setups", entry: "", script, compatibilityDate, compatibilityFlags, objects, variables };
  runtime = await startWorkers([worker], { statePath: join(folder, "state") });
}

async function call(name: string, method: string): Promise<unknown> {
  return await (await fetch(new URL(`/${name}/${method}`, await runtime?.unsafeGetDirectURL("setups")))).json();
}

const totals = (...names: string[]) => Promise.all(names.map((name) => call(name, "total")));

/** A new object can take two instances, because its first batch can be prepared twice. */
const firstTotal = async (name: string) => Number(await call(name, "total"));

test("an object of 0.3.0 never repeats its setup: after an upgrade, an error, a rollback and a raised format", async () => {
  const names = ["insert", "returning", "credit", "load", "seed"];
  await deploy("05641c9", "0.3");
  expect(await totals(...names)).toEqual([5, 5, 5, 5, 5]);
  await call("seed", "clear");
  for (const [release, format] of [
    ["present", "0.3"],
    ["05641c9", "0.3"],
    ["present", "0.5"],
  ] as const) {
    await deploy(release, format);
    for (const name of names) expect(await call(name, "fail")).toBe("Error: Sold out.");
    expect(await totals(...names)).toEqual([5, 5, 5, 5, 0]);
  }
  expect(await call("credit", "status")).toMatch(
    /skipped.*keep that, add `static readonly setupRuns = "once-per-version";`/,
  );
});

test("an object of 0.3.0 stops repeating the setup that 0.4.0 has repeated", async () => {
  for (const [release, total] of [
    ["05641c9", 5],
    ["d354855a", 10],
    ["present", 10],
  ] as const) {
    await deploy(release, "0.3");
    expect(await totals("credit")).toEqual([total]);
  }
});

test("an object under the format of 0.4.0 keeps the rules of that release until its class sets setupRuns", async () => {
  await deploy("d354855a", "0.4");
  const credit = await firstTotal("credit");
  expect(await totals("insert", "load")).toEqual([5, 5]);
  await deploy("present", "0.4");
  expect(await totals("insert", "load", "credit")).toEqual([5, 5, credit + 5]);
  expect(await call("credit", "status")).toContain('keep that, add `static readonly setupRuns = "every-start";`');
  await deploy("present", "0.4", { setupRuns: "once-per-version" });
  expect(await totals("insert", "load", "credit")).toEqual([5, 5, credit + 5]);
});

test("in a new object, a setup that loads a field writes again even if the field keeps its value", async () => {
  await deploy("present", "0.3");
  const first = await firstTotal("load");
  await call("load", "fail");
  expect(await totals("load")).toEqual([first + 5]);
});

test('a setup with "once-per-version" runs again only when the version rises', async () => {
  const names = ["credit", "load", "insert-created"];
  for (const version of [1, 2]) {
    await deploy("present", "0.5", { setupRuns: "once-per-version", version });
    for (const name of names) await call(name, "fail");
    expect(await totals(...names)).toEqual(names.map(() => 5 * version));
  }
  expect(await call("credit", "status")).toBeNull();
  expect(await call("load", "status")).toContain("a field that no call will see");
});

test('a setup with "every-start" writes on each instance, also under the format of 0.3.0', async () => {
  await deploy("present", "0.3", { setupRuns: "every-start" });
  const first = await firstTotal("insert");
  await call("insert", "fail");
  expect([await call("insert", "total"), await call("insert", "status")]).toEqual([first + 5, null]);
});

test("a misspelled setupRuns fails each call with the valid values", async () => {
  await deploy("present", "0.5", { setupRuns: "once" });
  expect(await call("insert", "total")).toContain('setupRuns must be "once-per-version" or "every-start"');
});
