/** Tests groups with network partitions: the responses to clients, and the recovery. */

import { runInDurableObject } from "cloudflare:test";
import { afterEach, describe, expect, test } from "vitest";
import { ApiClient } from "./api-client.ts";
import { faults } from "./faults.ts";
import type { KeyValueNode } from "./faulty-node.ts";
import { brisk, eventually, TestGroup } from "./test-group.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

describe("a leader that is cut off", () => {
  test("hazard-48 serves no linearizable read from its own state, and receives the new leader's log when it is back", async () => {
    const group = new TestGroup();
    const leader = await group.leader();
    await group.put(leader.id, "key", "one");
    group.isolate(leader.id);
    const lost = group.put(leader.id, "lost", "value", 300);
    const read = group.get(leader.id, "key", "linearizable", 400);
    const next = await group.leader(group.followers(leader));
    expect(next.term).toBeGreaterThan(leader.term);
    expect(await group.put(next.id, "key", "two")).toMatchObject({ done: { kind: "put" } });
    expect(await lost).toHaveProperty("refused");
    for (const refused of [await read, await group.get(leader.id, "key", "linearizable", 200)]) {
      expect(refused).toMatchObject({ refused: { ambiguous: false } });
    }
    expect(await group.get(leader.id, "key", "stale")).toMatchObject({ done: "one" });
    faults.heal();
    await group.converged();
    for (const id of group.ids) {
      expect(await group.get(id, "key", "stale")).toMatchObject({ done: "two" });
      expect(await group.get(id, "lost", "stale")).toMatchObject({ done: null });
    }
  });

  test("hazard-32 reports a command that times out as ambiguous, and may still commit it", async () => {
    const group = new TestGroup();
    const leader = await group.leader();
    // A new group holds its first write until it knows that it has not lost its data.
    await group.put(leader.id, "first", "write");
    // The leader is isolated for less than an election timeout.
    group.isolate(leader.id);
    const outcome = await group.put(leader.id, "key", "late", 20);
    expect(outcome).toMatchObject({ refused: { code: "timeout", ambiguous: true } });
    faults.heal();
    const last = await group.converged();
    const found = await group.get(last.id, "key");
    const expected = last.term === leader.term ? ["late"] : ["late", null];
    expect(expected).toContain("done" in found ? found.done : "refused");
  });
});

describe("a follower that is cut off", () => {
  test("hazard-29 does not raise the term, and disturbs no node when it is back", async () => {
    const group = new TestGroup();
    // The isolated node has short timeouts, the others long ones.
    group.time("n3", brisk);
    group.isolate("n3");
    const leader = await group.leader(["n1", "n2"]);
    await eventually("five failed pre-votes", async () => {
      const started = await group.metric("n3", "durable_raft_pre_votes_started_total");
      return started >= 5 ? started : null;
    });
    expect((await group.status("n3")).term).toBe(0);
    faults.heal();
    await group.converged();
    const terms = (await group.statuses()).map((status) => [status.leader, status.term]);
    expect(terms).toEqual(group.ids.map(() => [leader.id, leader.term]));
  });

  test("hazard-48 serves no linearizable read from its own state", async () => {
    const group = new TestGroup();
    const leader = await group.leader();
    await group.put(leader.id, "key", "before");
    const [cutOff = ""] = group.followers(leader);
    await eventually("the first value", async () => {
      const stale = await group.get(cutOff, "key", "stale");
      return "done" in stale && stale.done === "before" ? true : null;
    });
    group.isolate(cutOff);
    await group.put(leader.id, "key", "after");
    expect(await group.get(cutOff, "key", "linearizable", 300)).toMatchObject({ refused: { ambiguous: false } });
    expect(await group.get(cutOff, "key", "stale")).toMatchObject({ done: "before" });
  });

  test("hazard-49 is reached again, even if another Worker responded for it meanwhile", async () => {
    const group = new TestGroup();
    const leader = await group.leader();
    const [gone = ""] = group.followers(leader);
    faults.missing.add(group.object(gone));
    await group.put(leader.id, "key", "meanwhile");
    await eventually("failed calls", async () => {
      const labels = [`peer="${gone}"`, 'result="unreachable"'];
      return (await group.metric(leader.id, "durable_raft_peer_calls_total", ...labels)) > 0 ? true : null;
    });
    faults.missing.clear();
    await group.converged();
    expect(await group.get(gone, "key", "stale")).toMatchObject({ done: "meanwhile" });
  });
});

test("hazard-50 repeated calls change nothing: each write takes effect once", async () => {
  const group = new TestGroup();
  faults.repeatingGroups.add(group.name);
  const leader = await group.leader();
  const versions: number[] = [];
  for (let write = 0; write < 20; write += 1) {
    const outcome = await group.put(leader.id, "key", `value ${write}`);
    if ("done" in outcome && outcome.done.kind === "put") versions.push(outcome.done.version);
  }
  expect(versions).toEqual(Array.from({ length: 20 }, (_, position) => position + 1));
  const { term, log } = await group.converged();
  expect(term).toBe(leader.term);
  expect(log.lastIndex).toBe(leader.log.lastIndex + 20);
});

test("a node that is cut off in a later term keeps no client from the group's leader", async () => {
  const group = new TestGroup();
  const leader = await group.leader();
  const [away] = group.followers(leader) as [string];
  group.isolate(away);
  // The leader had requested a transfer to it, and its vote requests are lost.
  await runInDurableObject(group.stub(away), (instance) => {
    const { driver } = (instance as KeyValueNode)["running"]!.node;
    driver.raft.campaign(driver.raft.deadlineMs, true);
    driver.proposals.flush(driver.raft.deadlineMs);
  });
  expect((await group.status(away)).term).toBe(leader.term + 1);
  const client = new ApiClient(group);
  expect((await client.call("GET", `kv/none?consistency=stale&node=${away}`)).status).toBe(404);
  expect((await client.call("PUT", "kv/key", "value")).status).toBe(201);
  expect((await client.fetch("GET", "kv/key")).status).toBe(200);
});
