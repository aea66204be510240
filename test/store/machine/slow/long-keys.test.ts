/** What one turn does with the longest possible keys. */

import { expect, test, vi } from "vitest";
import { encodeQuery } from "../../../../src/store/model/query-codec.ts";
import { maxKeyBytes } from "../../../../src/store/model/limits.ts";
import type { Query } from "../../../../src/store/model/query-model.ts";
import { NodeSql } from "../../../harness/node-sql.ts";
import { TestStore } from "../harness.ts";
import { list, put, range, remove, txn } from "../requests.ts";

const keys = 3000;

function filled(lifetimeMs = 0): TestStore {
  const store = new TestStore();
  writeKeys(store, keys, lifetimeMs);
  return store;
}

function writeKeys(store: TestStore, count: number, lifetimeMs = 0): void {
  for (let from = 0; from < count; from += 100) {
    store.run(txn(Array.from({ length: 100 }, (_, at) => put(keyOf(from + at), "", { ttlMs: lifetimeMs }))));
  }
}

function keyOf(number: number): string {
  return `k${String(number).padStart(5, "0")}/`.padEnd(maxKeyBytes, "x");
}

/** Returns the most rows that a command adds to a table while the store ends its work. */
function mostRows(store: TestStore, table: string): number {
  let most = 0;
  for (let rows = store.rows(table); (store.machine.nextTimerMs() ?? Infinity) <= store.nowMs;) {
    store.run({ kind: "timer" });
    most = Math.max(most, store.rows(table) - rows);
    rows = store.rows(table);
  }
  return most;
}

test("the index merges few of them at a time", () => {
  const store = new TestStore();
  let [most, rows] = [0, 0];
  for (let key = 0; key < keys; key += 1) {
    store.run(txn([put(keyOf(key), "")]));
    most = Math.max(most, store.rows("kv_keys") - rows);
    rows = store.rows("kv_keys");
  }
  expect(rows).toBeGreaterThan(keys / 2);
  expect(most * maxKeyBytes).toBeLessThanOrEqual(1024 * 1024);
});

test("a deletion writes few of their rows at a time", () => {
  const store = filled();
  store.run(txn([remove("k", "l")]));
  expect(mostRows(store, "kv_revisions") * maxKeyBytes).toBeLessThanOrEqual(128 * 1024);
  expect(store.query(range("k", "l"))).toMatchObject({ range: { count: 0 } });
  expect(store.rows("kv_revisions")).toBe(2 * keys);
});

test("few of their lifetimes end at a time", () => {
  const store = filled(5000);
  store.run({ kind: "timer" }, 10_000);
  expect(mostRows(store, "kv_revisions") * maxKeyBytes).toBeLessThanOrEqual(128 * 1024);
  expect(store.query(range("k", "l"))).toMatchObject({ range: { count: 0 } });
});

test("no step of a read names those that have changed since the last merge", () => {
  const store = filled();
  store.run({ kind: "compact", revision: 2 });
  writeKeys(store, keys / 2);
  const { exec } = NodeSql.prototype;
  let bytes = 0;
  const spy = vi.spyOn(NodeSql.prototype, "exec").mockImplementation(function (this: NodeSql, text, ...bindings) {
    bytes += bindings.reduce<number>((sum, value) => sum + (typeof value === "string" ? value.length : 0), 0);
    return exec.call(this, text, ...bindings);
  });
  const newest = { limit: 10, sortTarget: "mod", sortOrder: "descend" } as const;
  const queries: Query[] = [
    range("k", "l", newest),
    range("k", "l", { ...newest, revision: 40 }),
    range("k", "l", { countOnly: true, revision: 40 }),
    list({ limit: 10 }),
    { kind: "hash", revision: 0 },
    { kind: "usage", prefixes: [new Uint8Array([107])] },
  ];
  for (const query of queries) {
    const steps = store.machine.queryInSteps(encodeQuery(query));
    do bytes = 0;
    while (steps.next().done !== true && bytes < 64 * 1024);
    expect(bytes).toBeLessThan(64 * 1024);
  }
  spy.mockRestore();
});
