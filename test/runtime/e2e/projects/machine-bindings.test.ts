/** Tests state machines under bindings of their own, and the testing kit's faults for them. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { startCluster } from "../../../../src/tools/local/testing.ts";
import type { ObjectStatus } from "../../../../src/group/admin.ts";
import { projectPath } from "../../../harness/source-tree.ts";

const all = { RAFT_NODE: "KeyValueNode", BOOK: "BookNode", QUEUE: "QueueNode" };

async function start(classes: Readonly<Record<string, string>>, network = false) {
  const folder = mkdtempSync(join(tmpdir(), "durable-raft-project-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const settings = {
    name: "own",
    main: join(projectPath, "test/runtime/workers/two-machines-worker.ts"),
    compatibility_date: "2026-10-01",
    durable_objects: { bindings: Object.entries(classes).map(([name, type]) => ({ name, class_name: type })) },
    migrations: [{ tag: "v1", new_sqlite_classes: Object.values(classes) }],
  };
  writeFileSync(join(folder, "wrangler.json"), JSON.stringify(settings));
  const cluster = await startCluster({ config: join(folder, "wrangler.json"), network });
  onTestFinished(() => cluster.stop());
  const ask = async (path: string): Promise<string> => await (await cluster.fetch(path)).text();
  const down = async (group: string): Promise<string[]> => {
    const { nodes } = JSON.parse(await ask(`/${group}/status`)) as ObjectStatus;
    return nodes.filter(({ status }) => status === null).map(({ id }) => id);
  };
  return { cluster, ask, down };
}

test.each([false, true])(
  "groups of one name in three bindings keep their own states (network: %s)",
  async (network) => {
    const { cluster, ask } = await start(all, network);
    const counts = [
      await ask("/BOOK/default/place"),
      await ask("/QUEUE/default/place"),
      await ask("/BOOK/default/place"),
    ];
    expect(counts).toEqual(["1", "1", "2"]);
    await cluster.connect().put("key", "value");
    expect(await cluster.connect().getText("key")).toBe("value");
  },
);

test("the kit stops only the node that a test means, and throws if it can't tell", async () => {
  const { cluster, ask, down } = await start(all);
  await expect(cluster.stopLeader({ group: "acme" })).rejects.toThrow("Say which of RAFT_NODE, BOOK, QUEUE");
  await ask("/BOOK/acme/place");
  const { id } = await cluster.stopLeader({ group: "acme" });
  await ask("/QUEUE/acme/place");
  expect([await down("BOOK/acme"), await down("QUEUE/acme")]).toEqual([[id], []]);
  await cluster.heal();

  await expect(cluster.stopLeader({ group: "acme" })).rejects.toThrow("BOOK and QUEUE each have a group acme");
  const stopped = await cluster.stopLeader({ group: "acme", binding: "QUEUE" });
  expect([await down("BOOK/acme"), await down("QUEUE/acme")]).toEqual([[], [stopped.id]]);

  await ask("/BOOK/default/place");
  await cluster.connect().put("key", "value");
  const ofStore = await cluster.stopLeader();
  expect([await down("BOOK/default"), await down("RAFT_NODE/default")]).toEqual([[], [ofStore.id]]);
});

test.each([all, { BOOK: "BookNode" }])("the kit cuts off and advances a state machine among %o", async (classes) => {
  const { cluster, ask } = await start(classes);
  await ask("/BOOK/acme/place");
  const { id, region } = await cluster.leader({ group: "acme" });
  await cluster.cutOff(region!);
  expect(await ask("/BOOK/acme/place")).toBe("2");
  expect((await cluster.leader({ group: "acme" })).id).not.toBe(id);
  await cluster.heal();
  await cluster.advance(3_700_000);
  expect(await ask("/BOOK/acme/count")).toBe("0");
});
