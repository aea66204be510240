/**
 * Tests what happens only after a timer of a real node has run for seconds.
 *
 * These tests wait side by side. So each has a group of its own, and ends no faults of the others.
 */

import { afterAll, describe, expect, test } from "vitest";
import { internalHeader, internalPath, type NodeStatus } from "../../../src/node/protocol/calls.ts";
import { EventReader } from "../../harness/event-reader.ts";
import { ApiClient } from "./api-client.ts";
import { faults } from "./faults.ts";
import { NumberGroup } from "./number-node.ts";
import { awake, brisk, bytes, calm, eventually, steady, TestGroup } from "./test-group.ts";
import { openSocket } from "./test-socket.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterAll(async () => {
  faults.clear();
  await reset();
});

/** workerd removes an unused object from memory after ten seconds. Any look at the object would count as a use. */
const untilUnloadedMs = 12_000;

const leased = { ...awake, ...steady, leaseReads: true };

/** All groups share one thread, so they start one after another. */
let starting: Promise<unknown> = Promise.resolve();

async function groupWith(timing = steady): Promise<{ group: TestGroup; leader: NodeStatus; follower: string }> {
  const group = new TestGroup(timing);
  const started = starting.then(() =>
    eventually("a first write", async () => {
      const status = await group.leader();
      return "done" in (await group.put(status.id, "key", "value")) ? status : null;
    }),
  );
  starting = started.catch(() => undefined);
  const leader = await started;
  return { group, leader, follower: group.followers(leader)[0]! };
}

describe.concurrent("a leader", () => {
  test("that is cut off steps down", async () => {
    const { group, leader } = await groupWith(awake);
    group.isolate(leader.id);
    await eventually(
      "the end of its leadership",
      async () => (await group.status(leader.id)).role !== "leader" || null,
    );
    expect(await group.get(leader.id, "key")).toMatchObject({ refused: { code: "not_leader" } });
  });

  test("gives up its calls to a follower that accepts them without responding, and commits without it", async () => {
    const { group, leader, follower } = await groupWith();
    faults.silent.add(group.object(follower));
    for (let write = 0; write < 5; write += 1) {
      expect(await group.put(leader.id, "key", `value ${write}`)).toMatchObject({ done: { kind: "put" } });
    }
    const labels = [`peer="${follower}"`, 'result="timeout"'];
    await eventually("calls that took too long", async () => {
      return (await group.metric(leader.id, "durable_raft_peer_calls_total", ...labels)) > 0 || null;
    });
    faults.silent.delete(group.object(follower));
    await group.converged();
    expect(await group.get(follower, "key", "stale")).toMatchObject({ done: "value 4" });
  });

  test("hazard-10 that is cut off serves no read after its lease has ended", async () => {
    const { group, leader } = await groupWith(leased);
    const leaseMs = async (): Promise<number | undefined> => (await group.status(leader.id)).lease?.remainingMs;
    await eventually("a lease", async () => ((await leaseMs()) ?? 0) > 0 || null);
    group.isolate(leader.id);
    await eventually("the end of the lease", async () => (await leaseMs()) === 0 || null);
    expect(await group.get(leader.id, "key", "linearizable", 200)).toMatchObject({ refused: { ambiguous: false } });
  });

  test("hazard-10 hazard-28 serves again after a transfer to a dead node, and has no lease until the next term", async () => {
    const { group, leader, follower: dead } = await groupWith(leased);
    const client = new ApiClient(group);
    faults.missing.add(group.object(dead));
    const answer = await client.call("POST", "cluster/transfer?timeout=60s", { to: dead });
    expect(answer).toMatchObject({ status: 503, body: { code: "transfer_failed", ambiguous: false } });
    expect(await client.put("key", "again")).toBe(200);
    const sent = (): Promise<number> => group.metric(leader.id, "durable_raft_heartbeats_sent_total");
    const [before, reads] = [await sent(), 20];
    for (let read = 0; read < reads; read += 1) {
      expect(await group.get(leader.id, "key")).toMatchObject({ done: "again" });
    }
    expect(await sent()).toBeGreaterThanOrEqual(before + reads);
    const after = await group.leader(group.ids.filter((id) => id !== dead));
    expect(after).toMatchObject({ id: leader.id, term: leader.term, lease: { remainingMs: 0 } });
  });
});

test.concurrent("hazard-23 a learner that missed its removal is notified when a client calls it", async () => {
  const { group } = await groupWith();
  group.time("n4", calm);
  const client = new ApiClient(group);
  await client.call("POST", "cluster/members", { id: "n4", role: "learner" });
  await eventually("the value", async () => {
    const read = await group.get("n4", "key", "stale");
    return "done" in read ? read.done : null;
  });
  group.isolate("n4");
  expect((await client.call("DELETE", "cluster/members/n4")).status).toBe(200);
  await client.put("key", "newer");
  // The leader that has removed it would still send it the news.
  await group.abort((await group.converged()).id);
  for (const id of group.ids) await group.timeOut(id);
  await group.leader();
  faults.heal(group.name);
  // A learner asks its peers only after this silence.
  await scheduler.wait(calm.electionMaxMs + calm.heartbeatMs);
  expect((await group.status("n4")).standing, "no client has called it").toBe("member");
  expect(await group.get("n4", "key", "stale")).toMatchObject({ done: "value" });
  await eventually("the news", async () => {
    const read = await group.get("n4", "key", "stale");
    return ("refused" in read && read.refused.code === "removed") || null;
  });
  expect((await group.status("n4")).standing).toBe("removed");
});

/** The node that serves the only subscriber. */
async function serving(group: TestGroup): Promise<string> {
  return await eventually("a subscriber", async () => {
    const counts = await Promise.all(group.ids.map((id) => group.metric(id, "durable_raft_subscribers")));
    return group.ids[counts.indexOf(1)] ?? null;
  });
}

describe.concurrent("a watch on a quiescent node", () => {
  /** The node of the watch is isolated, and the others have written `k1`. */
  async function missedWrite(): Promise<{ group: TestGroup; events: EventReader; others: string[] }> {
    const { group } = await groupWith(brisk);
    const response = await new ApiClient(group).fetch("GET", "watch?prefix=k1&timeout=60s");
    expect(response.status).toBe(200);
    const events = new EventReader(response);
    const served = await serving(group);
    await group.idle();
    group.isolate(served);
    const others = group.ids.filter((id) => id !== served);
    await eventually("a write", async () => {
      for (const id of others) {
        await group.call(id, internalPath.status, null, { [internalHeader.suspect]: served });
        if ("done" in (await group.put(id, "k1", "value", 1000))) return true;
      }
      return null;
    });
    return { group, events, others };
  }

  /** The key of the next event. */
  async function nextKey(events: EventReader): Promise<unknown> {
    for (;;) {
      const told = await events.next();
      if (told === undefined) throw new Error("the watch ended");
      if (told.event === "put") return told.data["key"];
    }
  }

  test("continues on another node when its own is isolated", async () => {
    const { events } = await missedWrite();
    expect(await nextKey(events)).toBe("k1");
    await events.cancel();
  });

  test("sends the changes that its node missed during a short isolation", async () => {
    const { group, events, others } = await missedWrite();
    await group.idle(others, { away: true });
    faults.heal(group.name);
    expect(await nextKey(events)).toBe("k1");
    await events.cancel();
  });
});

// The watch above moves to another node in the same way.
test.concurrent("a client gets the lock that it waits for, although its node is isolated", async () => {
  const { group } = await groupWith(brisk);
  const holder = new ApiClient(group);
  const first = await holder.call("POST", "locks/shared?ttl=3600s&timeout=60s");
  expect(first.status).toBe(201);
  const waiter = new ApiClient(group).call("POST", "locks/shared?ttl=3600s&wait=60s&timeout=60s");
  const served = await serving(group);
  await group.idle();
  group.isolate(served);
  const release = `locks/shared?token=${Number(first.body["token"])}&timeout=60s`;
  expect((await holder.call("DELETE", release)).status).toBe(200);
  expect(await waiter).toMatchObject({ status: 201 });
});

test.concurrent("a WebSocket keeps no quiescent node in memory, and still delivers the next message", async () => {
  const group = new NumberGroup(steady);
  const leader = await group.leader();
  const [follower = ""] = group.followers(leader);
  const socket = await openSocket(group, follower, { from: 1, ticks: true });
  const numbers = (): string[] => socket.messages.filter((message) => !message.startsWith("at"));
  await group.add(leader.id, 1);
  await group.idle();
  await eventually("the node to leave memory", async () => {
    await scheduler.wait(untilUnloadedMs);
    return (await group.isRunning(follower)) ? null : true;
  });
  expect(numbers()).toEqual(["1=1"]);
  await group.call(follower, internalPath.query, bytes("how many?"));
  await group.add((await group.leader()).id, 2);
  await eventually("the next message", async () => socket.messages.includes("2=2") || null);
  expect(numbers()).toEqual(["1=1", "2=2"]);
});
