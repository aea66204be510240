/** Compaction on request and automatic compaction. */

import { describe, expect, test } from "vitest";
import { decodeCommand } from "../../../../src/store/model/command-codec.ts";
import type { CommandResult } from "../../../../src/store/model/model.ts";
import { TestStore, tinyIndex } from "../harness.ts";
import { put, range, remove, txn } from "../requests.ts";

function reasonOf(result: CommandResult | ReturnType<TestStore["query"]>): string {
  return result.status === "refused" ? result.refusal.reason : result.status;
}

/** Runs timer commands until none is due. Returns their number. */
function settle(store: TestStore): number {
  let times = 0;
  for (let due = store.machine.nextTimerMs(); due !== null; due = store.machine.nextTimerMs()) {
    store.run(decodeCommand(store.machine.timerCommand())!.body, Math.max(0, due - store.nowMs));
    times += 1;
  }
  return times;
}

describe("a compaction", () => {
  test("returns etcd's errors", () => {
    const store = new TestStore({ index: tinyIndex });
    for (const value of "1234") store.run(txn([put("a", value)]));
    const compact = (revision: number): boolean => store.run({ kind: "compact", revision }).status === "compacted";
    const read = (revision: number): string => reasonOf(store.query(range("a", null, { revision })));
    expect([0, 6, 3, 3, 2, 4].map(compact)).toEqual([true, false, true, false, false, true]);
    expect(reasonOf(store.run({ kind: "compact", revision: 6 }))).toBe("future_revision");
    expect([read(3), read(4), read(5), read(6), read(0)]).toEqual([
      "compacted",
      "range",
      "range",
      "future_revision",
      "range",
    ]);
    expect(store.run({ kind: "compact", revision: 4 })).toEqual({
      status: "refused",
      revision: 5,
      refusal: { reason: "compacted", compactRevision: 4 },
    });
    expect(reasonOf(store.run(txn([put("b", ""), range("a", null, { revision: 3 })])))).toBe("compacted");
    expect(store.query({ kind: "status" })).toMatchObject({ compactRevision: 4, keys: 1, revision: 5 });
  });

  test("deletes replaced and deleted rows, and keeps everything that can still be read", () => {
    const store = new TestStore({ index: tinyIndex });
    for (const key of ["a", "b", "c", "a", "a"]) store.run(txn([put(key, `${key}!`)]));
    store.run(txn([remove("b")]));
    store.run(txn([remove("c"), put("a", "last")]));
    const before = store.query(range("", "\0", { revision: 8 }));
    const { sizeBytes } = store.query({ kind: "status" }) as { sizeBytes: number };
    store.run({ kind: "compact", revision: 8 });
    settle(store);
    // Deletes two rows of `a`, and `b` with its deletion. The deletion of `c` and the row that it replaced belong to the
    // compacted revision itself.
    expect(store.rows("kv_revisions")).toBe(8 - 4);
    expect(store.query(range("", "\0", { revision: 8 }))).toEqual(before);
    store.run(txn([put("d", "")]));
    store.run({ kind: "compact", revision: 9 });
    settle(store);
    // The index has `a`. The node has `d` in memory.
    expect([store.rows("kv_revisions"), store.rows("kv_keys")]).toEqual([2, 1]);
    const left = store.query({ kind: "status" }) as { sizeBytes: number };
    expect(left.sizeBytes).toBeLessThan(sizeBytes);
    expect(left.sizeBytes).toBeGreaterThan(0);
  });

  test("deletes step by step, driven by the timer", () => {
    const store = new TestStore();
    for (let write = 0; write < 5000; write += 1) store.run(txn([put(`k${write % 7}`, `${write}`)]));
    store.run({ kind: "compact", revision: 5000 });
    expect(store.rows("kv_revisions")).toBeGreaterThan(3000);
    expect(store.machine.nextTimerMs()).toBe(store.nowMs);
    store.restart();
    expect(settle(store)).toBeGreaterThan(3);
    expect(store.rows("kv_revisions")).toBeLessThan(20);
    expect(store.query(range("k1"))).toMatchObject({ range: { items: [{ version: 715 }] } });
  });

  test("merges only the keys that have not changed since, so that others need not wait for the rest", () => {
    const store = new TestStore();
    for (let key = 0; key < 2000; key += 1) store.run(txn([put(`k${key}`, "")]));
    store.run({ kind: "compact", revision: 501 });
    expect(store.rows("kv_keys")).toBe(256);
    settle(store);
    expect(store.rows("kv_keys")).toBe(499);
    for (let key = 0; key < 499; key += 1) store.run(txn([key % 2 === 0 ? remove(`k${key}`) : put(`k${key}`, "new")]));
    store.run({ kind: "compact", revision: 2100 });
    settle(store);
    const answers = (): unknown[] => [
      store.query(range("k", "l", { countOnly: true })),
      store.query(range("k1", "k10")),
    ];
    const before = answers();
    expect(before).toMatchObject([{ range: { count: 1750 } }, { range: { items: [{ version: 2 }] } }]);
    store.restart();
    expect(answers()).toEqual(before);
  });

  test("leaves nothing to merge to a node of the first release, which may continue it", () => {
    const store = new TestStore();
    store.rules = 0;
    for (let key = 0; key < 2000; key += 1) store.run(txn([put(`k${key}`, "")]));
    store.run({ kind: "compact", revision: 1501 });
    expect(store.rows("kv_keys")).toBe(1499);
  });

  test("does not bring back a deleted key, even after a restart", () => {
    const store = new TestStore({ index: { ...tinyIndex, maxRecentKeys: 2, mergedKeys: 1 } });
    for (const key of ["a", "b", "c", "d"]) store.run(txn([put(key, "")]));
    for (const key of ["a", "b", "c", "d"]) store.run(txn([remove(key)]));
    store.run(txn([put("e", "")]));
    store.run({ kind: "compact", revision: 10 });
    settle(store);
    store.restart();
    expect(store.query(range("", "\0"))).toMatchObject({ range: { count: 1 } });
    expect(store.query(range("", "\0", { countOnly: true }))).toMatchObject({ range: { count: 1 } });
    store.run(txn([put("a", "again")]));
    expect(store.query(range("a"))).toMatchObject({ range: { items: [{ version: 1, createRevision: 11 }] } });
  });
});

describe("automatic compaction", () => {
  test("is off by default", () => {
    const store = new TestStore();
    for (let write = 0; write < 50; write += 1) store.run(txn([put("a", "")]), 3_600_000);
    expect(store.machine.nextTimerMs()).toBe(null);
  });

  test("keeps a number of revisions, and up to a tenth more", () => {
    const store = new TestStore({ retention: { kind: "revisions", revisions: 20 } });
    const kept: number[] = [];
    for (let write = 0; write < 200; write += 1) {
      store.run(txn([put("a", "")]));
      settle(store);
      const { revision, compactRevision } = store.query({ kind: "status" }) as {
        revision: number;
        compactRevision: number;
      };
      kept.push(revision - compactRevision);
    }
    expect(Math.max(...kept)).toBe(22);
    expect(Math.min(...kept.slice(30))).toBe(20);
    expect(store.rows("kv_revisions")).toBeLessThan(25);
  });

  test.each([
    [0, [1e15]],
    [100, [1e15]],
    [100, [500, 1e9, 1e15]],
  ])("keeps as many revisions after %i writes and skips to %j", (writes, skips) => {
    const store = new TestStore({ retention: { kind: "revisions", revisions: 20 } });
    const written: number[] = [];
    const readable: number[] = [];
    const write = (count: number): void => {
      for (let left = count; left > 0; left -= 1) {
        written.push(store.run(txn([put("a", "")])).revision);
        settle(store);
        const { compactRevision } = store.query({ kind: "status" }) as { compactRevision: number };
        if (written.length > 20) readable.push(written.filter((revision) => revision >= compactRevision).length);
      }
    };
    write(writes);
    for (const revision of skips) {
      store.run({ kind: "raise", revision });
      settle(store);
      write(3);
    }
    write(100);
    expect(Math.min(...readable)).toBe(21);
    expect(Math.max(...readable)).toBeLessThanOrEqual(25);
  });

  test("leaves time for leases and large deletions, however often it is due", () => {
    const store = new TestStore({ index: tinyIndex, retention: { kind: "revisions", revisions: 10 } });
    store.run({ kind: "leaseGrant", id: "7", ttlMs: 2000 });
    for (let key = 0; key < 50; key += 1) store.run(txn([put(`k${key}`, "")]));
    store.run(txn([put("held", "", { lease: "7" }), remove("k", "l")]));
    for (let timers = 0; timers < 60; timers += 1) {
      for (let write = 0; write < 20; write += 1) store.run(txn([put("a", "")]), 5);
      store.run(decodeCommand(store.machine.timerCommand())!.body);
    }
    expect(store.query(range("held"))).toMatchObject({ range: { count: 0 } });
    expect(store.rows("kv_deletions")).toBe(0);
    expect(store.rows("kv_revisions")).toBeLessThan(300);
  });

  test("keeps replaced values for a time, and up to a tenth longer", () => {
    const retention = { kind: "age", ageMs: 1000 } as const;
    const store = new TestStore({ retention });
    for (let write = 0; write < 100; write += 1) {
      const due = store.machine.nextTimerMs();
      if (due !== null && due <= store.nowMs) store.run(decodeCommand(store.machine.timerCommand())!.body);
      store.run(txn([put("a", "")]), 50);
      expect(reasonOf(store.query(range("a", null, { revision: Math.max(2, write + 2 - 19) })))).toBe("range");
    }
    const { compactRevision } = store.query({ kind: "status" }) as { compactRevision: number };
    expect(compactRevision).toBeGreaterThan(101 - 25);
    // Without new writes, the last compaction runs, and then nothing is due.
    expect(settle(store)).toBeLessThan(15);
    expect(store.query({ kind: "status" })).toMatchObject({ compactRevision: 101 });
  });
});
