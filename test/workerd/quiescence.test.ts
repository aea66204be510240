/** Tests a quiescent group: it costs nothing, resumes with the first request, and keeps its watches and waiting clients. */

import { abortAllDurableObjects, reset } from "cloudflare:test";
import { afterEach, expect, test, describe } from "vitest";
import type { NodeStatus } from "../../src/protocol/calls.ts";
import { ApiClient } from "./api-client.ts";
import { faults } from "./faults.ts";
import { brisk, eventually, TestGroup } from "./test-group.ts";
import { EventReader } from "../support/event-reader.ts";

/** A group that becomes quiescent soon, with one value, and its leader. */
async function idleGroup(): Promise<{ readonly group: TestGroup; readonly leader: NodeStatus }> {
  const group = new TestGroup({ ...brisk, idleAfterMs: 300 });
  const leader = await group.leader();
  await group.put(leader.id, "key", "value");
  await resting(group);
  return { group, leader };
}

async function untilIdle(group: TestGroup): Promise<void> {
  await eventually("all nodes to be quiescent", async () => {
    return (await group.statuses()).every((status) => status.quiescent) ? true : null;
  });
}

async function resting(group: TestGroup): Promise<void> {
  await untilIdle(group);
  // An alarm that was set earlier may still fire without effect.
  await eventually("all alarms to be gone", async () => {
    const alarms = await Promise.all(group.ids.map((id) => group.alarm(id)));
    return alarms.every((alarmMs) => alarmMs === null) ? true : null;
  });
}

test("an idle group sets no alarm, and none of its objects is called or fires one", async () => {
  const { group } = await idleGroup();
  const activity = faults.activityOf(group.object("n1"));
  const before = { ...activity };
  // `npm run idle` waits for a whole minute. While awake, these nodes would have fired a hundred alarms by then.
  await scheduler.wait(2500);
  expect(activity).toEqual(before);
  await group.put((await group.statuses()).find(({ role }) => role === "leader")?.id ?? "n1", "key", "again");
  await eventually("all counters to rise again", async () => {
    await scheduler.wait(50);
    const { calls, alarmsSet, alarmsFired } = activity;
    return calls > before.calls && alarmsSet > before.alarmsSet && alarmsFired > before.alarmsFired ? true : null;
  });
});

test("an idle group sets no alarm, writes no row and makes no call", async () => {
  const { group } = await idleGroup();
  const figures = async (): Promise<number[]> => {
    const names = [
      "durable_raft_rows_written_total",
      "durable_raft_peer_calls_total",
      "durable_raft_heartbeats_sent_total",
    ];
    return await Promise.all(group.ids.flatMap((id) => names.map((name) => group.metric(id, name))));
  };
  const before = await figures();
  await scheduler.wait(700);
  expect(await figures()).toEqual(before);
  for (const id of group.ids) expect(await group.alarm(id)).toBeNull();
});

test("an idle group says that it is, to operators and alerts", async () => {
  const group = new TestGroup({ ...brisk, idleAfterMs: 300 });
  await group.leader();
  await untilIdle(group);
  for (const id of group.ids) expect(await group.metric(id, "durable_raft_quiescent")).toBe(1);
  const { body } = await new ApiClient(group).call("GET", "cluster");
  expect(body).toMatchObject({ quiescent: true });
});

test("a request to its leader wakes it, and then it becomes quiescent again", async () => {
  const { group, leader } = await idleGroup();
  expect(await group.get(leader.id, "key")).toMatchObject({ done: "value" });
  expect(await group.put(leader.id, "key", "again")).toMatchObject({ done: { version: 2 } });
  const after = await group.leader();
  expect([after.id, after.term]).toEqual([leader.id, leader.term]);
  await resting(group);
});

test("a read on a follower returns all writes although the group was quiescent", async () => {
  const { group, leader } = await idleGroup();
  const [follower = ""] = group.followers(leader);
  expect(await group.get(follower, "key")).toMatchObject({ done: "value" });
});

test("hazard-48 its leader serves no read without a quorum, even if it led before the quiescence", async () => {
  const { group, leader } = await idleGroup();
  for (const peer of group.followers(leader)) faults.cut(group.object(leader.id), group.object(peer));
  expect(await group.get(leader.id, "key", "linearizable", 400)).toMatchObject({ refused: { ambiguous: false } });
});

test("hazard-34 hazard-51 after all quiescent objects ended, the group resumes with the first request", async () => {
  const { group, leader } = await idleGroup();
  await abortAllDurableObjects();
  const [asked = ""] = group.followers(leader);
  const written = await eventually("a leader", async () => {
    await group.put(asked, "key", "by a follower", 300);
    const next = (await group.statuses()).find(({ role }) => role === "leader");
    if (next === undefined) return null;
    const outcome = await group.put(next.id, "key", "new");
    return "done" in outcome ? outcome : null;
  });
  expect(written.done).toMatchObject({ kind: "put", created: false });
  const { id } = await group.leader();
  expect(await group.get(id, "key")).toMatchObject({ done: "new" });
});

const abortAll = (): Promise<void> => abortAllDurableObjects();
const learner = (group: TestGroup): Promise<void> => group.abort("n4");

test.each([
  ["answers a read", "the end of all objects", "kv/key", "value", abortAll],
  ["answers a read", "the end of its own object", "kv/key", "value", learner],
  // If no node knows a leader, a request for a stream starts an election.
  ["serves a watch", "the end of its own object", "watch?key=key", "retry", learner],
] as const)("a learner %s that names it, after %s while the group was quiescent", async (_, __, path, begin, end) => {
  const { group } = await idleGroup();
  group.time("n4", { ...brisk, idleAfterMs: 300 });
  const client = new ApiClient(group);
  await client.call("POST", "cluster/members", { id: "n4", role: "learner" });
  await client.members();
  await eventually("all nodes to be quiescent", async () => {
    return (await group.statuses([...group.ids, "n4"])).every(({ quiescent }) => quiescent) ? true : null;
  });
  await end(group);
  await scheduler.wait(1);
  const named = `${path}${path.includes("?") ? "&" : "?"}node=n4&timeout=5s`;
  const response = await client.fetch("GET", named);
  expect(response.status).toBe(200);
  const reader = (response.body as ReadableStream<Uint8Array>).getReader();
  const { value } = await reader.read();
  expect(new TextDecoder().decode(value).slice(0, begin.length)).toBe(begin);
  await reader.cancel();
});

const quiet = { ...brisk, idleAfterMs: 300 };
const isCut = faults.isCut.bind(faults);

afterEach(async () => {
  faults.isCut = isCut;
  faults.clear();
  await reset();
});

/** Waits until the given nodes, by default all, are quiescent. */
async function quiescence(group: TestGroup, ids = group.ids): Promise<void> {
  await eventually("quiescence", async () => {
    const statuses = await group.statuses(ids);
    return statuses.every(({ quiescent }) => quiescent) ? true : null;
  });
}

/** The node that serves the only subscriber. */
async function serving(group: TestGroup): Promise<string> {
  return await eventually("a subscriber", async () => {
    const counts = await Promise.all(group.ids.map((id) => group.metric(id, "durable_raft_subscribers")));
    return group.ids[counts.indexOf(1)] ?? null;
  });
}

function cutOff(group: TestGroup, id: string): void {
  for (const other of group.ids) if (other !== id) faults.cut(group.object(other), group.object(id));
}

/** Writes a key at the leader of these nodes, after they have given up the former one. */
async function writeAt(group: TestGroup, ids: readonly string[], suspect: string, key: string): Promise<void> {
  await eventually("a write", async () => {
    for (const id of ids) {
      await group.call(id, "/status", null, { "x-raft-suspect": suspect });
      if ("done" in (await group.put(id, key, "value", 1000))) return true;
    }
    return null;
  });
}

/** The key of a watch's next event. */
async function nextKey(events: EventReader): Promise<unknown> {
  for (;;) {
    const told = await events.next();
    if (told === undefined) throw new Error("the watch ended");
    if (told.event === "put") return told.data["key"];
  }
}

describe("a watch on a quiescent node", () => {
  async function watched(): Promise<{ group: TestGroup; events: EventReader; served: string; others: string[] }> {
    const group = new TestGroup(quiet);
    const leader = await group.leader();
    await group.put(leader.id, "k0", "value");
    const response = await new ApiClient(group).fetch("GET", "watch?prefix=k");
    expect(response.status).toBe(200);
    const events = new EventReader(response);
    const served = await serving(group);
    await quiescence(group);
    return { group, events, served, others: group.ids.filter((id) => id !== served) };
  }

  test("continues on another node when its own is isolated", async () => {
    const { group, events, served, others } = await watched();
    cutOff(group, served);
    await writeAt(group, others, served, "k1");
    expect(await nextKey(events)).toBe("k1");
    await events.cancel();
  }, 60_000);

  test("sends the changes that its node missed during a short isolation", async () => {
    const { group, events, served, others } = await watched();
    cutOff(group, served);
    await writeAt(group, others, served, "k1");
    await quiescence(group, others);
    faults.heal();
    expect(await nextKey(events)).toBe("k1");
    await events.cancel();
  }, 60_000);
});

// The watch above moves to another node in the same way.
test("a client gets the lock that it waits for, although its node is isolated", async () => {
  const group = new TestGroup(quiet);
  await group.leader();
  const holder = new ApiClient(group);
  const first = await holder.call("POST", "locks/shared?ttl=600s");
  const waiter = new ApiClient(group).call("POST", "locks/shared?ttl=600s&wait=45s");
  const served = await serving(group);
  await quiescence(group);
  cutOff(group, served);
  expect((await holder.call("DELETE", `locks/shared?token=${Number(first.body["token"])}`)).status).toBe(200);
  expect(await waiter).toMatchObject({ status: 201 });
}, 60_000);

test("a member that was away when its group became quiescent is promoted when it is back", async () => {
  const group = new TestGroup(quiet);
  group.time("n4", quiet);
  const client = new ApiClient(group);
  const leader = await group.leader();
  const n4 = group.object("n4");
  // The call by which it joins succeeds. All later ones are lost.
  let passed = 0;
  faults.isCut = (from, to) => (from === n4 || to === n4 ? (passed += 1) > 2 : isCut(from, to));
  expect((await client.call("POST", "cluster/members", { id: "n4" })).status).toBe(200);
  await quiescence(group);
  faults.isCut = isCut;
  await expect
    .poll(async () => (await group.status(leader.id)).members, { timeout: 25_000, interval: 500 })
    .toContainEqual(expect.objectContaining({ id: "n4", role: "voter" }));
}, 60_000);
