/** Tests a quiescent group: it costs nothing, resumes with the first request, and keeps its watches and waiting clients. */

import { abortAllDurableObjects } from "cloudflare:test";
import { afterEach, expect, test } from "vitest";
import type { NodeStatus } from "../../../src/node/protocol/calls.ts";
import { ApiClient } from "./api-client.ts";
import { faults } from "./faults.ts";
import { calm, eventually, TestGroup } from "./test-group.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

const isCut = faults.isCut.bind(faults);

afterEach(async () => {
  faults.isCut = isCut;
  faults.clear();
  await reset();
});

/** A quiescent group with one value, and its leader. */
async function idleGroup(timing = calm): Promise<{ readonly group: TestGroup; readonly leader: NodeStatus }> {
  const group = new TestGroup(timing);
  const leader = await group.leader();
  await group.put(leader.id, "key", "value");
  await resting(group);
  return { group, leader };
}

async function resting(group: TestGroup): Promise<void> {
  await group.idle();
  await group.withoutAlarms();
}

test("an idle group sets no alarm, writes no row and makes no call", async () => {
  const { group, leader } = await idleGroup();
  const names = ["rows_written", "peer_calls", "heartbeats_sent"].map((name) => `durable_raft_${name}_total`);
  const figures = (): Promise<number[]> =>
    Promise.all(group.ids.flatMap((id) => names.map((name) => group.metric(id, name))));
  const figuresBefore = await figures();
  const activity = faults.activityOf(group.object("n1"));
  const before = { ...activity };
  // `node scripts/idle.ts` waits for a whole minute.
  await scheduler.wait(4 * leader.timing.heartbeatMs);
  expect(activity).toEqual(before);
  expect(await figures()).toEqual(figuresBefore);
  for (const id of group.ids) expect(await group.hasNearAlarm(id)).toBe(false);
  await group.put(leader.id, "key", "again");
  await eventually("all counters to rise again", async () => {
    const { calls, alarmsSet, alarmsFired } = activity;
    return calls > before.calls && alarmsSet > before.alarmsSet && alarmsFired > before.alarmsFired ? true : null;
  });
});

test("an idle group says that it is, to operators and alerts", async () => {
  const { group } = await idleGroup();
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

test.each([true, false])(
  "hazard-34 hazard-51 after all quiescent objects ended, the group resumes with the first request (keepLeader: %s)",
  async (keepLeader) => {
    const { group, leader } = await idleGroup({ ...calm, keepLeader });
    await abortAllDurableObjects();
    expect(await new ApiClient(group).put("key", "new")).toBe(200);
    const { id, term } = await group.leader();
    expect(term).toBeGreaterThanOrEqual(leader.term + Number(!keepLeader));
    expect(await group.get(id, "key")).toMatchObject({ done: "new" });
  },
);

const abortAll = (): Promise<void> => abortAllDurableObjects();
const learner = (group: TestGroup): Promise<void> => group.abort("n4");

test.each([
  ["answers a read", "the end of all objects", "kv/key", "value", abortAll],
  ["answers a read", "the end of its own object", "kv/key", "value", learner],
  // If no node knows a leader, a request for a stream starts an election.
  ["serves a watch", "the end of its own object", "watch?key=key", "retry", learner],
] as const)("a learner %s that names it, after %s while the group was quiescent", async (_, __, path, begin, end) => {
  const { group } = await idleGroup();
  group.time("n4", calm);
  const client = new ApiClient(group);
  await client.call("POST", "cluster/members", { id: "n4", role: "learner" });
  await client.members();
  await group.idle([...group.ids, "n4"]);
  await end(group);
  await scheduler.wait(1);
  const named = `${path}${path.includes("?") ? "&" : "?"}node=n4`;
  const response = await client.fetch("GET", named);
  expect(response.status).toBe(200);
  const reader = (response.body as ReadableStream<Uint8Array>).getReader();
  const { value } = await reader.read();
  expect(new TextDecoder().decode(value).slice(0, begin.length)).toBe(begin);
  await reader.cancel();
});

test("a member that was away when its group became quiescent is promoted when it is back", async () => {
  const group = new TestGroup();
  group.time("n4", calm);
  const client = new ApiClient(group);
  const leader = await group.leader();
  const n4 = group.object("n4");
  // The call by which it joins succeeds. All later ones are lost.
  let passed = 0;
  faults.isCut = (from, to) => (from === n4 || to === n4 ? (passed += 1) > 2 : isCut(from, to));
  expect((await client.call("POST", "cluster/members", { id: "n4" })).status).toBe(200);
  await group.idle(group.ids, { away: true });
  faults.isCut = isCut;
  await expect
    .poll(async () => (await group.status(leader.id)).members, { interval: 500 })
    .toContainEqual(expect.objectContaining({ id: "n4", role: "voter" }));
});
