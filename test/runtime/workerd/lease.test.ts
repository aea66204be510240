/** Tests reads with a leader lease on real nodes: their cost, and when there is no lease. */

import { afterEach, describe, expect, test } from "vitest";
import type { Timing } from "../../../src/support/settings/timing.ts";
import type { NodeStatus } from "../../../src/node/protocol/calls.ts";
import { faults } from "./faults.ts";
import { awake, eventually, TestGroup } from "./test-group.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

/** A heartbeat every six seconds, and a lease of almost a minute. */
const slow: Timing = { ...awake, electionMinMs: 60_000, electionMaxMs: 70_000 };
const leased: Timing = { ...slow, leaseReads: true };
const reads = 40;

afterEach(async () => {
  faults.clear();
  await reset();
});

async function groupWith(timing: Timing): Promise<{ readonly group: TestGroup; readonly leader: NodeStatus }> {
  const group = new TestGroup(timing);
  const leader = await group.leader();
  await group.put(leader.id, "key", "value");
  return { group, leader };
}

/** A read without a lease starts the round that grants one. */
async function holdsLease(group: TestGroup, id: string): Promise<void> {
  await eventually("a lease", async () => {
    await group.get(id, "key");
    return ((await group.status(id)).lease?.remainingMs ?? 0) > 0 || null;
  });
}

/** Counts the leader's messages of a round while a node serves successive reads. */
async function costOfReads(group: TestGroup, leader: string, node = leader): Promise<number> {
  const sent = (): Promise<number> => group.metric(leader, "durable_raft_heartbeats_sent_total");
  const before = await sent();
  for (let count = 0; count < reads; count += 1) {
    expect(await group.get(node, "key")).toMatchObject({ done: "value" });
  }
  return (await sent()) - before;
}

/** Expects that few reads needed a round of messages. */
async function expectCheapReads(group: TestGroup, leader: string, node = leader): Promise<void> {
  expect(await costOfReads(group, leader, node)).toBeLessThan(reads / 2);
}

describe("a read", () => {
  test("asks a majority without a lease, and no node with one", async () => {
    const plain = await groupWith(slow);
    expect((await plain.group.status(plain.leader.id)).lease).toBeUndefined();
    expect(await costOfReads(plain.group, plain.leader.id)).toBeGreaterThanOrEqual(reads);
    const { group, leader } = await groupWith(leased);
    await holdsLease(group, leader.id);
    await expectCheapReads(group, leader.id);
  });

  test("on a follower asks only the leader", async () => {
    const { group, leader } = await groupWith(leased);
    await holdsLease(group, leader.id);
    const [follower = ""] = group.followers(leader);
    await expectCheapReads(group, leader.id, follower);
    expect((await group.status(follower)).lease).toEqual({ maxClockDriftMs: 6000, remainingMs: 0 });
  });
});

describe("hazard-10 a leader", () => {
  test("serves reads by its lease after it was cut off", async () => {
    const { group, leader } = await groupWith(leased);
    await holdsLease(group, leader.id);
    group.isolate(leader.id);
    expect(await group.get(leader.id, "key")).toMatchObject({ done: "value" });
  });

  test("has no lease after its group was quiescent, so it asks before it responds", async () => {
    // A leader proposes quiescence with a heartbeat, so they must be frequent.
    const { group, leader } = await groupWith({ ...awake, leaseReads: true });
    await holdsLease(group, leader.id);
    await group.idle();
    expect((await group.status(leader.id)).lease?.remainingMs).toBe(0);
    group.isolate(leader.id);
    expect(await group.get(leader.id, "key", "linearizable", 300)).toMatchObject({ refused: { ambiguous: false } });
    faults.heal();
    expect(await group.get((await group.leader()).id, "key")).toMatchObject({ done: "value" });
  });
});
