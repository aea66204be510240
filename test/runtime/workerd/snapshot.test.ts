/** Tests real nodes with short logs: a node that is new or was away too long installs a snapshot, whatever crashes. */

import { runInDurableObject } from "cloudflare:test";
import { afterEach, describe, expect, test } from "vitest";
import { internalPath, type NodeStatus } from "../../../src/node/protocol/calls.ts";
import { content } from "../../harness/store-content.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import { faults } from "./faults.ts";
import { bytes, eventually, putCommand, TestGroup, calm } from "./test-group.ts";
import { ApiClient } from "./api-client.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

const log = { keepEntries: 20, keepBytes: 1_000_000, maxEntries: 60, maxBytes: 10_000_000, maxPageBytes: 500 };

afterEach(async () => {
  faults.clear();
  await reset();
});

function newGroup(): TestGroup {
  const group = new TestGroup();
  for (const id of group.ids) faults.configure(group.object(id), { RAFT_LOG: log });
  return group;
}

/** Writes five keys at a time. */
async function write(group: TestGroup, leader: string, prefix: string, count: number): Promise<void> {
  for (let first = 0; first < count; first += 5) {
    const numbers = Array.from({ length: 5 }, (_, at) => first + at);
    const puts = numbers.map((number) => group.put(leader, `${prefix}${number % 50}`, `value ${number}`));
    expect((await Promise.all(puts)).filter((outcome) => "refused" in outcome)).toEqual([]);
  }
  // The leader compacts its log only when it holds no commands. A read makes it apply them.
  await group.get(leader, `${prefix}0`);
}

async function contentOf(group: TestGroup, id: string): Promise<string[]> {
  // A leader responds to a single command before it applies it. A read makes it apply the command first.
  await group.get(id, "key", "stale");
  return await runInDurableObject(group.stub(id), (_, { storage }) => [...content(storage.sql as unknown as Sql)]);
}

/** Waits until all nodes have applied the same entries, and compares their states. */
async function expectEqual(group: TestGroup): Promise<NodeStatus> {
  const leader = await group.converged();
  const [first, ...others] = await Promise.all(group.ids.map((id) => contentOf(group, id)));
  for (const other of others) expect(other).toEqual(first);
  return leader;
}

/** Names of tables and triggers that an unfinished snapshot would leave behind. */
async function leftBehind(group: TestGroup, id: string): Promise<string[]> {
  return await runInDurableObject(group.stub(id), (_, { storage }) =>
    storage.sql
      .exec<{ name: string }>(
        "SELECT name FROM sqlite_schema WHERE name LIKE 'raft\\_staged%' ESCAPE '\\' OR name LIKE 'raft\\_c%kv%' ESCAPE '\\'",
      )
      .toArray()
      .map(({ name }) => name),
  );
}

describe("the log", () => {
  test("is compacted on each node, and the cluster's status contains its first index", async () => {
    const group = newGroup();
    const leader = await group.leader();
    await write(group, leader.id, "key", 60);
    await eventually("short logs", async () => {
      const logs = (await group.statuses()).map((status) => status.log);
      return logs.every(({ firstIndex, lastIndex }) => firstIndex > 1 && lastIndex - firstIndex < 60) ? true : null;
    });
    expect(await group.metric(leader.id, "durable_raft_compacted_entries_total")).toBeGreaterThan(0);
    for (const id of group.ids) await group.abort(id);
    expect(await group.get((await group.leader()).id, "key9")).toMatchObject({ done: "value 59" });
  });
});

describe("a new node", () => {
  test("of a group with a compacted log installs a snapshot, and is promoted", async () => {
    const group = newGroup();
    const leader = await group.leader();
    await write(group, leader.id, "key", 100);
    const newcomer = { action: "add", id: "n4", role: "voter", promote: true };
    const request = bytes(JSON.stringify({ force: false, changes: [newcomer] }));
    expect((await group.call(leader.id, internalPath.members, request)).status).toBe(200);
    await eventually("a fourth voter", async () => {
      const { members } = await group.status(leader.id);
      return members.some(({ id, role }) => id === "n4" && role === "voter") ? true : null;
    });
    await write(group, (await group.leader()).id, "after", 5);
    expect(await group.metric("n4", "durable_raft_snapshots_installed_total")).toBe(1);
    await eventually("the last write", async () => {
      const read = await group.get("n4", "after4", "stale");
      return "done" in read && read.done === "value 4" ? true : null;
    });
    const { lastIndex } = (await group.status("n4")).log;
    await eventually("the same state on all nodes", async () =>
      (await group.statuses()).every(({ log: { appliedIndex } }) => appliedIndex === lastIndex) ? true : null,
    );
    expect(await contentOf(group, "n4")).toEqual(await contentOf(group, "n1"));
  });
});

describe("a node that was away longer than the log reaches back", () => {
  test("installs a snapshot while the leader continues, and has the same state as the others", async () => {
    const group = newGroup();
    const leader = await group.leader();
    const [away = ""] = group.followers(leader);
    await write(group, leader.id, "before", 20);
    group.isolate(away);
    await write(group, leader.id, "key", 120);
    const lastIndex = (await group.status(away)).log.lastIndex;
    expect((await group.status(leader.id)).log.firstIndex).toBeGreaterThan(lastIndex + 1);
    faults.heal();
    await write(group, leader.id, "during", 40);
    const now = await expectEqual(group);
    expect(await group.metric(away, "durable_raft_snapshots_installed_total")).toBe(1);
    expect(await group.metric(now.id, "durable_raft_snapshots_sent_total", 'result="delivered"')).toBe(1);
    const sent = await group.metric(now.id, "durable_raft_snapshot_bytes_total", 'direction="sent"');
    expect(sent).toBeGreaterThan(1000);
    expect([...(await leftBehind(group, now.id)), ...(await leftBehind(group, away))]).toEqual([]);
  });

  test("hazard-19 hazard-31 knows its members, data and idempotency keys after a restart from the snapshot alone", async () => {
    const group = newGroup();
    const leader = await group.leader();
    const [away = ""] = group.followers(leader);
    const idempotent = putCommand("once", "value", "a key of the client");
    const first = await group.propose(leader.id, idempotent);
    group.isolate(away);
    await write(group, leader.id, "key", 100);
    faults.heal();
    await expectEqual(group);
    await group.abort(away);
    const { members } = await group.status(away);
    expect(members.map(({ id }) => id)).toEqual(["n1", "n2", "n3"]);
    const before = await group.leader();
    await group.call(before.id, internalPath.transfer, bytes(JSON.stringify({ to: away })));
    const next = await group.leader();
    expect(next.id).toBe(away);
    const again = await group.propose(next.id, idempotent);
    expect("done" in first && "done" in again && again.done.join() === first.done.join()).toBe(true);
    await expectEqual(group);
  });

  test("hazard-20 installs a snapshot despite a crash and an isolation during the transfer", async () => {
    const group = newGroup();
    const leader = await group.leader();
    const [away = ""] = group.followers(leader);
    group.isolate(away);
    await write(group, leader.id, "key", 120);
    faults.pagesLeft.set(group.object(away), 0);
    for (let round = 1; round <= 3; round += 1) {
      faults.heal();
      await pages(group, 2 * round, away);
      group.isolate(away);
      await group.abort(away);
    }
    faults.pagesLeft.clear();
    faults.heal();
    await expectEqual(group);
    expect(await group.get(away, "key9", "stale")).toMatchObject({ done: "value 109" });
  });

  test("installs a snapshot from another leader if the first one is gone", async () => {
    const group = newGroup();
    const leader = await group.leader();
    const [away = ""] = group.followers(leader);
    group.isolate(away);
    await write(group, leader.id, "key", 120);
    faults.pagesLeft.set(group.object(away), 0);
    faults.heal();
    await pages(group, 2, away);
    await group.abort(leader.id);
    faults.pagesLeft.clear();
    const next = await group.leader();
    await write(group, next.id, "after", 5);
    await expectEqual(group);
    expect(await group.get(away, "after4", "stale")).toMatchObject({ done: "value 4" });
  });
});

describe("hazard-53 when an event has used up its calls", () => {
  test("a leader under load keeps its leadership and answers all requests", async () => {
    const group = newGroup();
    const leader = await group.leader();
    const client = new ApiClient(group);
    for (const id of ["n4", "n5"]) expect((await client.call("POST", "cluster/members", { id })).status).toBe(200);
    // Enough for heartbeats, and for a batch to all peers, but not for the next batch, which their responses trigger.
    faults.budgets.set(group.object(leader.id), 5);
    for (let round = 0; round < 40 || (faults.refusedCalls < 5 && round < 400); round += 1) {
      const writes = Array.from({ length: 16 }, (_, key) => group.put(leader.id, `key-${key}`, `value ${round}`));
      expect((await Promise.all(writes)).filter((outcome) => "refused" in outcome)).toEqual([]);
    }
    expect(faults.refusedCalls).toBeGreaterThanOrEqual(5);
    expect(await group.leader()).toMatchObject({ id: leader.id, term: leader.term });
  });

  test("sending a snapshot continues in another event until it is complete", async () => {
    const group = newGroup();
    const leader = await group.leader();
    const [away = ""] = group.followers(leader);
    for (const id of group.ids) if (id !== away) faults.cut(group.object(id), group.object(away));
    await write(group, leader.id, "key-", 120);
    faults.budgets.set(group.object(leader.id), 4);
    faults.heal();
    await eventually("the state", async () => {
      const read = await group.get(away, "key-19", "stale");
      return "done" in read && read.done === "value 119" ? true : null;
    });
    expect(await group.metric(away, "durable_raft_snapshots_installed_total")).toBe(1);
    expect(faults.refusedCalls).toBeGreaterThan(3);
    expect(await group.metric(leader.id, "durable_raft_snapshots_sent_total", 'result="failed"')).toBeGreaterThan(0);
  });
});

const smallPages = { ...log, maxPageBytes: 300 };
/** More than the log keeps. */
const keys = 80;
const joiner = "n4";

interface Staged {
  readonly id: string;
  readonly sequence: number;
}

/**
 * A compacted group of three with data, and a learner that has begun to install a snapshot.
 *
 * @param quickest the node that starts elections long before the others
 */
async function joining(quickest?: string): Promise<{ group: TestGroup; leader: NodeStatus; staged: Staged }> {
  const group = new TestGroup();
  const slow = { ...calm, electionMinMs: 20_000, electionMaxMs: 30_000 };
  for (const id of group.ids) if (quickest !== undefined && id !== quickest) group.time(id, slow);
  for (const id of [...group.ids, joiner]) faults.configure(group.object(id), { RAFT_LOG: smallPages });
  group.time(joiner, calm);
  faults.pagesLeft.set(group.object(joiner), 0);
  const leader = await group.leader();
  for (let first = 0; first < keys; first += 10) {
    const writes = Array.from({ length: 10 }, (_, key) => group.put(leader.id, `key-${first + key}`, "value"));
    expect((await Promise.all(writes)).every((outcome) => "done" in outcome)).toBe(true);
  }
  await eventually("a short log", async () => ((await group.status(leader.id)).log.firstIndex > 1 ? true : null));
  const added = await new ApiClient(group).call("POST", "cluster/members", { id: joiner, role: "learner" });
  expect(added.status).toBe(200);
  return { group, leader, staged: await pages(group, 5) };
}

/** Lets pages reach a node two at a time, until it has so many. Further ones wait. */
async function pages(group: TestGroup, count: number, id = joiner): Promise<Staged> {
  return await eventually(`${count} pages`, async () => {
    const staged = await stagedAt(group, id);
    if (staged !== null && staged.sequence >= count) return staged;
    faults.pagesLeft.set(group.object(id), 2);
    return null;
  });
}

async function stagedAt(group: TestGroup, id = joiner): Promise<Staged | null> {
  return await runInDurableObject(group.stub(id), (_, { storage }) => {
    const [row] = storage.sql.exec<Record<string, string | number>>("SELECT * FROM raft_staging").toArray();
    return row === undefined ? null : { id: String(row["cut_id"]), sequence: Number(row["sequence"]) };
  });
}

/** Waits until the new node has everything, and compares it with an older one. */
async function expectWhole(group: TestGroup, ids = group.ids): Promise<void> {
  faults.pagesLeft.clear();
  const leader = await group.leader(ids);
  const written = await group.put(leader.id, "after", "value");
  expect(written).toHaveProperty("done");
  const { commitIndex } = (await group.status(leader.id)).log;
  await eventually("all entries at the new node", async () => {
    const { log: entries } = await group.status(joiner);
    return entries.appliedIndex >= commitIndex ? true : null;
  });
  for (const id of [joiner, leader.id]) {
    for (const key of ["key-0", `key-${keys - 1}`]) {
      expect(await group.get(id, key, "stale"), `${key} at ${id}`).toMatchObject({ done: "value" });
    }
  }
  const [mine, others] = await Promise.all([joiner, leader.id].map((id) => contentOf(group, id)));
  expect(mine).toEqual(others);
}

describe("a joining learner", () => {
  test("installs the snapshot, and then receives the entries after it", async () => {
    const { group } = await joining();
    await expectWhole(group);
    expect(await group.metric(joiner, "durable_raft_snapshots_installed_total")).toBe(1);
    expect((await group.status(joiner)).standing).toBe("member");
  });

  test("continues with the next page after it crashed during the transfer", async () => {
    const { group, staged } = await joining();
    await group.abort(joiner);
    const before = await stagedAt(group);
    expect(before).toMatchObject({ id: staged.id });
    expect(before!.sequence).toBeGreaterThanOrEqual(staged.sequence);
    expect(await pages(group, before!.sequence + 5)).toMatchObject({ id: staged.id });
    await expectWhole(group);
  });

  test("continues with the next page after its leader crashed during the transfer and leads again", async () => {
    const { group, leader, staged } = await joining("n1");
    expect(leader.id).toBe("n1");
    // The others restart too, so that they forget the former leader, and start elections later.
    for (const id of group.ids) await group.abort(id);
    const before = await stagedAt(group);
    expect(before).toMatchObject({ id: staged.id });
    expect(await group.leader()).toMatchObject({ id: "n1" });
    expect(await pages(group, before!.sequence + 5), "pages of the same snapshot").toMatchObject({ id: staged.id });
    await expectWhole(group);
  });

  test("installs a snapshot of the next leader if its leader crashes during the transfer and stays away", async () => {
    const { group, leader } = await joining();
    const others = group.followers(leader);
    for (const id of [...others, joiner]) faults.cut(group.object(leader.id), group.object(id));
    await group.abort(leader.id);
    await expectWhole(group, others);
    faults.heal();
    await expectWhole(group);
    expect((await group.status(joiner)).standing).toBe("member");
  });
});
