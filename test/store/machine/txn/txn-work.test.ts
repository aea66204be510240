/** Limits on what a transaction with writes reads, because it is applied in one turn. */

import { describe, expect, test, vi } from "vitest";
import { encodeCommand } from "../../../../src/store/model/command-codec.ts";
import type { CommandBody, Compare, Operation } from "../../../../src/store/model/model.ts";
import { Memtable } from "../../../../src/store/machine/mvcc/recent-keys.ts";
import { defaultOptions } from "../../../../src/raft/options.ts";
import { NodeSql } from "../../../harness/node-sql.ts";
import { TestStore } from "../harness.ts";
import { StoreOver } from "../store-over.ts";
import { bytes, put, range, remove, txn } from "../requests.ts";

const keys = 8000;
const all = { key: bytes("k"), rangeEnd: bytes("l") };
const sorted = range("k", "l", { limit: 10, sortTarget: "mod", sortOrder: "descend" });

function fullStore(): { store: StoreOver; statements: (work: () => unknown) => number } {
  const sql = new NodeSql();
  let count = 0;
  const counting = {
    exec: (...call: Parameters<NodeSql["exec"]>) => {
      count += 1;
      return sql.exec(...call);
    },
  } as unknown as NodeSql;
  const store = new StoreOver({ sql: counting, transaction: (body) => sql.transaction(body) }, {});
  for (let from = 0; from < keys; from += 100) {
    store.run(txn(Array.from({ length: 100 }, (_, at) => put(`k${from + at}`, "value"))));
  }
  const statements = (work: () => unknown): number => {
    const before = count;
    work();
    return count - before;
  };
  return { store, statements };
}

describe("a transaction with writes", () => {
  test("compares, filters and sorts many keys in few statements", () => {
    const { store, statements } = fullStore();
    const compares: Compare[] = [
      { ...all, target: "version", result: "greater", operand: 0 },
      { ...all, target: "value", result: "equal", operand: bytes("value") },
      { ...all, target: "lease", result: "equal", operand: "0" },
    ];
    const operations: Operation[] = [
      remove("k1", "k2"),
      put("other", ""),
      sorted,
      range("k", "l", { limit: 10, minCreateRevision: 40 }),
      range("k", "l", { limit: 10, sortTarget: "create", sortOrder: "ascend", revision: 50 }),
    ];
    let result: unknown;
    const used = statements(() => (result = store.run(txn(operations, compares))));
    expect(result).toMatchObject({ status: "txn", txn: { succeeded: true } });
    // The keys in memory are read in parts of 256, and their values one by one.
    expect(used).toBeLessThan(5000);
  });

  test("is refused if it would take too long", () => {
    const { store } = fullStore();
    const before = store.content();
    const operations = [put("other", ""), ...Array.from({ length: 127 }, () => sorted)];
    expect(store.run(txn(operations))).toMatchObject({ refusal: { reason: "too_many_operations" } });
    const compare: Compare = { ...all, target: "value", result: "equal", operand: bytes("value") };
    const compares = Array.from({ length: 32 }, () => compare);
    expect(store.run(txn([put("other", "")], compares))).toMatchObject({ refusal: { reason: "too_many_operations" } });
    expect(store.content()).toEqual(before);
  }, 20_000);

  test("may return fewer keys as of an old revision, or with a limit in another order", () => {
    const { store } = fullStore();
    const descending = range("k", "l", { limit: keys, sortOrder: "descend" });
    for (const read of [range("k", "l", { revision: 50 }), descending]) {
      expect(store.run(txn([put("other", ""), read, read]))).toMatchObject({ status: "txn" });
      const refusal = { reason: "too_many_operations" };
      expect(store.run(txn([put("other", ""), read, read, read]))).toMatchObject({ refusal });
    }
  }, 20_000);
});

test("a transaction counts the keys of a prefix without reading them again", () => {
  const { store } = fullStore();
  const isRead = vi.spyOn(Memtable.prototype, "range");
  const counted = range("k", "l", { countOnly: true });
  for (let more = 1; more <= 100; more += 1) {
    const result = { results: [{ kind: "put" }, { count: keys + more }] };
    expect(store.run(txn([put(`k-${more}`, ""), counted]))).toMatchObject({ txn: result });
  }
  expect(isRead.mock.results.reduce((sum, { value }) => sum + (value as unknown[]).length, 0)).toBeLessThan(2 * keys);
  isRead.mockRestore();
});

test("commands that compare the same keys read them once, until the table of keys changes", () => {
  const { store, statements } = fullStore();
  const compare: Compare = { ...all, target: "version", result: "greater", operand: 0 };
  const write = (): unknown => store.run(txn([put("other", "")], [compare]));
  const first = statements(write);
  expect(statements(write)).toBeLessThan(first - 2);
  store.run(txn([remove("k1"), put("k2", "")]));
  expect(write()).toMatchObject({ txn: { succeeded: true } });
  store.run(txn([put("k1", "")]));
  const isOld: Compare = { ...all, target: "version", result: "greater", operand: 1 };
  expect(store.run(txn([put("other", "")], [isOld]))).toMatchObject({ txn: { succeeded: false } });
});

test("transactions with ranges or many keys have work, so all others pass them", () => {
  const { store } = fullStore();
  const workOf = (operations: readonly Operation[], compares: readonly Compare[] = []): number =>
    store.machine.workOf(encodeCommand({ body: txn(operations, compares), idempotency: null }));
  expect(workOf([put("a", ""), remove("b"), range("c")])).toBe(0);
  expect(workOf([remove("x", "y")])).toBe(1);
  expect(workOf(Array.from({ length: 100 }, (_, at) => put(`${at}`, "")))).toBeGreaterThanOrEqual(100);
  expect(workOf([put("a", "")], [{ ...all, target: "version", result: "greater", operand: 0 }])).toBeGreaterThan(1000);
  expect(workOf([txn([range("k", "l")])])).toBeGreaterThan(1000);
  // To count the places of a queue takes little time, so many clients can take one together.
  expect(workOf([put("a", ""), range("k", "l", { countOnly: true })])).toBeLessThan(1000);
});

describe("a turn takes few commands", () => {
  const write = put("other", "");
  const ofValue = { target: "value", result: "notEqual", operand: bytes("x") } as const;
  const inTurn = (store: TestStore, body: CommandBody): number =>
    defaultOptions.maxApplyWork / store.machine.workOf(encodeCommand({ body, idempotency: null }));

  test("that read many keys which are still in memory, or a past revision, or that continue a deletion", () => {
    const store = new TestStore();
    for (let from = 0; from < 4000; from += 100) {
      store.run(txn(Array.from({ length: 100 }, (_, at) => put(`k${from + at}`, ""))));
    }
    expect(store.rows("kv_keys")).toBe(0);
    const past = range("k", "l", { revision: 2, countOnly: true });
    const bodies = [txn([write, sorted]), txn([write, past]), txn([write], [{ ...all, ...ofValue }])];
    for (const body of [...bodies, { kind: "timer" } as const]) expect(inTurn(store, body)).toBeLessThanOrEqual(32);
    expect(inTurn(store, txn([write, range("a", "b", { revision: 2 })]))).toBeLessThanOrEqual(1);
  });

  test("and no attempt of one can pass an earlier attempt because a value has become small", () => {
    const idempotency = { key: "once", fingerprint: new Uint8Array(32), session: "" };
    const command = encodeCommand({ body: txn([write, range("k")]), idempotency });
    expect(new TestStore().machine.workOf(command)).toBeGreaterThan(0);
  });

  test.each([false, true])("that return or compare a large value (merged: %s)", (isMerged) => {
    const store = new TestStore();
    store.run(txn([put("k", "", { value: new Uint8Array(1_000_000) })]));
    if (isMerged) store.machine.trimCache(0);
    const previous = "values";
    const operations = [
      range("k"),
      range("k", "l", { limit: 1, sortOrder: "descend" }),
      range("k", "l", { sortTarget: "value", keysOnly: true }),
      put("k", "", { previous }),
      remove("k", "l", { previous }),
    ];
    const compares = [all, { ...all, rangeEnd: null }].map((span) => txn([write], [{ ...span, ...ofValue }]));
    for (const body of [...operations.map((operation) => txn([write], [], [operation])), ...compares]) {
      expect(inTurn(store, body)).toBeLessThan(10);
    }
    expect(inTurn(store, txn([write, range("k", null, { keysOnly: true })]))).toBe(Infinity);
  });
});
