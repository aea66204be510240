/** Tests that new rows of the history overwrite dead ones, and that only the bill shows it. */

import { describe, expect, test } from "vitest";
import type { StoreOptions } from "../../../../src/store/machine/machine.ts";
import { decodeCommand } from "../../../../src/store/model/command-codec.ts";
import type { Command } from "../../../../src/store/model/model.ts";
import { leanRules, writtenRules } from "../../../../src/store/model/rules.ts";
import { TableCut } from "../../../../src/support/sql/table-cut.ts";
import { readShape } from "../../../../src/support/sql/table-shape.ts";
import { dayMs } from "../../../../src/support/time/time.ts";
import { Random } from "../../../simulation/core/random.ts";
import { seeds } from "../../../harness/extent.ts";
import { countRows } from "../../../harness/row-meter.ts";
import { tablesWith } from "../../../harness/stored-text.ts";
import { TestStore, tinyIndex } from "../harness.ts";
import { RandomLog } from "../random-log.ts";
import { put, range, remove, txn } from "../requests.ts";

/** A store whose leader writes these rules. */
function storeOf(rules: number, options: StoreOptions): TestStore {
  const store = Object.assign(new TestStore(options), { rules });
  Object.assign(store.machine, { rules });
  return store;
}

/** Runs the timer commands that are due up to a time, and returns them. */
function runTimers(store: TestStore, untilMs = store.nowMs): Command[] {
  const commands: Command[] = [];
  for (let due = store.machine.nextTimerMs(); due !== null && due <= untilMs; due = store.machine.nextTimerMs()) {
    const command = decodeCommand(store.machine.timerCommand())!;
    store.run(command.body, Math.max(0, due - store.nowMs));
    expect(commands.push(command)).toBeLessThan(500);
  }
  return commands;
}

function write(store: TestStore, count: number, name = "v"): void {
  for (let at = 0; at < count; at += 1) {
    store.run(txn([put("k", `${name} ${at}.`)]), 1);
    runTimers(store);
  }
}

const holds = (store: TestStore, text: string): boolean => tablesWith(store.sql, text).length > 0;
const retention = { kind: "revisions", revisions: 200, ageMs: 3 * dayMs } as const;

test.each(seeds({ share: 4, all: 60 }))(
  "results, past reads and sizes are those of a store that deletes, and nodes store the same (seed %i)",
  (seed) => {
    const random = new Random(seed, "dead rows");
    const log = new RandomLog(random, { keyBytes: [0], valueBytes: [1, 30, 30, 30, 30, 9000], clientsOnly: true });
    const index = { ...tinyIndex, deletedRows: random.pick([2, 100]) };
    const merges = { maxRecentKeys: 500, mergedKeys: 100, maxRecentRows: 1000 };
    const [one, deleting] = [storeOf(leanRules, { index }), storeOf(writtenRules, { index })];
    const other = storeOf(leanRules, { index: { ...index, ...merges } });
    const batch: { command: Command; timeMs: number }[] = [];
    const apply = (command: Command) => {
      const timed = { command, timeMs: one.nowMs + random.below(300) };
      const [result] = one.apply([timed]);
      expect(result).toEqual(deleting.apply([timed])[0]);
      batch.push(timed);
      if (random.chance(0.2)) other.apply(batch.splice(0));
      if (random.chance(0.1)) random.pick([one, other]).restart();
      return result!;
    };
    const status = (store: TestStore) => store.query({ kind: "status" }) as { revision: number };
    const { byStatement } = countRows(one.sql, () => {
      for (let step = 1; step <= 300; step += 1) {
        const command = log.next();
        if (command.body.kind !== "compact") log.answered(apply(command));
        // Many drawn commands write nothing.
        apply({ body: txn([put(`k${step % 3}`, "v")]), idempotency: null });
        if (step % 20 === 0) apply({ body: { kind: "timer" }, idempotency: null });
        const { revision } = status(one);
        const compact = { kind: "compact", revision: Math.max(0, revision - 60) } as const;
        if (step % 4 === 0) apply({ body: compact, idempotency: null });
        if (step % 5 > 0) continue;
        const past = range("", "\0", { revision: Math.max(1, revision - random.below(70)) });
        expect(one.query(past)).toEqual(deleting.query(past));
      }
    });
    const hasOverwritten = [...byStatement.keys()].some((text) => text.startsWith("UPDATE kv_revisions SET position"));
    // With steps of two rows, deletions can stay pending all the time, and no compaction is then left to writes.
    expect(hasOverwritten || one.rows("kv_deletions") > 0).toBe(true);
    other.apply(batch.splice(0));
    expect(other.state()).toEqual(one.state());
    expect(other.machine.digest("", 1e6)).toEqual(one.machine.digest("", 1e6));
    for (const store of [one, deleting]) {
      for (let step = 0; step < 100; step += 1) store.run({ kind: "timer" });
    }
    expect(status(one)).toEqual(status(deleting));
    // Where a run of an author begins depends on the order in which the runs before it became empty.
    const author = "SELECT author FROM kv_authors AS a WHERE a.position <= r.position ORDER BY a.position DESC LIMIT 1";
    const rows = (store: TestStore) =>
      store.sql.exec(`SELECT position, ifnull((${author}), '') FROM kv_revisions AS r`).toArray();
    expect(rows(one)).toEqual(rows(deleting));
    expect(one.rows("kv_authors")).toBeLessThanOrEqual(deleting.rows("kv_authors"));
  },
);

test.each([
  ["puts", (at: number) => put(`k${at % 20}`, "v")],
  ["puts and deletes", (at: number) => (at % 2 === 0 ? put(`k${at}`, "v") : remove(`k${at - 1}`))],
])("a full history takes about one written row for each revision of %s", (_, operation) => {
  const store = storeOf(leanRules, { retention });
  const run = (first: number): void => {
    for (let at = first; at < first + 600; at += 1) {
      store.run(txn([operation(at)]));
      runTimers(store);
    }
  };
  run(0);
  const counted = [...countRows(store.sql, () => run(600)).byStatement];
  const rows = counted.filter(([text]) => /(INTO|UPDATE|DELETE FROM) kv_revisions/.test(text));
  expect(rows.reduce((sum, [, { written }]) => sum + written, 0)).toBeLessThan(1.05 * 600);
  expect(store.rows("kv_revisions")).toBeLessThan(1.4 * retention.revisions);
});

describe("a compacted value that no write overwrites", () => {
  /** The last write has made the retention compact the first values. */
  function compacted(options: StoreOptions = { retention }): TestStore {
    const store = storeOf(leanRules, options);
    write(store, 5, "old");
    write(store, 217);
    expect(store.query(range("k", null, { revision: 6 })).status).toBe("refused");
    expect(holds(store, "old 4.")).toBe(true);
    return store;
  }

  test.each([
    ["the history's age", retention, retention.ageMs],
    ["30 days, in a history without an age", { kind: "revisions", revisions: 200 }, 30 * dayMs],
  ] as const)("is deleted after %s", (_, limits, ageMs) => {
    const store = compacted({ retention: limits, keepMs: dayMs });
    runTimers(store, store.nowMs + ageMs - 1000);
    expect(holds(store, "old 4.")).toBe(true);
    runTimers(store, store.nowMs + ageMs - 200);
    expect(holds(store, "old 4.")).toBe(false);
  });

  test("is deleted at once after a compaction on request", () => {
    const store = compacted();
    store.run({ kind: "compact", revision: 30 });
    runTimers(store);
    expect(holds(store, "old 4.")).toBe(false);
  });

  test("is the first to go when space is short, by a command that ends no lease early", () => {
    const store = compacted({ retention, graceMs: 1000 });
    const { body } = decodeCommand(store.machine.spaceCommand()!)!;
    expect(body).toEqual({ kind: "timer", graceMs: 1000 });
    store.run(body);
    expect(holds(store, "old 4.")).toBe(false);
  });
});

test("a large dead row waits for a timer, so a small write stays small", () => {
  const store = storeOf(leanRules, { retention });
  store.run(txn([put("k", "large".repeat(10_000))]));
  write(store, 225);
  expect(holds(store, "largelarge")).toBe(true);
  write(store, 60);
  expect(holds(store, "largelarge")).toBe(false);
});

test("a snapshot that is being sent has the rows that writes have overwritten since", () => {
  const store = storeOf(leanRules, { retention });
  write(store, 222);
  const positions = () => store.sql.exec<{ position: number }>("SELECT position FROM kv_revisions").toArray();
  const before = positions();
  const cut = new TableCut(store.sql, readShape(store.sql, "kv_revisions"));
  cut.open();
  write(store, 10);
  expect(positions()).toHaveLength(before.length);
  expect(cut.read(1e6).rows.map(([position]) => ({ position: Number(position) }))).toEqual(before);
});
