/** Tests lost storage, lost majorities, and groups that must bootstrap only once. */

import { runInDurableObject } from "cloudflare:test";
import { afterEach, describe, expect, test } from "vitest";
import { recoveryConfirmation, memberRecord } from "../../../src/node/protocol/membership.ts";
import { ApiClient } from "./api-client.ts";
import { faults } from "./faults.ts";
import { eventually, TestGroup } from "./test-group.ts";
import { env } from "cloudflare:workers";
import { createApp } from "../../../src/deployment/app.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

/** Deletes an object's storage and memory. A node fails if it meets its missing tables, so no event may come in between. */
async function wipe(group: TestGroup, id: string): Promise<void> {
  const wiped = runInDurableObject(group.stub(id), (_, state) =>
    state.blockConcurrencyWhile(async () => {
      const { storage } = state;
      await storage.deleteAll();
      await storage.sync();
      state.abort("aborted by the test");
    }),
  );
  await expect(wiped).rejects.toThrow("aborted by the test");
}

/** How many of its peers' storages a node knows. */
async function known(group: TestGroup, id: string): Promise<number> {
  return await runInDurableObject(group.stub(id), (_, { storage }) => {
    return storage.sql.exec<{ count: number }>("SELECT count(*) AS count FROM raft_peers").one().count;
  });
}

async function allStoragesKnown(group: TestGroup): Promise<void> {
  await eventually("all storage ids on all nodes", async () => {
    const counts = await Promise.all(group.ids.map((id) => known(group, id)));
    return counts.every((count) => count === group.ids.length - 1) ? true : null;
  });
}

/** A group that leaves a lost node to its operator. */
function withoutRepair(): TestGroup {
  const group = new TestGroup();
  for (const id of group.ids) faults.configure(group.object(id), { RAFT_REPAIR: undefined });
  return group;
}

/** Lets a node start pre-votes until three of its calls to a peer have ended. */
async function campaignAt(group: TestGroup, id: string, peer: string): Promise<void> {
  const calls = (): Promise<number> => group.metric(id, "durable_raft_peer_calls_total", `peer="${peer}"`);
  const before = await calls();
  await eventually(`calls of ${id} to ${peer}`, async () => {
    await group.timeOut(id);
    return (await calls()) >= before + 3 ? true : null;
  });
}

describe("hazard-36 a node that lost its storage", () => {
  test("elects no leader, not even with a new peer that has received no log yet", async () => {
    const group = withoutRepair();
    const leader = await group.leader();
    const [holder, behind] = group.followers(leader) as [string, string];
    await allStoragesKnown(group);
    faults.cut(group.object(leader.id), group.object(behind));
    expect(await group.put(leader.id, "key", "acknowledged")).toHaveProperty("done");
    faults.cut(group.object(leader.id), group.object(holder));
    await wipe(group, holder);
    // By their names, the two are a majority.
    await campaignAt(group, behind, holder);
    await group.timeOut(holder);
    const statuses = await group.statuses([holder, behind]);
    expect(
      statuses.map(({ term }) => term),
      "no election has begun",
    ).toEqual([0, leader.term]);
    expect((await group.status(holder)).standing).toBe("fenced");
    faults.heal();
    const next = await group.leader([leader.id, behind]);
    expect(await group.get(next.id, "key")).toMatchObject({ done: "acknowledged" });
  });

  test("is refused under its old name, neither votes nor acknowledges, and logs the reason", async () => {
    const group = withoutRepair();
    const leader = await group.leader();
    await group.put(leader.id, "key", "value");
    const [id, other] = group.followers(leader) as [string, string];
    await wipe(group, id);
    const status = await eventually("the node to learn that it was replaced", async () => {
      const now = await group.status(id);
      return now.standing === "fenced" ? now : null;
    });
    expect(status.standingReason).toContain("another storage");
    expect(status.log.lastIndex).toBe(0);
    expect(await group.get(id, "key", "stale")).toMatchObject({ refused: { code: "fenced" } });
    // Without the other node, a commit would only need this acknowledgement.
    faults.cut(group.object(leader.id), group.object(other));
    faults.cut(group.object(id), group.object(other));
    expect(await group.put(leader.id, "key", "unsafe", 600)).toMatchObject({ refused: { ambiguous: true } });
    // After a restart, an election would only need this vote.
    await group.abort(leader.id);
    await campaignAt(group, leader.id, id);
    expect(await group.status(leader.id)).toMatchObject({ leader: null, term: leader.term });
    expect(await group.stored(id)).toMatchObject({ term: 0, vote: null, last_index: 0 });
    faults.heal();
    expect(await group.put((await group.leader([leader.id, other])).id, "key", "safe")).toHaveProperty("done");
    await group.abort(id);
    expect((await group.status(id)).standing).toBe("fenced");
  });

  test("does not bootstrap with another one while a third node may have the log", async () => {
    const group = withoutRepair();
    await group.put((await group.leader()).id, "key", "value");
    await allStoragesKnown(group);
    await eventually("the value at n3", async () => {
      const read = await group.get("n3", "key", "stale");
      return "done" in read && read.done !== null ? true : null;
    });
    faults.silent.add(group.object("n3"));
    await Promise.all(["n1", "n2"].map((id) => wipe(group, id)));
    for (const id of ["n1", "n2", "n1"]) await group.timeOut(id);
    const waiting = { role: "follower", term: 0 };
    expect(await group.statuses(["n1", "n2"])).toMatchObject([waiting, waiting]);
    faults.silent.clear();
    await eventually("the nodes to learn that they lost their storage", async () =>
      (await group.statuses(["n1", "n2"])).every(({ standing }) => standing === "fenced") ? true : null,
    );
    expect(await group.get("n3", "key", "stale")).toMatchObject({ done: "value" });
  });

  test("is removed and added again by its operator, with a new storage", async () => {
    const group = withoutRepair();
    const client = new ApiClient(group);
    const leader = await group.leader();
    await client.put("key", "value");
    const [id] = group.followers(leader) as [string];
    await wipe(group, id);
    await eventually("the node to learn that it was replaced", async () =>
      (await group.status(id)).standing === "fenced" ? true : null,
    );
    expect(await client.call("DELETE", `cluster/members/${id}`)).toMatchObject({ body: { code: "two_voters" } });
    expect((await client.call("DELETE", `cluster/members/${id}?force=true`)).status).toBe(200);
    expect((await client.call("POST", "cluster/members", { id })).status).toBe(200);
    await eventually("three voters", async () =>
      (await client.members()).join() === "n1 voter,n2 voter,n3 voter" ? true : null,
    );
    expect(await group.get(id, "key")).toMatchObject({ done: "value" });
  });
});

describe("hazard-37 a group that lost its majority", () => {
  const confirmed = (node: string): object => ({ node, confirm: recoveryConfirmation });

  test("is recovered from one survivor, and the nodes left behind are refused when they return", async () => {
    const group = new TestGroup();
    const client = new ApiClient(group);
    const leader = await group.leader();
    await client.put("key", "value");
    const lost = group.followers(leader);
    const survivor = leader.id;
    await eventually("all entries at the survivor", async () =>
      (await group.status(survivor)).log.appliedIndex === leader.log.lastIndex + 1 ? true : null,
    );
    for (const id of lost) {
      faults.missing.add(group.object(id));
      faults.silent.add(group.object(id));
      faults.cut(group.object(survivor), group.object(id));
    }
    const recovered = await client.call("POST", "cluster/recover?timeout=3s", confirmed(survivor));
    expect(recovered).toMatchObject({ status: 200, body: { node: survivor } });
    expect(recovered.body["warning"]).toContain("recovered by force");
    await eventually("a single leader", async () => ((await group.status(survivor)).role === "leader" ? true : null));
    expect(await client.members()).toEqual([`${survivor} voter`]);
    expect(await client.put("key", "after")).toBe(200);
    // The former majority is back, and does not know of the recovery.
    faults.heal();
    faults.missing.clear();
    faults.silent.clear();
    for (const id of lost) {
      await eventually(`the end of ${id}`, async () => {
        const { standing } = await group.status(id);
        return standing === "superseded" ? true : null;
      });
      expect(await group.put(id, "key", "old")).toMatchObject({ refused: { code: "fenced" } });
    }
    expect(await client.put("key", "last")).toBe(200);
    const [first, second] = lost as [string, string];
    const added = { changes: [{ add: { id: first, promote: true } }, { add: { id: second, promote: true } }] };
    expect((await client.call("POST", "cluster/members", added)).status).toBe(200);
    await eventually("three voters", async () =>
      (await client.members()).join() === "n1 voter,n2 voter,n3 voter" ? true : null,
    );
    expect(await group.get(first, "key")).toMatchObject({ done: "last" });
    expect((await group.status(first)).groupId).toBe(recovered.body["group_id"]);
  });

  test("is not recovered while a majority lives, or without a confirmation of the risk", async () => {
    const group = new TestGroup();
    const client = new ApiClient(group);
    await group.leader();
    const before = await group.statuses();
    for (const body of [{}, { node: "n1" }, { node: "n1", confirm: "yes" }, { confirm: recoveryConfirmation }]) {
      const refused = await client.call("POST", "cluster/recover", body);
      expect(refused).toMatchObject({ status: 400, body: { code: "not_confirmed" } });
    }
    const refused = await client.call("POST", "cluster/recover?force=true", confirmed("n1"));
    expect(refused).toMatchObject({ status: 409, body: { code: "group_alive", ambiguous: false } });
    expect((await group.statuses()).map(({ groupId }) => groupId)).toEqual(before.map(({ groupId }) => groupId));
  });
});

const alone = [{ id: "n1", role: "voter" }];

/** A group whose deployment lists these members. */
function groupOf(RAFT_MEMBERS: unknown): TestGroup {
  const group = withoutRepair();
  for (const id of group.ids) faults.configure(group.object(id), { RAFT_MEMBERS });
  return group;
}

/** An isolate of the Worker that only knows the deployment. */
function isolate(group: TestGroup, RAFT_MEMBERS: unknown = alone) {
  const app = createApp();
  return async (method: string, path: string, body?: string): Promise<number> => {
    const url = `http://localhost/v1/groups/${group.name}/${path}`;
    const request = new Request(url, { method, ...(body !== undefined && { body }) });
    const variables = { ...(env as unknown as Env), RAFT_OPEN: "loopback", RAFT_MEMBERS };
    return (await app.fetch(request, variables)).status;
  };
}

async function grow(group: TestGroup, call: ReturnType<typeof isolate>): Promise<void> {
  const changes = ["n2", "n3"].map((id) => ({ add: { id, promote: true } }));
  expect(await call("POST", "cluster/members?force=true", JSON.stringify({ changes }))).toBe(200);
  await eventually("three voters", async () => {
    const { members } = await group.status("n1");
    return members.filter(({ role }) => role === "voter").length === 3 ? true : null;
  });
  await group.idle();
}

describe("the only initial voter of a group", () => {
  test("does not bootstrap again without its storage after the group has grown", async () => {
    const group = groupOf(alone);
    const call = isolate(group);
    expect(await call("PUT", "kv/a", "value")).toBe(201);
    await grow(group, call);
    await wipe(group, "n1");
    const fresh = isolate(group);
    expect([await fresh("GET", "kv/a"), await fresh("PUT", "kv/b", "kept")]).toEqual([200, 201]);
    expect(await group.status("n1")).toMatchObject({ standing: "fenced", log: { lastIndex: 0 } });
    const leader = await group.leader(["n2", "n3"]);
    expect(await group.get(leader.id, "b")).toMatchObject({ done: "kept" });
    expect(await fresh("DELETE", "cluster/members/n1?force=true")).toBe(200);
    expect(await fresh("POST", "cluster/members", JSON.stringify({ id: "n1" }))).toBe(200);
    await eventually("n1", async () => ((await group.status("n1")).standing === "member" ? true : null));
  });

  test("waits for members that may have the log", async () => {
    const group = groupOf(alone);
    const call = isolate(group);
    await call("PUT", "kv/a", "value");
    await grow(group, call);
    await wipe(group, "n1");
    for (const id of ["n2", "n3"]) faults.missing.add(group.object(id));
    const fresh = isolate(group);
    expect(await fresh("PUT", "kv/b?timeout=500ms", "lost")).toBe(503);
    faults.missing.clear();
    expect(await fresh("GET", "kv/a")).toBe(200);
  });

  test("finds the log at a listed learner, but needs no learner for a new group", async () => {
    const listed = [...alone, { id: "n2", role: "learner" }, { id: "n3", role: "learner" }];
    const group = groupOf(listed);
    for (const id of ["n2", "n3"]) faults.missing.add(group.object(id));
    expect(await isolate(group, listed)("PUT", "kv/a", "value")).toBe(201);
    faults.missing.clear();
    await eventually("the log at a learner", async () => ((await group.status("n2")).log.lastIndex > 1 ? true : null));
    await wipe(group, "n1");
    expect((await group.status("n1")).standing).toBe("fenced");
  });

  test("bootstraps again if no other node has any data of the group", async () => {
    const group = groupOf(alone);
    const call = isolate(group);
    expect(await call("PUT", "kv/a", "value")).toBe(201);
    await wipe(group, "n1");
    expect(await call("PUT", "kv/a", "value")).toBe(201);
    // The record of members is not called, and is no node.
    await group.abort(memberRecord.node);
    expect(await call("GET", "kv/a")).toBe(200);
  });
});

test.each([/INTO raft_membership/, /INTO kv_meta/])("a node is whole after a quota that began at %s", async (at) => {
  const group = new TestGroup();
  faults.overQuota.set(group.object("n1"), at);
  await expect(group.status("n1")).rejects.toThrow("free tier");
  faults.overQuota.clear();
  expect(await group.status("n1")).toMatchObject({ standing: "member" });
});
