/** Tests alarms of real nodes: one at a time, rarely set, and never needed for safety. */

import { runDurableObjectAlarm, runInDurableObject } from "cloudflare:test";
import { afterEach, describe, expect, test } from "vitest";
import { faults } from "./faults.ts";
import type { KeyValueNode } from "./faulty-node.ts";
import { awake, eventually, TestGroup } from "./test-group.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

test("a follower's alarm is not moved by heartbeats, so they cost no rows", async () => {
  const group = new TestGroup(awake);
  const leader = await group.leader();
  const [follower = ""] = group.followers(leader);
  const count = async (): Promise<{ heartbeats: number; rows: number }> => ({
    heartbeats: await group.metric(leader.id, "durable_raft_heartbeats_sent_total"),
    rows: await group.metric(follower, "durable_raft_rows_written_total"),
  });
  const before = await count();
  // Each read is a round of heartbeats.
  const rounds = 50;
  for (let round = 0; round < rounds; round += 1) await group.get(leader.id, "key");
  const after = await count();
  expect(after.heartbeats - before.heartbeats).toBeGreaterThanOrEqual(rounds);
  expect(after.rows - before.rows).toBeLessThan(rounds / 2);
});

describe("hazard-52 an alarm", () => {
  test("that fires too early changes nothing", async () => {
    const group = new TestGroup(awake);
    const leader = await group.leader();
    const before = await group.status(leader.id);
    for (const id of group.ids) {
      for (let time = 0; time < 5; time += 1) await runDurableObjectAlarm(group.stub(id));
    }
    const after = await group.statuses();
    expect(after.map(({ term }) => term)).toEqual(group.ids.map(() => before.term));
    expect(after.map((status) => status.leader)).toEqual(group.ids.map(() => before.id));
    for (const id of group.ids) await eventually(`an alarm of ${id}`, () => group.alarm(id));
  });

  test("that was lost with its object is set again by the next request", async () => {
    const group = new TestGroup(awake);
    await group.leader();
    for (const id of group.ids) {
      await runInDurableObject(group.stub(id), async (_, { storage }) => await storage.deleteAlarm());
      await group.abort(id);
      await group.status(id);
      expect(await group.alarm(id)).not.toBeNull();
    }
    await group.leader();
  });

  test("that was lost while its object runs is replaced by the next request of any kind", async () => {
    const group = new TestGroup();
    const leader = await group.leader();
    const others = group.followers(leader);
    for (const id of others) {
      faults.cut(group.object(id), group.object(leader.id));
      await runInDurableObject(group.stub(id), async (_, { storage }) => await storage.deleteAlarm());
    }
    const next = await group.leader(others);
    expect(next.term).toBeGreaterThan(leader.term);
  });

  test("of a node that cannot start does not throw, and is set again a minute ahead", async () => {
    const group = new TestGroup();
    await group.leader();
    await runInDurableObject(group.stub("n2"), async (_, { storage }) => {
      storage.sql.exec("UPDATE raft_state SET schema_version = 99");
      await storage.sync();
    });
    await group.abort("n2");
    for (let time = 0; time < 2; time += 1) {
      const beforeMs = Date.now();
      await runInDurableObject(group.stub("n2"), async (object) => await (object as unknown as KeyValueNode).alarm());
      const alarmMs = await group.alarm("n2");
      expect(alarmMs).toBeGreaterThan(beforeMs + 30_000);
      expect(alarmMs).toBeLessThanOrEqual(Date.now() + 60_000);
    }
  });

  test("of an object without a node does nothing", async () => {
    const group = new TestGroup();
    await runInDurableObject(group.stub("n1"), async (_, { storage }) => await storage.setAlarm(Date.now() + 60_000));
    expect(await runDurableObjectAlarm(group.stub("n1"))).toBe(true);
    expect(await group.alarm("n1")).toBeNull();
  });
});
