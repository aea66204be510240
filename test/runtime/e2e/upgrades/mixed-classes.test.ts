/** Tests replicated classes beside the previous release, and on the storage that 0.7.0 has left. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { readDeployment } from "../../../harness/deployment.ts";
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";
import { unpack } from "../../../releases/bundle.ts";
import { previousRelease } from "../../../releases/nodes.ts";
import { projectPath } from "../../../harness/source-tree.ts";
import { steady } from "../../../harness/steady-timing.ts";

const folder = mkdtempSync(join(tmpdir(), "durable-raft-mixed-"));
const paths = {
  "0.7.0": unpack("bcd86d5d-replicated", folder),
  previous: unpack(`${previousRelease}-replicated`, folder),
  present: join(projectPath, "src/index.ts"),
};
afterAll(() => rmSync(folder, { recursive: true }));

/** Starts a Worker with one object, whose nodes and caller each have a release. `call` returns an error as its text. */
async function deploy(nodes: keyof typeof paths, caller: keyof typeof paths, classOf: string, statePath?: string) {
  const entry = join(folder, "worker.js");
  writeFileSync(
    entry,
    `import { DurableObject } from "cloudflare:workers";
    import { Replicated, replicate } from ${JSON.stringify(paths[nodes])};
    import { replicas } from ${JSON.stringify(paths[caller])};
    export class Subject extends ${classOf} {}
    const given = { callback: String, blob: new Blob(["blob"]) };
    const shown = (result) => (typeof result === "function" ? result() : result instanceof Response ? result.text() : result);
    export default {
      async fetch(request, env) {
        const [method, argument] = await request.json();
        const stub = replicas(env.SUBJECT).getByName("a", { timeoutMs: 40000 });
        return Response.json((await stub[method](given[argument]).then(shown).catch(String)) ?? null);
      },
    };`,
  );
  const { compatibilityDate, compatibilityFlags } = readDeployment();
  const variables = { ...steady, RAFT_PROFILE: "laptop" };
  const miniflare = await startWorkers(
    [{ name: "mixed", entry, objects: { SUBJECT: "Subject" }, variables, compatibilityDate, compatibilityFlags }],
    statePath === undefined ? {} : { statePath },
  );
  let stopped: Promise<void> | undefined;
  const stop = (): Promise<void> => (stopped ??= miniflare.dispose());
  onTestFinished(stop);
  const url = await miniflare.unsafeGetDirectURL("mixed");
  const call = async (...words: string[]): Promise<unknown> =>
    await (await fetch(url, { method: "POST", body: JSON.stringify(words) })).json();
  return { call, stop };
}

const counter = `replicate(class extends DurableObject {
  add() {
    const count = (this.ctx.storage.kv.get("count") ?? 0) + 1;
    this.ctx.storage.kv.put("count", count);
    return count;
  }
  adder() { return () => this.add(); }
  async tell(callback) { return await callback(this.add()); }
  async read(blob) { return await blob.text(); }
  page() { return new Response("page"); }
})`;

test.each([
  ["previous", "present"],
  ["present", "previous"],
] as const)("functions and bodies travel between nodes of %s and a caller of %s", async (nodes, caller) => {
  const { call } = await deploy(nodes, caller, counter);
  const results = [await call("tell", "callback"), await call("adder"), await call("read", "blob"), await call("page")];
  expect(results).toEqual(["1", 2, "blob", "page"]);
});

const tracker = `(class extends Replicated {
  onCreate() {
    this.sql.exec(\`CREATE TABLE accounts (id INTEGER PRIMARY KEY);
      CREATE TABLE projects (id INTEGER PRIMARY KEY);
      CREATE TABLE tasks (project REFERENCES projects ON DELETE CASCADE, assignee REFERENCES accounts)\`);
  }
  add() { return this.sql.exec("INSERT INTO accounts DEFAULT VALUES RETURNING id").one().id; }
  erase() { return this.ctx.storage.deleteAll(); }
})`;

test("an object whose calls all fail after deleteAll() under 0.7.0 is empty and works after the deploy", async () => {
  const statePath = join(folder, "state");
  const before = await deploy("0.7.0", "0.7.0", tracker, statePath);
  expect([await before.call("add"), await before.call("add"), await before.call("erase")]).toEqual([1, 2, null]);
  expect(await before.call("add")).toContain("no such table: main.accounts");
  await before.stop();

  const { call } = await deploy("present", "present", tracker, statePath);
  expect([await call("add"), await call("add"), await call("erase"), await call("add")]).toEqual([1, 2, null, 1]);
});
