/** Watches of the past: they flow at the pace of their readers. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { CommandBody } from "../../../../src/store/model/model.ts";
import type { SqlCursor, SqlRow } from "../../../../src/support/sql/sql.ts";
import { defaultWatchLimits } from "../../../../src/store/machine/watch/watch-limits.ts";
import { TestStore } from "../harness.ts";
import { put, remove, txn, watchOf } from "../requests.ts";
import { StoreOver } from "../store-over.ts";
import { Reader } from "../watch/watching.ts";
import { NodeSql } from "../../../harness/node-sql.ts";

/** A reader whose connection says when it has room. */
class PacedReader extends Reader {
  private proceed: (() => void) | null = null;
  private readonly roomBytes: number;

  constructor(roomBytes: number) {
    super(false);
    this.roomBytes = roomBytes;
  }

  onRoom(proceed: () => void): void {
    this.proceed = proceed;
  }

  /** Takes some bytes, and continues the watch if that has made room. Returns whether it did. */
  step(bytes: number): boolean {
    this.take(bytes);
    const { proceed } = this;
    if (proceed === null || this.pendingBytes > this.roomBytes) return false;
    this.proceed = null;
    proceed();
    return true;
  }
}

const small = {
  ...defaultWatchLimits,
  maxPendingBytes: 400,
  messageBytes: 150,
  maxWholeBytes: 600,
  windowRows: 8,
  watchRows: 16,
  watchBytes: 300,
};

describe("a watch that is behind", () => {
  test("sends all of its history without a further write or tick", () => {
    const store = new TestStore({ watch: small });
    for (let value = 0; value < 200; value += 1) store.run(txn([put(`k${value % 7}`, String(value))]));
    const reader = new PacedReader(200).begin(store.machine, watchOf("k", "l", { startRevision: 2 }));
    while (reader.step(100) || reader.pendingBytes > 0);
    expect(reader.events).toHaveLength(200);
    expect(reader.mostPendingBytes).toBeLessThan(1000);
    store.run(txn([put("k", "live")]));
    expect(reader.lines.at(-1)).toBe("put k=live@202");
  });

  test("gets a short history when it opens, and a long one in its turn", () => {
    const store = new TestStore();
    for (let value = 0; value < 200; value += 1) store.run(txn([put("k", String(value))]));
    const from = (startRevision: number) =>
      new PacedReader(200).begin(store.machine, watchOf("k", "l", { startRevision }));
    const [near, far] = [from(192), from(2)];
    for (const reader of [near, far]) reader.take(1_000_000);
    expect([near.events.length, far.events.length]).toEqual([10, 0]);
    while (far.step(1_000_000));
    expect(far.events).toHaveLength(200);
  });

  test("reads little more than it sends", () => {
    const sql = new NodeSql();
    let rows = 0;
    const exec = (...call: Parameters<NodeSql["exec"]>): SqlCursor<SqlRow> => {
      const cursor = sql.exec(...call);
      rows += cursor.toArray().length;
      return cursor;
    };
    const store = new StoreOver(
      { sql: { exec } as unknown as NodeSql, transaction: (body) => sql.transaction(body) },
      {},
    );
    const value = "v".repeat(10_000);
    for (let at = 0; at < 500; at += 100) {
      store.run(txn(Array.from({ length: 100 }, (_, key) => put(`k${at + key}`, value))));
    }
    rows = 0;
    const reader = new PacedReader(0).begin(store.machine, watchOf("k", "l", { startRevision: 2, fragment: true }));
    while (reader.step(Number.POSITIVE_INFINITY));
    expect(reader.events).toHaveLength(500);
    // A row for the state and one for the value of each event, and a few to find positions.
    expect(rows).toBeLessThan(500 * 3);
  });

  test("sends each event once and in order, whatever the pace of its reader and of the writes", async () => {
    const step = fc.oneof(
      { weight: 3, arbitrary: fc.record({ take: fc.nat({ max: 400 }) }) },
      { weight: 2, arbitrary: fc.record({ puts: fc.integer({ min: 1, max: 12 }) }) },
      { weight: 1, arbitrary: fc.constantFrom("delete", "restart", "tick") },
    );
    const options = fc.record({
      startRevision: fc.nat({ max: 30 }),
      fragment: fc.boolean(),
      withPrevious: fc.boolean(),
    });
    await fc.assert(
      fc.property(
        fc.array(step, { minLength: 5, maxLength: 40 }),
        options,
        fc.nat({ max: 300 }),
        (steps, more, room) => {
          const store = new TestStore({ watch: small });
          const all = new Reader().begin(store.machine, watchOf("", "\0", { withPrevious: more.withPrevious }));
          for (let value = 0; value < 20; value += 1) store.run(txn([put(`k${value % 5}`, String(value))]));
          const reader = new PacedReader(room).begin(store.machine, watchOf("", "\0", more));
          const first = more.startRevision === 0 ? 22 : more.startRevision;
          for (const [at, done] of steps.entries()) {
            if (done === "tick") reader.tick(at);
            else if (done === "delete") store.run(txn([remove("", "\0")]));
            else if (done === "restart") {
              store.restart();
              for (const each of [all, reader]) each.goOn(store.machine);
            } else if ("take" in done) reader.step(done.take);
            else store.run(txn(Array.from({ length: done.puts }, (_, key) => put(`k${key}`, `${at}`))));
          }
          while (reader.step(1000) || reader.pendingBytes > 0);
          for (let look = 1000; look < 1100; look += 1) all.tick(look);
          expect(reader.events).toEqual(all.events.filter(({ item }) => item.modRevision >= first));
        },
      ),
      { numRuns: 60, seed: 93 },
    );
  });

  test("is told that it is slow if the node has no time for it", () => {
    const store = new TestStore({ watch: small });
    for (let value = 0; value < 200; value += 1) store.run(txn([put("k", String(value))]));
    const reader = new PacedReader(200).begin(store.machine, watchOf("k", null, { startRevision: 2 }));
    reader.take();
    reader.tick(1000);
    reader.tick(10_999);
    expect(reader.ended).toBe(false);
    reader.tick(11_000);
    expect(reader).toMatchObject({ ended: true, last: { type: "canceled", reason: "slow" } });
  });
});

test("many streams get a large message in turns, which may take longer than `maxIdleMs`, and a short one at once", () => {
  const store = new TestStore({ watch: { ...defaultWatchLimits, turnBytes: 50_000, watchBytes: 10_000 } });
  const readers = Array.from({ length: 10 }, () => new PacedReader(0).begin(store.machine, watchOf("k", null)));
  const other = new Reader().begin(store.machine, watchOf("short", null));
  for (const reader of readers) reader.take();
  store.run(txn([put("k", "x".repeat(20_000)), put("short", "x")]));
  expect([readers.flatMap(({ events }) => events).length, other.events.length]).toEqual([3, 1]);
  for (const nowMs of [1000, 30_000]) for (const reader of readers) reader.tick(nowMs);
  while (readers.some((reader) => reader.step(Number.POSITIVE_INFINITY)));
  expect(readers.map(({ events, ended }) => [events.length, ended])).toEqual(readers.map(() => [1, false]));
});

test.each([{ liveEvents: 100 }, { liveBytes: 2000 }])(
  "overlapping ranges get their events in turns beyond %j",
  (limit) => {
    const store = new TestStore({ watch: { ...defaultWatchLimits, ...limit } });
    const readers = Array.from({ length: 20 }, (_, at) =>
      new PacedReader(0).begin(store.machine, watchOf("k", `l${at}`)),
    );
    for (const reader of readers) reader.take();
    store.run(txn(Array.from({ length: 50 }, (_, at) => put(`k${at}`, "x"))));
    expect(readers.flatMap(({ events }) => events).length).toBeLessThanOrEqual(100);
    while (readers.some((reader) => reader.step(Number.POSITIVE_INFINITY)));
    expect(readers.map(({ events, ended }) => [events.length, ended])).toEqual(readers.map(() => [50, false]));
  },
);

describe("a revision with very many events", () => {
  const keys = 5000;

  /** Continues the watch until it is live. Returns the number of events of each turn. */
  function turnsOf(reader: PacedReader): number[] {
    const turns: number[] = [];
    for (let seen = 0; reader.step(Number.POSITIVE_INFINITY); seen = reader.events.length) {
      turns.push(reader.events.length - seen);
    }
    return turns;
  }

  function filled(lease = "0", watch = defaultWatchLimits): TestStore {
    const store = new TestStore({ watch });
    if (lease !== "0") store.run({ kind: "leaseGrant", id: lease, ttlMs: 60_000 });
    for (let at = 0; at < keys; at += 100) {
      const name = (key: number): string => `k${String(at + key).padStart(5, "0")}`;
      store.run(txn(Array.from({ length: 100 }, (_, key) => put(name(key), "1", { lease }))));
    }
    return store;
  }

  const inOrder = Array.from({ length: keys }, (_, key) => `delete k${String(key).padStart(5, "0")}`);
  const deletesOf = (reader: PacedReader): string[] =>
    reader.lines.filter((line) => line.startsWith("delete")).map((line) => line.replace(/@.*/, ""));

  test.each([false, true])("is sent in turns of a bounded number of events (fragment: %s)", (fragment) => {
    const store = filled();
    const reader = new PacedReader(0).begin(store.machine, watchOf("k", "l", { fragment }));
    store.run(txn([remove("k", "l")]));
    store.run(txn([put("k", "later")]));
    expect(Math.max(...turnsOf(reader))).toBeLessThanOrEqual(1000);
    expect(deletesOf(reader)).toEqual(inOrder);
    expect(reader.lines.at(-1)).toMatch(/^put k=later/);
  });

  test("comes in turns too from a lease, and from the history", () => {
    const store = filled("7");
    const live = new PacedReader(0).begin(store.machine, watchOf("k", "l"));
    store.run({ kind: "leaseRevoke", id: "7" });
    const past = new PacedReader(0).begin(store.machine, watchOf("k", "l", { startRevision: 2 }));
    for (const reader of [live, past]) {
      expect(Math.max(...turnsOf(reader))).toBeLessThanOrEqual(2000);
      expect(deletesOf(reader)).toEqual(inOrder);
    }
  });

  test("takes no turn for each of many watches of other keys", () => {
    const store = filled();
    const changed = new PacedReader(0).begin(store.machine, watchOf("k", "l"));
    const others = Array.from({ length: 100 }, (_, at) =>
      new PacedReader(0).begin(store.machine, watchOf(`other/${at}/`, `other/${at}0`)),
    );
    const all = [changed, ...others];
    for (const reader of all) reader.take();
    store.run(txn([remove("k", "l")]));
    let turns = 0;
    while (all.some((reader) => reader.step(Number.POSITIVE_INFINITY))) turns += 1;
    expect(deletesOf(changed)).toEqual(inOrder);
    expect(turns).toBeLessThan(10);
    store.run(txn(others.map((_, at) => put(`other/${at}/`, "1"))));
    expect(others.map(({ events }) => events.length)).toEqual(others.map(() => 1));
  });

  test("holds no turn for a watch that wants none of them", () => {
    const store = filled("0", { ...defaultWatchLimits, watchRows: 2000 });
    const reader = new PacedReader(0).begin(store.machine, watchOf("k", "l", { noDelete: true }));
    store.run(txn([remove("k", "l")]));
    store.run(txn([put("k", "later")]));
    expect(turnsOf(reader).length).toBeGreaterThan(1);
    expect(reader.lines.slice(1)).toEqual([expect.stringMatching(/^put k=later/)]);
  });
});

test("the last text of a watch has its reason as the type", () => {
  const store = new TestStore();
  for (const value of ["1", "2", "3"]) store.run(txn([put("k", value)]));
  store.run({ kind: "compact", revision: 4 });
  const reader = new Reader().begin(store.machine, watchOf("k", null, { startRevision: 2, format: "json" }));
  const facts = { revision: 4, compact_revision: 4, resume_revision: 4 };
  expect(reader.messages.map((message) => JSON.parse(message as string) as unknown)).toEqual([
    { type: "compacted", ...facts },
  ]);
});

describe("a watch from a revision that its node has not reached", () => {
  /** Applies changes and a compaction in one turn, as a follower does that catches up. */
  function linesAfter(startRevision: number, compactRevision: number): string[] {
    const store = new TestStore();
    const reader = new Reader().begin(store.machine, watchOf("k", null, { startRevision }));
    const changes = [put("other", "2"), put("k", "3"), remove("k"), put("k", "5")].map((change) => txn([change]));
    const bodies = [...changes, { kind: "compact", revision: compactRevision } as const];
    store.apply(bodies.map((body) => ({ command: { body, idempotency: null }, timeMs: store.nowMs })));
    expect(reader.ended).toBe(reader.last.type === "canceled");
    return reader.lines.slice(1);
  }

  test.each([3, 4])("ends if its revision %i is compacted before it is published", (startRevision) => {
    expect(linesAfter(startRevision, 5)).toEqual(["canceled 5"]);
  });

  test("receives all changes from the compacted revision on", () => {
    expect(linesAfter(4, 4)).toEqual(["delete k@4", "put k=5@5"]);
  });
});

describe("a revision without changes, to which a full store compacts", () => {
  const reclaim = { kind: "reclaim" } as const;
  const write = (value: string): CommandBody => txn([put("k", value)]);

  test.each([1, 2, 5])("does not disturb a live watch, with %i commands in a turn", (count) => {
    const store = new TestStore({ watch: { ...defaultWatchLimits, windowRows: 2 } });
    const reader = new Reader().begin(store.machine, watchOf("k", null, { progressMs: 1000 }));
    const bodies = [write("2"), reclaim, write("4"), txn([remove("k")]), reclaim];
    for (let at = 0; at < bodies.length; at += count) {
      store.apply(
        bodies.slice(at, at + count).map((body) => ({ command: { body, idempotency: null }, timeMs: store.nowMs })),
      );
    }
    for (const nowMs of [0, 1000]) reader.tick(nowMs);
    store.restart();
    reader.goOn(store.machine);
    store.run(write("7"));
    expect(reader.lines.slice(1)).toEqual(["put k=2@2", "put k=4@4", "delete k@5", "progress 6", "put k=7@7"]);
  });

  test("is a start for a watch, before and after it, and an earlier revision is not", () => {
    const store = new TestStore();
    const from = (startRevision: number): Reader =>
      new Reader().begin(store.machine, watchOf("k", null, { startRevision }));
    const waiting = from(3);
    for (const body of [write("2"), reclaim]) store.run(body);
    const atOnce = from(3);
    store.run(write("4"));
    const lines = [waiting, atOnce, from(3), from(2)].map((reader) => reader.lines.at(-1));
    expect(lines).toEqual(["put k=4@4", "put k=4@4", "put k=4@4", "canceled 4"]);
  });

  test("ends a watch that is behind, unless it is only behind later changes", () => {
    const store = new TestStore({ watch: small });
    const [early, late] = [0, 1].map(() => new PacedReader(0).begin(store.machine, watchOf("k", null))) as [
      PacedReader,
      PacedReader,
    ];
    early.pendingBytes = 1000;
    for (const body of [write("2"), reclaim]) store.run(body);
    late.pendingBytes = 1000;
    store.run(write("4"));
    for (const reader of [early, late]) reader.step(Number.POSITIVE_INFINITY);
    expect([early.lines.slice(1), late.lines.slice(1)]).toEqual([["canceled 4"], ["put k=2@2", "put k=4@4"]]);
  });
});
