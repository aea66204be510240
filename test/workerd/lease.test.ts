/** Tests reads with a leader lease on real nodes: their cost, and when there is no lease. */

import { reset } from "cloudflare:test";
import { afterEach, describe, expect, test } from "vitest";
import type { Timing } from "../../src/settings/timing.ts";
import type { NodeStatus } from "../../src/protocol/calls.ts";
import { ApiClient } from "./api-client.ts";
import { faults } from "./faults.ts";
import { eventually, TestGroup } from "./test-group.ts";

/** Heartbeats are so rare that few of them fall between the reads of a test. */
const slow: Timing = { heartbeatMs: 300, electionMinMs: 1000, electionMaxMs: 1500, keepLeader: false };
const leased: Timing = { ...slow, leaseReads: true, maxClockDriftMs: 100 };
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

async function holdsLease(group: TestGroup, id: string): Promise<void> {
  await eventually("a lease", async () => ((await group.status(id)).lease?.remainingMs ?? 0) > 0 || null);
}

/** Counts the leader's messages of a round while a node serves successive reads, and those that its timer may have sent. */
async function costOfReads(group: TestGroup, leader: string, node = leader): Promise<{ all: number; byTimer: number }> {
  const sent = (): Promise<number> => group.metric(leader, "durable_raft_heartbeats_sent_total");
  const [before, beganMs] = [await sent(), Date.now()];
  for (let count = 0; count < reads; count += 1) {
    expect(await group.get(node, "key")).toMatchObject({ done: "value" });
  }
  const all = (await sent()) - before;
  return { all, byTimer: 2 * Math.ceil((Date.now() - beganMs) / slow.heartbeatMs) };
}

/** Expects that few reads needed a round of messages. */
async function expectCheapReads(group: TestGroup, leader: string, node = leader): Promise<void> {
  const { all, byTimer } = await costOfReads(group, leader, node);
  expect(all - byTimer).toBeLessThan(reads / 2);
}

function isolate(group: TestGroup, id: string): void {
  for (const peer of group.ids) if (peer !== id) faults.cut(group.object(id), group.object(peer));
}

describe("a read", () => {
  test("asks a majority without a lease, and no node with one", async () => {
    const plain = await groupWith(slow);
    expect((await plain.group.status(plain.leader.id)).lease).toBeUndefined();
    expect((await costOfReads(plain.group, plain.leader.id)).all).toBeGreaterThanOrEqual(2 * reads);
    const { group, leader } = await groupWith(leased);
    await holdsLease(group, leader.id);
    await expectCheapReads(group, leader.id);
  });

  test("on a follower asks only the leader", async () => {
    const { group, leader } = await groupWith(leased);
    await holdsLease(group, leader.id);
    const [follower = ""] = group.followers(leader);
    await expectCheapReads(group, leader.id, follower);
    expect((await group.status(follower)).lease).toEqual({ maxClockDriftMs: 100, remainingMs: 0 });
  });
});

describe("hazard-10 a leader", () => {
  test("serves reads by its lease after it was cut off, but only until the lease ends", async () => {
    const { group, leader } = await groupWith(leased);
    await holdsLease(group, leader.id);
    isolate(group, leader.id);
    expect(await group.get(leader.id, "key")).toMatchObject({ done: "value" });
    await scheduler.wait(leased.electionMinMs - 100);
    expect((await group.status(leader.id)).lease?.remainingMs).toBe(0);
    expect(await group.get(leader.id, "key", "linearizable", 200)).toMatchObject({ refused: { ambiguous: false } });
  });

  test("confirms each read after it has tried to transfer its leadership, until the next term", async () => {
    const { group, leader } = await groupWith(leased);
    await holdsLease(group, leader.id);
    const [dead = ""] = group.followers(leader);
    const rest = group.ids.filter((id) => id !== dead);
    faults.missing.add(group.object(dead));
    expect(await new ApiClient(group).call("POST", "cluster/transfer", { to: dead })).toMatchObject({ status: 503 });
    expect(await group.leader(rest)).toMatchObject({ id: leader.id, term: leader.term });
    expect((await group.status(leader.id)).lease?.remainingMs).toBe(0);
    expect((await costOfReads(group, leader.id)).all).toBeGreaterThanOrEqual(reads);
  });

  test("has no lease after its group was quiescent, so it asks before it responds", async () => {
    const { group, leader } = await groupWith({ ...leased, idleAfterMs: leased.electionMaxMs });
    await eventually("all nodes to be quiescent", async () => {
      return (await group.statuses()).every(({ quiescent }) => quiescent) ? true : null;
    });
    expect((await group.status(leader.id)).lease?.remainingMs).toBe(0);
    isolate(group, leader.id);
    expect(await group.get(leader.id, "key", "linearizable", 300)).toMatchObject({ refused: { ambiguous: false } });
    faults.heal();
    expect(await group.get((await group.leader()).id, "key")).toMatchObject({ done: "value" });
  });
});
