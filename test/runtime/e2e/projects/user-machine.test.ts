/** Tests the testing kit and the store's API on a project that has its own state machines. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { startCluster, type TestCluster } from "../../../../src/tools/local/testing.ts";
import { projectPath } from "../../../harness/source-tree.ts";

async function start(nodeClass: string): Promise<TestCluster> {
  const folder = mkdtempSync(join(tmpdir(), "durable-raft-project-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const settings = {
    name: "own",
    main: join(projectPath, "test/runtime/workers/user-machine-worker.ts"),
    compatibility_date: "2026-10-01",
    durable_objects: { bindings: [{ name: "RAFT_NODE", class_name: nodeClass }] },
    migrations: [{ tag: "v1", new_sqlite_classes: [nodeClass] }],
  };
  writeFileSync(join(folder, "wrangler.json"), JSON.stringify(settings));
  const cluster = await startCluster({ config: join(folder, "wrangler.json") });
  onTestFinished(() => cluster.stop());
  return cluster;
}

test("without a group, the kit takes the only one in use, and throws if it can't tell", async () => {
  const cluster = await start("PlainNode");
  /** Returns the node that has taken the write. */
  const add = async (group: string): Promise<string> => await (await cluster.fetch(`/add/${group}`)).text();
  const stopsLeaderOf = async (group: string): Promise<void> => {
    const { id } = await cluster.stopLeader();
    expect((await cluster.leader({ group })).id).not.toBe(id);
    expect(await add(group)).toBe((await cluster.leader()).id);
    await cluster.heal();
  };
  // This creates the group default, which must not count.
  await cluster.leader();
  await add("own-a");
  await stopsLeaderOf("own-a");

  await cluster.restart();
  await add("own-b");
  await expect(cluster.stopLeader()).rejects.toThrow("Several groups are in use: own-a, own-b.");
  await expect(cluster.leader()).rejects.toThrow("{ group:");
  await cluster.connect().put("key", "value");
  await stopsLeaderOf("default");

  await cluster.reset();
  await add("own-c");
  await stopsLeaderOf("own-c");
});

test.each(["PlainNode", "StoreNode"])(
  "%s serves the store's API wherever it runs the store's machine",
  async (name) => {
    const cluster = await start(name);
    for (const group of ["subclassed", "delegating", "unlisted"]) {
      await cluster.connect({ group }).put("key", group);
      expect(await cluster.connect({ group }).getText("key")).toBe(group);
    }
    await expect(cluster.connect({ group: "own-a" }).put("key", "value")).rejects.toMatchObject({
      code: "misconfigured",
      ambiguous: false,
      message: expect.stringContaining("RAFT_NODE runs a state machine of your own") as string,
    });
  },
);

test("on an old Node, the kit names the one that it needs", async () => {
  using _ = vi.spyOn(process, "versions", "get").mockReturnValue({ ...process.versions, node: "24.18.1" });
  await expect(startCluster({ config: null })).rejects.toThrow("needs Node 26 or later, not 24.18.1");
});
