/** The index: when it merges changes into its table, and what a restart reads. */

import { describe, expect, test, vi } from "vitest";
import { checksummedWrites, knownHashes } from "../checksummed.ts";
import { TestStore } from "../harness.ts";
import { put, range, remove, txn } from "../requests.ts";

const limits = { maxRecentKeys: 100, mergedKeys: 60, maxRecentRows: 1000, eraRows: 1024, deletedRows: 1000 };

function mergedPosition(store: TestStore): number {
  return store.sql.exec<{ merged_position: number }>("SELECT merged_position FROM kv_meta").toArray()[0]!
    .merged_position;
}

describe("the index table", () => {
  test("receives keys in bulk, except those that change all the time", () => {
    const store = new TestStore({ index: limits });
    for (let write = 0; write < 900; write += 1) {
      store.run(txn([put(`hot${write % 50}`, "")]));
      if (write % 10 === 0) store.run(txn([put(`cold${write}`, "")]));
    }
    const merged = store.sql.exec<{ key: ArrayBuffer }>("SELECT key FROM kv_keys").toArray();
    const names = merged.map(({ key }) => new TextDecoder().decode(key));
    expect(names.length).toBeGreaterThanOrEqual(60);
    expect(names.filter((name) => name.startsWith("hot")).length).toBeLessThan(50);
    expect(names.filter((name) => name.startsWith("cold")).length).toBeGreaterThan(30);
    expect(store.query(range("", "\0", { countOnly: true }))).toMatchObject({ range: { count: 140 } });
  });

  test("receives neighbours together, because they often share a page", () => {
    const store = new TestStore({ index: { ...limits, mergedKeys: 20 } });
    const names = Array.from({ length: 101 }, (_, at) => `k${100 + ((at * 37) % 101)}`);
    for (const name of names) store.run(txn([put(name, "")]));
    const merged = store.sql.exec<{ key: ArrayBuffer }>("SELECT key FROM kv_keys ORDER BY key").toArray();
    const newest = 25;
    const first = names.slice(0, -newest).sort().slice(0, 20);
    expect(merged.map(({ key }) => new TextDecoder().decode(key))).toEqual(first);
    for (const name of names.slice(0, 20)) store.run(txn([put(`${name}+`, "")]));
    const { length } = first;
    const next = store.sql.exec<{ key: ArrayBuffer }>("SELECT key FROM kv_keys ORDER BY key").toArray().slice(length);
    expect(next).toHaveLength(20);
    expect(new TextDecoder().decode(next[0]!.key) > first.at(-1)!).toBe(true);
  });

  test("is rarely written while the keys fit into memory", () => {
    const store = new TestStore({ index: limits });
    store.run(txn([put("cold", "")]));
    for (let write = 0; write < 5000; write += 1) store.run(txn([put(`hot${write % 3}`, "")]));
    expect(store.rows("kv_keys")).toBe(1);
    expect(mergedPosition(store)).toBeGreaterThan(4990);
  });

  test("limits how many rows a start reads", () => {
    const store = new TestStore({ index: limits });
    for (let write = 0; write < 3000; write += 1) {
      store.run(txn([put(write % 100 === 0 ? `cold${write}` : `hot${write % 7}`, "")]));
      const unmerged = write + 1 - mergedPosition(store);
      expect(unmerged).toBeLessThanOrEqual(limits.maxRecentRows);
    }
  });

  test("has this limit within a single command, too", () => {
    const store = new TestStore({ index: limits });
    for (let key = 0; key < 2000; key += 1) store.run(txn([put(`k${key}`, "")]));
    store.run(txn([remove("", "\0")]));
    expect(store.rows("kv_revisions") - mergedPosition(store)).toBeLessThanOrEqual(limits.maxRecentRows);
    expect(store.query(range("", "\0"))).toMatchObject({ range: { count: 0, items: [] } });
    store.restart();
    expect(store.query({ kind: "status" })).toMatchObject({ keys: 0, revision: 2002 });
  });
});

describe("after a start", () => {
  /** A store of 200 keys, half of which have changed since they were merged. */
  function restarted(): { store: TestStore; statements: readonly string[] } {
    const store = new TestStore({ index: { ...limits, maxRecentKeys: 150, mergedKeys: 150 } });
    for (let key = 0; key < 200; key += 1) store.run(txn([put(`k${1000 + key}`, "")]));
    for (let key = 0; key < 50; key += 1) store.run(txn([put(`k${1000 + key}`, "new")]));
    const exec = vi.spyOn(store.sql, "exec");
    store.restart();
    const statements = exec.mock.calls.map(([statement]) => statement);
    exec.mockRestore();
    return { store, statements };
  }

  test("the changes since the last merge are read when they are first needed, so that an election need not wait", () => {
    const { store, statements } = restarted();
    expect(statements.some((statement) => statement.includes("kv_meta"))).toBe(true);
    expect(statements.filter((statement) => /\bkey AS key\b.*\bFROM kv_revisions\b/s.test(statement))).toEqual([]);
    expect(store.query(range("k1000"))).toMatchObject({ range: { items: [{ version: 2 }] } });
  });

  test("a read of a key needs no row of the table that its change has replaced", () => {
    const { store } = restarted();
    const exec = vi.spyOn(store.sql, "exec");
    expect(store.query(range("k1000"))).toMatchObject({ range: { items: [{ version: 2 }] } });
    expect(exec.mock.calls.filter(([statement]) => /\bkv_keys\b/.test(statement))).toEqual([]);
    exec.mockRestore();
  });

  test("counts and ranges know which keys the table has already", () => {
    const { store } = restarted();
    expect(store.query(range("k1", "k1060", { countOnly: true }))).toMatchObject({ range: { count: 60 } });
    expect(store.run(txn([remove("k1010", "k1020")]))).toMatchObject({ txn: { results: [{ deleted: 10 }] } });
    expect(store.query(range("k1", "k1060", { countOnly: true }))).toMatchObject({ range: { count: 50 } });
  });
});

test("commands of one batch see each other's writes, although their keys are read together", () => {
  const store = new TestStore({ index: { ...limits, maxRecentKeys: 2, mergedKeys: 2 } });
  for (const key of ["a", "b", "c", "d"]) store.run(txn([put(key, "")]));
  // The second write of `a` is in the table of keys again when the third one comes.
  const keys = ["a", "b", "c", "d", "a"];
  store.apply(keys.map((key) => ({ command: { body: txn([put(key, "")]), idempotency: null }, timeMs: store.nowMs })));
  const versions = [3, 2, 2, 2].map((version) => ({ version }));
  expect(store.query(range("", "\0"))).toMatchObject({ range: { items: versions } });
});

test("tables of another version stop the start", () => {
  const store = new TestStore();
  store.sql.exec("UPDATE kv_meta SET schema_version = 1");
  expect(() => store.restart()).toThrow("the key-value tables have version 1; this code knows version 2");
});

describe("the hash", () => {
  test("depends on what can be read at a revision, not on the history of the tables", () => {
    const [one, other] = [new TestStore({ index: limits }), new TestStore()];
    for (const store of [one, other]) {
      for (let write = 0; write < 300; write += 1) store.run(txn([put(`k${write % 150}`, `${write}`)]));
      store.run(txn([remove("k1", "k2")]));
    }
    other.run({ kind: "compact", revision: 250 });
    const hash = (store: TestStore, revision: number): unknown => {
      const answer = store.query({ kind: "hash", revision });
      return answer.status === "hash" ? answer.hash : answer;
    };
    expect(hash(other, 0)).toBe(hash(one, 0));
    expect(hash(other, 280)).toBe(hash(one, 280));
    expect(hash(one, 280)).not.toBe(hash(one, 0));
    expect(hash(one, 302)).toBe(hash(one, 0));
    expect(hash(other, 249)).toMatchObject({ status: "refused", refusal: { reason: "compacted" } });
    expect(hash(one, 303)).toMatchObject({ status: "refused", refusal: { reason: "future_revision" } });
  });

  test("is the same in all versions, because nodes compare it", () => {
    const store = new TestStore();
    for (const write of checksummedWrites) store.run(write);
    const hashes = [2, 3].map((revision) => store.query({ kind: "hash", revision }));
    expect(hashes).toMatchObject(knownHashes.map((hash) => ({ hash })));
  });

  test("changes with every field of a key", () => {
    const puts = [
      put("a", "1"),
      put("a", "2"),
      put("b", "1"),
      put("a", "1", { metadata: "{}" }),
      put("a", "1", { contentType: "x" }),
      put("a", "1", { ttlMs: 5000 }),
      put("a1", ""),
    ];
    const hashes = puts.map((one) => {
      const store = new TestStore();
      store.run(txn([one]));
      const answer = store.query({ kind: "hash", revision: 0 });
      return answer.status === "hash" ? answer.hash : 0;
    });
    expect(new Set(hashes).size).toBe(puts.length);
  });
});
