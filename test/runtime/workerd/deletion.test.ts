/** Tests deleted groups: their nodes lose their data, and nothing brings them back. */

import { runInDurableObject } from "cloudflare:test";
import { afterEach, describe, expect, test } from "vitest";
import { internalHeader, internalOrigin, internalPath, type NodeStatus } from "../../../src/node/protocol/calls.ts";
import { memberRecord, recoveryConfirmation } from "../../../src/node/protocol/membership.ts";
import { faults } from "./faults.ts";
import { type Answer, bytes, eventually, json, refusalOf, TestGroup } from "./test-group.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

function remove(group: TestGroup, id: string, epoch = 0): Promise<Answer> {
  return group.call(id, internalPath.delete, bytes(JSON.stringify({ epoch })));
}

const founding = { generation: 1_700_000_000, startMs: 1_700_000_000_500, voters: ["n1", "n2", "n3"], learners: [] };

function found(group: TestGroup, id: string, epoch: number): Promise<Answer> {
  return group.call(id, internalPath.found, bytes(JSON.stringify({ epoch, founding })));
}

async function createAnew(group: TestGroup, id: string, epoch: number): Promise<NodeStatus> {
  return json(await found(group, id, epoch)) as NodeStatus;
}

async function isDeleted(group: TestGroup, id: string): Promise<true | null> {
  return refusalOf(await group.call(id, internalPath.status, null))?.code === "deleted" ? true : null;
}

async function allDeleted(group: TestGroup, ids = group.ids): Promise<void> {
  for (const id of ids) await eventually(`the deletion of ${id}`, () => isDeleted(group, id));
}

async function contents(group: TestGroup, id: string): Promise<unknown> {
  return await runInDurableObject(group.stub(id), async (_, { storage }) => ({
    tables: storage.sql.exec("SELECT type, name FROM sqlite_schema").toArray(),
    bytes: storage.sql.databaseSize,
    alarm: await storage.getAlarm(),
  }));
}

const nothing = { tables: [{ type: "view", name: "raft_state" }], bytes: 4096, alarm: null };

describe("a deleted node", () => {
  test("keeps 4 kB and no alarm, also after a restart", async () => {
    const group = new TestGroup();
    const { id } = await group.leader();
    await group.put(id, "key", "value");
    group.isolate(id);
    expect((await remove(group, id)).status).toBe(200);
    expect(await contents(group, id)).toEqual(nothing);
    await group.abort(id);
    expect(await isDeleted(group, id)).toBe(true);
    expect(await contents(group, id)).toEqual(nothing);
  });

  test("makes all others delete their data, whether it led or followed", async () => {
    for (const role of ["leader", "follower"]) {
      const group = new TestGroup();
      const leader = await group.leader();
      await remove(group, role === "leader" ? leader.id : group.followers(leader)[0]!);
      await allDeleted(group);
      for (const id of group.ids) expect(await contents(group, id)).toEqual(nothing);
    }
  });

  test("is whole or has no data after a crash at any point, and its group stays deleted", async () => {
    for (const steps of [0, 1, 2, 3, 5, 8]) {
      const group = new TestGroup();
      const { id } = await group.leader();
      group.isolate(id);
      const headers = { [internalHeader.group]: group.name, [internalHeader.node]: id };
      const body = JSON.stringify({ epoch: 0 });
      const crash = runInDurableObject(group.stub(id), async (instance, state) => {
        const call = new Request(internalOrigin + internalPath.delete, { method: "POST", headers, body });
        void instance.fetch(call);
        for (let step = 0; step < steps; step += 1) await Promise.resolve();
        state.abort("aborted by the test");
      });
      await crash.catch(() => undefined);
      const { tables } = (await contents(group, id)) as { tables: readonly { readonly name: string }[] };
      const isWhole = tables.some(({ name }) => name === "kv_revisions");
      // Local workerd does not undo `deleteAll`, so the mark can be missing. The node then learns of the deletion from its peers.
      expect(isWhole || tables.every(({ name }) => name === "raft_state")).toBe(true);
      for (const peer of group.ids) if (peer !== id) await remove(group, peer);
      faults.clear();
      await allDeleted(group);
      expect(await contents(group, id)).toEqual(nothing);
    }
  });
});

describe("a deleted group does not come back", () => {
  test("when a client uses its name on a node that never existed", async () => {
    const group = new TestGroup();
    for (const id of ["n1", "n2"]) await remove(group, id);
    // Its first call creates the node, which then asks the others.
    await group.call("n3", internalPath.status, null);
    await allDeleted(group);
    expect(await contents(group, "n3")).toEqual(nothing);
  });

  test("when an earlier member returns that was removed in its absence", async () => {
    const group = new TestGroup();
    const leader = await group.leader();
    const [away, other] = group.followers(leader) as [string, string];
    group.isolate(away);
    const changes = [{ action: "remove", id: away }];
    const change = bytes(JSON.stringify({ changes, force: true }));
    expect((await group.call(leader.id, internalPath.members, change)).status).toBe(200);
    for (const id of [leader.id, other]) await remove(group, id);
    faults.heal();
    await allDeleted(group);
  });

  test("when its last node is recovered by force", async () => {
    const group = new TestGroup();
    const leader = await group.leader();
    await group.put(leader.id, "key", "value");
    const [survivor] = group.followers(leader) as [string];
    group.isolate(survivor);
    for (const id of group.ids) if (id !== survivor) await remove(group, id);
    const confirmed = bytes(JSON.stringify({ node: survivor, confirm: recoveryConfirmation }));
    expect((await group.call(survivor, internalPath.recover, confirmed)).status).toBe(200);
    await group.leader([survivor]);
    expect(await group.put(survivor, "key", "other")).toHaveProperty("done");
    faults.heal();
    await allDeleted(group);
  });

  test("when a leader that missed the deletion asks a deleted node to join", async () => {
    const group = new TestGroup();
    const leader = await group.leader();
    await remove(group, "n4");
    const changes = [{ action: "add", id: "n4", role: "learner", promote: false }];
    const change = bytes(JSON.stringify({ changes, force: true }));
    expect(refusalOf(await group.call(leader.id, internalPath.members, change))).toMatchObject({ code: "deleted" });
    await allDeleted(group);
    expect(await contents(group, "n4")).toEqual(nothing);
  });
});

describe("a group that is created after a deletion", () => {
  const epoch = 1_700_000_000;

  test("begins with higher numbers, and takes in nodes that missed the deletion", async () => {
    const group = new TestGroup();
    const leader = await group.leader();
    const before = await group.put(leader.id, "key", "value");
    const [away, other] = group.followers(leader) as [string, string];
    group.isolate(away);
    for (const id of [leader.id, other]) await remove(group, id);
    const created = await createAnew(group, other, epoch);
    expect(created.generation).toBeGreaterThan(0);
    expect(created.groupId.endsWith(`.${epoch}`)).toBe(true);
    faults.heal();
    for (const id of group.ids) {
      await eventually(`the creation of ${id}`, async () => {
        const { groupId } = json(await group.call(id, internalPath.status, null)) as Partial<NodeStatus>;
        return groupId === created.groupId ? true : null;
      });
    }
    const { id } = await group.leader();
    expect(await group.get(id, "key")).toMatchObject({ done: null });
    const after = await group.put(id, "key", "new");
    expect("done" in before && "done" in after && after.index > before.index).toBe(true);
  });

  test("is not created twice, and outlives late calls for the former one", async () => {
    const group = new TestGroup();
    for (const id of group.ids) await remove(group, id);
    const created = await createAnew(group, "n1", epoch);
    for (const id of group.ids) await createAnew(group, id, epoch);
    const { id } = await group.leader();
    await group.put(id, "key", "value");
    expect((await createAnew(group, id, epoch)).groupId).toBe(created.groupId);
    expect((await remove(group, id)).status).toBe(200);
    expect(await group.get(id, "key")).toMatchObject({ done: "value" });
    await remove(group, id, epoch);
    expect(refusalOf(await found(group, id, epoch))).toMatchObject({ code: "deleted" });
  });

  test("keeps the record of its members when a deletion of the former one ends late", async () => {
    const group = new TestGroup();
    const record = async (ids: readonly string[], of: number): Promise<unknown> => {
      const headers = { [internalHeader.epoch]: String(of) };
      return json(await group.call(memberRecord.node, memberRecord.path, bytes(JSON.stringify(ids)), headers));
    };
    await record(["n1"], 0);
    await record(["n2"], epoch);
    await remove(group, memberRecord.node, epoch - 1);
    expect(await record([], epoch)).toEqual(["n1", "n2"]);
    await remove(group, memberRecord.node, epoch);
    expect(await record([], epoch)).toEqual([]);
  });
});
