/** Tests how drivers compare their states, rebuild one that differs, and skip entries. */

import { describe, expect, test } from "vitest";
import { digestTables } from "../../../src/support/sql/digest-tables.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import type { StateMachine } from "../../../src/node/state-machine.ts";
import { type Event, type Member, SnapshotGroup, words } from "../snapshot-group.ts";
import { encode, WordList } from "../word-list.ts";

/** Its parts have three rows, so that a pass takes several checks. */
function createMachine(sql: Sql): StateMachine {
  const machine = new WordList(sql);
  return Object.assign(machine, { digest: (from: string) => digestTables(sql, machine.tables, from, 3) });
}

const written = words("w", 12);

/** A group that n1 leads, whose states have not been compared yet. */
function groupOf(ids = ["n1", "n2", "n3"], learners: readonly string[] = []): SnapshotGroup {
  const group = new SnapshotGroup(ids, { keepEntries: 1000, maxEntries: 1000 }, { learners, createMachine });
  group.elect("n1");
  group.write("n1", ...written);
  for (const { running } of group.members.values()) running.current(group.nowMs);
  return group;
}

function damage({ sql }: Member, word = "wrong"): void {
  sql.exec("UPDATE words SET word = ? WHERE position = 8", word);
}

function statesOf(group: SnapshotGroup): string[] {
  return [...group.members.values()].map((member) => member.words());
}

function divergedOf(group: SnapshotGroup): string[] {
  return [...group.members.values()].filter(({ diverged }) => diverged > 0).map(({ id }) => id);
}

const loseSnapshots = (event: Event): "lost" | undefined => (event.type === "part" ? "lost" : undefined);

describe("equal states", () => {
  test("are compared in full at first, then once a second, at any entry of a batch", () => {
    const group = groupOf();
    const { compared } = group.node("n1");
    group.pass(900);
    expect(new Set(compared.map(({ check }) => check.from)).size).toBeGreaterThanOrEqual(4);
    const before = compared.length;
    for (const word of words("x", 500)) {
      group.write("n1", word);
      group.pass(10);
    }
    expect(compared.length - before).toBeGreaterThanOrEqual(4);
    expect(compared.length - before).toBeLessThanOrEqual(6);
    expect(compared.filter(({ agreed, different }) => agreed === null || different.length > 0)).toEqual([]);
    expect(divergedOf(group)).toEqual([]);
  });

  test("are not compared in full again after a restart", () => {
    const group = groupOf();
    group.pass(900);
    group.write("n1", "stores the progress");
    group.pass(100);
    for (const member of group.members.values()) member.start();
    group.elect("n2");
    group.pass(900);
    expect(group.node("n2").compared).toEqual([]);
  });
});

describe("a state that differs from the majority's", () => {
  test.each([
    ["a changed value", "UPDATE words SET word = 'wrong' WHERE position = 8"],
    ["a missing row", "DELETE FROM words WHERE position = 11"],
    ["a further row", "INSERT INTO words VALUES (99, 'more')"],
  ])("by %s is rebuilt without any write", (_, statement) => {
    const group = groupOf();
    group.node("n3").sql.exec(statement);
    group.pass(2000);
    expect(statesOf(group)).toEqual(Array(3).fill(written.join(" ")));
    expect(divergedOf(group)).toEqual(["n3"]);
    expect(group.node("n3").running.replica.divergence?.state).toBe("rebuilt");
  });

  test("is found after the first pass too", () => {
    const group = groupOf();
    group.pass(2000);
    damage(group.node("n2"));
    group.pass(7000);
    expect(group.node("n2").words()).toBe(written.join(" "));
  });

  test("makes a leader hand over, and is rebuilt by the next one", () => {
    const group = groupOf();
    damage(group.node("n1"));
    group.pass(2000);
    expect(group.node("n1").running.raft.role).toBe("follower");
    expect(statesOf(group)).toEqual(Array(3).fill(written.join(" ")));
    expect(divergedOf(group)).toEqual(["n1"]);
  });

  test("is rebuilt on two of five nodes, the leader among them", () => {
    const group = groupOf(["n1", "n2", "n3", "n4", "n5"]);
    damage(group.node("n1"));
    damage(group.node("n2"));
    group.pass(4000);
    expect(statesOf(group)).toEqual(Array(5).fill(written.join(" ")));
    expect(divergedOf(group)).toEqual(["n1", "n2"]);
  });

  test("is rebuilt on learners, however many they are", () => {
    const group = groupOf(["n1", "n2", "n3"], ["n2", "n3"]);
    damage(group.node("n2"));
    damage(group.node("n3"));
    group.pass(2000);
    expect(statesOf(group)).toEqual(Array(3).fill(written.join(" ")));
  });

  test("is found on a node that was away during the first pass", () => {
    const group = groupOf();
    damage(group.node("n3"));
    group.node("n3").crash();
    group.pass(3000);
    group.node("n3").start();
    group.pass(2500);
    expect(group.node("n3").words()).toBe(written.join(" "));
  });

  test("serves nothing, and neither votes nor campaigns, even after a restart", async () => {
    const group = groupOf();
    const node = group.node("n3");
    group.delivery = loseSnapshots;
    damage(node);
    group.pass(2000);
    node.start();
    const read = await node.running.reads.query(encode("q"), "stale", group.nowMs + 100, group.nowMs);
    expect(read).toMatchObject({ done: false, code: "not_leader" });
    expect(node.running.mayServe()).toMatchObject({ code: "not_leader" });
    group.node("n1").crash();
    group.pass(3000);
    expect([group.node("n2").running.raft.leader, node.running.raft.counters.preVotesStarted]).toEqual([null, 0]);
    group.delivery = () => undefined;
    group.node("n1").start();
    group.pass(3000);
    expect(node.words()).toBe(written.join(" "));
    group.elect("n3");
  });

  test("votes after a minute without a leader, which alone can rebuild it", () => {
    const group = groupOf();
    const node = group.node("n3");
    group.delivery = loseSnapshots;
    damage(node);
    group.pass(2000);
    group.node("n1").crash();
    group.delivery = () => undefined;
    group.pass(59_000);
    expect(group.node("n2").running.raft.leader).toBeNull();
    group.pass(5000);
    expect([group.node("n2").running.raft.leader, node.words()]).toEqual(["n2", written.join(" ")]);
  });

  test("keeps the entries that its node has acknowledged while the snapshot was under way", () => {
    const group = groupOf();
    const node = group.node("n3");
    group.delivery = (event) => (event.type === "part" && event.part.sequence > 0 ? "lost" : undefined);
    damage(node);
    group.pass(1000);
    const { term, vote } = node.running.raft;
    // Only the leader and the divergent node get these.
    group.node("n2").crash();
    group.write("n1", "late1", "late2");
    node.start();
    group.pass(100);
    // The snapshot is older than the entries, and they are not sent again.
    group.delivery = (event) => (event.type === "messages" && event.messages.some(isAppend) ? "lost" : undefined);
    group.pass(300);
    group.node("n1").crash();
    node.start();
    expect(node.running.replica.divergence?.state).toBe("rebuilt");
    expect(node.installed[0]).toBeLessThan(node.running.raft.log.lastIndex - 1);
    expect(node.running.raft).toMatchObject({ term, vote });
    group.delivery = () => undefined;
    group.node("n2").start();
    group.pass(2000);
    expect(statesOf(group).slice(1)).toEqual(Array(2).fill([...written, "late1", "late2"].join(" ")));
  });

  test("is rebuilt once under load, although messages arrive twice", () => {
    const group = groupOf();
    group.delivery = () => "twice";
    damage(group.node("n2"));
    for (const word of words("x", 100)) {
      group.write("n1", word);
      group.pass(10);
    }
    group.pass(2000);
    expect(statesOf(group)).toEqual(Array(3).fill([...written, ...words("x", 100)].join(" ")));
    expect(group.node("n2").diverged).toBe(1);
  });
});

describe("without a majority for any state, nothing is replaced", () => {
  test.each([
    ["two nodes", ["n1", "n2"], null],
    ["three different nodes", ["n1", "n2", "n3"], null],
    ["two nodes beside one that is down", ["n1", "n2", "n3"], "n3"],
  ])("of %s", (_, ids, down) => {
    const group = groupOf(ids);
    if (down !== null) group.node(down).crash();
    for (const id of ids.slice(1)) damage(group.node(id), id);
    const before = statesOf(group);
    group.pass(4000);
    expect(statesOf(group)).toEqual(before);
    expect(divergedOf(group)).toEqual([]);
    const nodes = ids.filter((id) => id !== down);
    expect(group.node("n1").running.replica.divergence).toMatchObject({ state: "disputed", nodes });
  });

  test("until a further node decides", () => {
    const group = groupOf();
    group.node("n3").crash();
    damage(group.node("n2"));
    group.pass(2000);
    group.node("n3").start();
    group.pass(3000);
    expect(statesOf(group)).toEqual(Array(3).fill(written.join(" ")));
    expect(group.node("n1").running.replica.divergence).toBeNull();
  });
});

describe("a skipped entry", () => {
  /** n1 has applied "bad" and the word after it. The others have only stored them. */
  function stored(ids = ["n1", "n2", "n3"]): {
    readonly group: SnapshotGroup;
    readonly entry: { index: number; term: number };
  } {
    const group = new SnapshotGroup(ids, { keepEntries: 1000, maxEntries: 1000 });
    group.elect("n1");
    group.write("n1", "before");
    group.pass(100);
    const { log, term } = group.node("n1").running.raft;
    const entry = { index: log.lastIndex + 1, term };
    group.write("n1", "bad", "after");
    for (const id of ids.slice(1)) group.node(id).start();
    return { group, entry };
  }

  test("is skipped by a node that was away, and its neighbours are applied", () => {
    const { group, entry } = stored();
    group.node("n1").crash();
    group.node("n2").running.skip({ ...entry, isDecided: true }, group.nowMs);
    group.node("n2").start();
    group.pass(2000);
    expect(statesOf(group).slice(1)).toEqual(["before after", "before after"]);
  });

  test("is skipped by a node that returns with it after the others have deleted it from their logs", () => {
    const staying = ["n2", "n3", "n4"];
    const { group, entry } = stored(["n1", ...staying, "n5"]);
    for (const id of ["n1", "n5"]) group.node(id).crash();
    for (const id of staying) group.node(id).running.skip({ ...entry, isDecided: true }, group.nowMs);
    group.pass(2000);
    for (const id of staying) group.node(id).running.snapshots.compactTo(entry.index);
    group.pass(100);
    group.node("n5").start();
    group.pass(2000);
    expect(statesOf(group).slice(1)).toEqual(Array(4).fill("before after"));
  });

  test("has a node rebuilt that has applied it, even without digests", () => {
    const { group, entry } = stored();
    expect(group.node("n1").running.replica.hasApplied(entry)).toBe(true);
    for (const id of ["n2", "n3"]) group.node(id).running.skip({ ...entry, isDecided: true }, group.nowMs);
    group.pass(2000);
    expect(statesOf(group)).toEqual(Array(3).fill("before after"));
    expect(divergedOf(group)).toEqual(["n1"]);
  });

  test("takes no node out of service before a majority is known to skip it", () => {
    const { group, entry } = stored();
    group.node("n2").running.skip({ ...entry, isDecided: false }, group.nowMs);
    group.pass(2000);
    expect(divergedOf(group)).toEqual([]);
  });
});

function isAppend({ type }: { readonly type: string }): boolean {
  return type === "appendEntries";
}

describe("prepared commands on states that may differ", () => {
  /** The digests of these nodes have another version, so they can't be compared. */
  const withOtherCode = new WeakSet<Sql>();

  /** n1 has just become the leader, and has a command to propose. */
  function upgraded(others: readonly string[], damaged: readonly string[], suspect = "n1"): SnapshotGroup {
    const suspects = new Set<Sql>();
    const hooks = (sql: Sql) => ({
      prepare: (commands: readonly Uint8Array[]) => commands.map((one) => [one]),
      mayDiffer: () => suspects.has(sql),
      digest: (from: string, work: number) => {
        const part = createMachine(sql).digest?.(from, work);
        return part && withOtherCode.has(sql) ? { ...part, version: "other" } : part;
      },
    });
    const options = { idleAfterMs: 1000, createMachine: (sql: Sql) => Object.assign(createMachine(sql), hooks(sql)) };
    const group = new SnapshotGroup(["n1", "n2", "n3"], { keepEntries: 1000, maxEntries: 1000 }, options);
    for (const id of others) withOtherCode.add(group.node(id).sql);
    group.elect("n1");
    group.write("n1", ...written);
    group.pass(20);
    for (const { running } of group.members.values()) running.current(group.nowMs);
    for (const id of damaged) damage(group.node(id));
    if (suspect !== "") suspects.add(group.node(suspect).sql);
    const { running } = group.node("n1");
    running.turn(group.nowMs, () => running.snapshots.compactTo(1));
    group.write("n1", "held");
    return group;
  }

  test.each([
    ["until the states are found equal", [], 100, 1000, "n1"],
    ["for one check if no state may differ", [], 10, 300, ""],
    ["without a suspicion only until a check finds no majority", ["n2", "n3"], 10, 600, ""],
    ["for five seconds if no peer can compare", ["n2", "n3"], 4500, 1000, "n1"],
  ])("wait %s", (_, others, heldMs, furtherMs, suspect) => {
    const group = upgraded(others, [], suspect);
    group.pass(heldMs);
    expect(group.node("n1").words()).toBe(written.join(" "));
    group.pass(furtherMs);
    expect(group.node("n1").words()).toBe(`${written.join(" ")} held`);
  });

  test.each(["n1", "n3"])("wait for the whole of a long comparison if %s may differ", (suspect) => {
    const group = upgraded([], [], suspect);
    const fill =
      "WITH n (i) AS (VALUES (1) UNION SELECT i + 1 FROM n LIMIT 450) INSERT INTO words SELECT -i, 'w' FROM n";
    for (const { sql } of group.members.values()) sql.exec(fill);
    group.pass(6500);
    expect(group.node("n1").words()).not.toContain("held");
    group.pass(30_000);
    expect(group.node("n1").words()).toContain("held");
  });

  test("go on waiting when a check ends without the peers", () => {
    const group = upgraded([], []);
    const fill =
      "WITH n (i) AS (VALUES (1) UNION SELECT i + 1 FROM n LIMIT 450) INSERT INTO words SELECT -i, 'w' FROM n";
    for (const { sql } of group.members.values()) sql.exec(fill);
    group.pass(6100);
    const { log } = group.node("n1").running.raft;
    const { lastIndex } = log;
    group.delivery = () => "lost";
    group.pass(1000);
    expect(group.node("n1").compared.at(-1)?.agreed).toBeNull();
    expect(log.lastIndex).toBe(lastIndex);
  });

  test("name the comparison when their time ends", async () => {
    const group = upgraded(["n3"], ["n2"]);
    const { proposals } = group.node("n1").running;
    const outcomes = proposals.submit([new TextEncoder().encode("late")], group.nowMs + 1000, group.nowMs);
    group.pass(1500);
    expect(await outcomes).toMatchObject([{ code: "held", ambiguous: false }]);
  });

  test("go on when the leader of a dispute has become the only member", () => {
    const group = upgraded(["n3"], ["n2"]);
    group.pass(6000);
    const { running } = group.node("n1");
    const changes = ["n2", "n3"].map((id) => ({ type: "remove", id }) as const);
    void running.proposals.change({ changes, transition: "auto" }, group.nowMs + 5000, group.nowMs);
    group.pass(3000);
    expect([running.replica.divergence, group.node("n1").words()]).toEqual([null, `${written.join(" ")} held`]);
  });

  test.each([
    ["n1", written],
    ["n2", [...written, "held"]],
  ])("wait during a dispute about %s, and then only a sound leader proposes them", (damaged, expected) => {
    const group = upgraded(["n3"], [damaged]);
    group.pass(15_000);
    expect(statesOf(group).join()).not.toContain("held");
    withOtherCode.delete(group.node("n3").sql);
    group.pass(4000);
    expect(statesOf(group)).toEqual(Array(3).fill(expected.join(" ")));
  });
});
