/** Tests how often the setup of a class writes, also in objects that earlier releases have created. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { readDeployment } from "../../../harness/deployment.ts";
import { bundle } from "../../../../src/tools/local/bundle.ts";
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";
import { calmTiming } from "../../../../src/tools/local/calm-timing.ts";
import { unpack } from "../../../releases/bundle.ts";

/** A single voter keeps its instance on a busy machine, so the tests can count the starts. */
const variables = {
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

type Release = "05641c9" | "524590e7" | "present";
const scripts = new Map<Release, string>();

/** The script takes the static fields of its classes from a global, so that each release is bundled once. */
async function bundleRelease(release: Release): Promise<string> {
  const library = release === "present" ? resolve("src/index.ts") : unpack(`${release}-replicated`, folder);
  const contents = `import { Replicated, replicas } from ${JSON.stringify(library)};
    import { setupsOn } from "./test/releases/setups.ts";
    const { Account, Created, worker } = setupsOn({ Replicated, replicas }, globalThis.statics);
    export { Account, Created, worker as default };`;
  return (await bundle({ stdin: { contents, resolveDir: resolve() } })).script;
}

async function deploy(release: Release, statics = {}): Promise<void> {
  await runtime?.dispose();
  if (!scripts.has(release)) scripts.set(release, await bundleRelease(release));
  const script = `globalThis.statics = ${JSON.stringify(statics)};${scripts.get(release)}`;
  const { compatibilityDate, compatibilityFlags } = readDeployment();
  const objects = { Account: "Account", Created: "Created" };
  const worker = { name: "setups", entry: "", script, compatibilityDate, compatibilityFlags, objects, variables };
  runtime = await startWorkers([worker], { statePath: join(folder, "state") });
}

async function call(name: string, method: string): Promise<unknown> {
  return await (await fetch(new URL(`/${name}/${method}`, await runtime?.unsafeGetDirectURL("setups")))).json();
}

const totals = (...names: string[]) => Promise.all(names.map((name) => call(name, "total")));

/** A new object can take two instances, because its first batch can be prepared twice. */
const firstTotal = async (name: string) => Number(await call(name, "total"));

const repeating = ["insert", "returning", "credit", "load"];

test.each(["05641c9", "524590e7"] as const)(
  'in an object of %s, a setup writes again at a start, unless the class sets "once-per-version"',
  async (release) => {
    await deploy(release);
    const before = (await totals(...repeating)).map(Number);
    await totals("seed");
    await deploy("present", { setupRuns: "once-per-version" });
    expect(await totals(...repeating, "seed")).toEqual([...before, 5]);
    await deploy("present");
    expect(await totals(...repeating, "seed")).toEqual([...before.map((total) => total + 5), 5]);
  },
);

test("a setup runs again after a call that was undone, also if the class has onCreate", async () => {
  await deploy("present");
  for (const name of ["seed", "nothing"]) expect(await call(name, "fail")).toBe("Error: Sold out.");
  expect([await totals("seed", "nothing"), await call("seed", "status")]).toEqual([[5, 0], null]);
  for (const name of ["insert", "insert-created"]) {
    const first = await firstTotal(name);
    await call(name, "fail");
    expect(await totals(name)).toEqual([first + 5]);
  }
});

test("a setup can await a timer, in a new object and at a later start", async () => {
  for (const total of [5, 10]) {
    await deploy("present", { version: 3 });
    expect(await totals("wait")).toEqual([total]);
  }
});

test('a setup with "once-per-version" runs again only when the version rises', async () => {
  const names = ["credit", "insert-created"];
  for (const version of [1, 2]) {
    await deploy("present", { setupRuns: "once-per-version", version });
    for (const name of names) await call(name, "fail");
    expect(await totals(...names)).toEqual(names.map(() => 5 * version));
  }
  expect(await call("credit", "status")).toBeNull();
  expect(await call("load", "total")).toContain("a field that no call will see");
});

test('a setup with "every-start" writes on each instance', async () => {
  await deploy("present", { setupRuns: "every-start" });
  const first = await firstTotal("insert");
  await call("insert", "fail");
  expect([await call("insert", "total"), await call("insert", "status")]).toEqual([first + 5, null]);
});

test("a misspelled setupRuns fails each call with the valid values", async () => {
  await deploy("present", { setupRuns: "once" });
  expect(await call("insert", "total")).toContain('setupRuns must be "once-per-version" or "every-start"');
});
