/** Deletions that write their rows in steps: what readers see meanwhile, and what each command writes. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { CommandBody } from "../../../../src/store/model/model.ts";
import { liveVersion } from "../../../../src/store/machine/schema.ts";
import { log, type LogStep } from "../arbitraries.ts";
import { Expectations } from "../expectations.ts";
import { TestStore, tinyIndex } from "../harness.ts";
import { NodeSql } from "../../../harness/node-sql.ts";
import { put, range, remove, txn, watchOf } from "../requests.ts";
import { StoreOver } from "../store-over.ts";
import { Reader } from "../watch/watching.ts";

const index = { ...tinyIndex, maxRecentKeys: 20, mergedKeys: 10, maxRecentRows: 100, deletedRows: 10 };

function keyOf(number: number): string {
  return `k${String(number).padStart(4, "0")}`;
}

/** A store with this many keys, of one lease if `lease` is given. */
function filled(keys: number, lease = "0"): TestStore {
  const store = new TestStore({ index });
  if (lease !== "0") store.run({ kind: "leaseGrant", id: lease, ttlMs: 60_000 });
  for (let key = 0; key < keys; key += 1) store.run(txn([put(keyOf(key), `${key}`, { lease })]));
  return store;
}

function countOf(store: TestStore, revision = 0): unknown {
  const answer = store.query(range("k", "l", { revision, countOnly: true }));
  return answer.status === "range" ? answer.range.count : answer;
}

function isPending(store: TestStore): boolean {
  return store.rows("kv_deletions") > 0;
}

function finish(store: TestStore): void {
  for (let steps = 0; store.machine.nextTimerMs() !== null && steps < 10_000; steps += 1) store.run({ kind: "timer" });
}

const everything = remove("k", "l");

describe("a large deletion", () => {
  test("leaves the history that a deletion at once leaves, whatever happens meanwhile", async () => {
    await fc.assert(
      fc.property(log, (steps) => {
        const expectations = new Expectations();
        const options = { ...expectations.limits, index: tinyIndex };
        const inSteps = new TestStore(options);
        const atOnce = new TestStore({ ...options, index: { ...tinyIndex, deletedRows: 10 ** 9 } });
        const stores = [inSteps, atOnce];
        for (const step of steps) {
          // A put after the compaction of a deleted key has no previous row, and the compaction waits for large deletions.
          const isCompaction = step.body.kind === "compact";
          // A timer command has no idempotency key.
          const timer: LogStep = { ...step, body: { kind: "timer" }, idempotency: null };
          const command = expectations.next(isCompaction ? timer : step);
          for (const store of stores) store.apply([command]);
          if (step.restart) inSteps.restart();
        }
        const last = expectations.next({ ...steps[0]!, body: { kind: "timer" }, idempotency: null, passedMs: 0 });
        for (let timers = 0; timers < 30; timers += 1) for (const store of stores) store.apply([last]);
        expect(isPending(inSteps)).toBe(false);
        const history = (store: TestStore): string[] =>
          store.content().filter((row) => /^kv_(?:revisions|leases|lease_keys) /.test(row));
        expect(history(inSteps)).toEqual(history(atOnce));
      }),
      { numRuns: 40 },
    );
  }, 60_000);

  test("takes effect at once, for readers of the present and of the past", () => {
    const store = filled(50);
    const before = store.query(range("k", "l")).revision;
    expect(store.run(txn([everything]))).toMatchObject({ revision: before + 1, txn: { results: [{ deleted: 50 }] } });
    expect(isPending(store)).toBe(true);
    expect([countOf(store), countOf(store, before), countOf(store, before + 1)]).toEqual([0, 50, 0]);
    expect(store.query({ kind: "status" })).toMatchObject({ keys: 0 });
    expect(store.run(txn([everything]))).toMatchObject({ revision: before + 1, txn: { results: [{ deleted: 0 }] } });
    store.run(txn([put(keyOf(33), "again")]));
    store.restart();
    expect([countOf(store), countOf(store, before), countOf(store, before + 1)]).toEqual([1, 50, 0]);
    expect(store.query(range(keyOf(33)))).toMatchObject({ range: { items: [{ version: 1 }] } });
    finish(store);
    expect([countOf(store), countOf(store, before), countOf(store, before + 1)]).toEqual([1, 50, 0]);
  });

  test("of keys with leases frees the leases at once", () => {
    const store = new TestStore({ index });
    for (let key = 0; key < 50; key += 1) store.run(txn([put(keyOf(key), "", { ttlMs: 5000 })]));
    const answer = store.query(range(keyOf(40)));
    const id = answer.status === "range" ? answer.range.items[0]!.lease : "";
    store.run(txn([everything]));
    expect(store.query({ kind: "lease", id, withKeys: true })).toMatchObject({ lease: null });
    expect(store.run({ kind: "leaseGrant", id, ttlMs: 60_000 })).toMatchObject({ status: "lease" });
    store.run(txn([put("other", "", { lease: id })]));
    store.run({ kind: "timer" }, 10_000);
    finish(store);
    expect(store.query({ kind: "lease", id, withKeys: true })).toMatchObject({ keys: [expect.anything()] });
    expect(store.storedLeases().length).toBe(1);
  });

  test("reaches watches at once, in the order of the keys", () => {
    const store = filled(50);
    const reader = new Reader().begin(store.machine, watchOf("k", "l"));
    const other = new Reader().begin(store.machine, watchOf("other", null));
    const { revision } = store.run(txn([everything]));
    store.run(txn([put(keyOf(20), "again"), put("other", "1")]));
    const deletes = Array.from({ length: 50 }, (_, key) => `delete ${keyOf(key)}@${revision}`);
    expect(reader.lines.slice(1)).toEqual([...deletes, `put ${keyOf(20)}=again@${revision + 1}`]);
    expect(other.lines.slice(1)).toEqual([`put other=1@${revision + 1}`]);
    expect(isPending(store)).toBe(true);
  });

  test("keeps code that does not know it from reading the tables", () => {
    const store = filled(50);
    const version = (): unknown => store.sql.exec("SELECT schema_version FROM kv_meta").toArray()[0];
    expect(version()).toEqual({ schema_version: liveVersion + 2 });
    store.run(txn([everything]));
    expect(version()).toEqual({ schema_version: liveVersion + 3 });
    finish(store);
    expect(version()).toEqual({ schema_version: liveVersion + 2 });
  });

  test("is done at once by earlier rules", () => {
    const store = filled(50);
    store.rules = 1;
    store.run(txn([everything]));
    expect([isPending(store), store.rows("kv_revisions")]).toEqual([false, 100]);
  });
});

test("the end of a lease deletes its keys at once, and none that were attached to a new lease with its id", () => {
  const store = filled(50, "7");
  const before = store.query(range("k", "l")).revision;
  store.run({ kind: "leaseRevoke", id: "7" });
  expect([isPending(store), countOf(store), countOf(store, before)]).toEqual([true, 0, 50]);
  expect(store.query({ kind: "leases" })).toMatchObject({ ids: [] });
  store.run({ kind: "leaseGrant", id: "7", ttlMs: 60_000 });
  store.run(txn([put(keyOf(30), "again", { lease: "7" })]));
  const held = { kind: "lease", id: "7", withKeys: true } as const;
  expect(store.query(held)).toMatchObject({ keys: [expect.anything()] });
  while (isPending(store)) store.run({ kind: "timer" });
  expect([store.query(held), countOf(store)]).toMatchObject([{ keys: [expect.anything()] }, 1]);
  expect(store.run({ kind: "leaseRevoke", id: "7" })).toMatchObject({ revision: before + 3 });
  expect([countOf(store), store.rows("kv_lease_keys")]).toEqual([0, 0]);
});

describe("no command writes more rows than the limits allow:", () => {
  const keys = 2000;
  const commands: Record<string, (store: TestStore) => CommandBody> = {
    "a deletion by range": () => txn([everything]),
    "a transaction of many deletions": () =>
      txn(Array.from({ length: 100 }, (_, part) => remove(keyOf(part * 20), keyOf(part * 20 + 20)))),
    "the revocation of a lease": () => ({ kind: "leaseRevoke", id: "7" }),
    "the end of a lease": () => ({ kind: "timer" }),
    "a compaction": (store) => ({ kind: "compact", revision: store.query({ kind: "status" }).revision }),
  };

  test.each(Object.keys(commands))("%s", (name) => {
    const store = filled(keys, "7");
    const changes = (): number =>
      store.sql.exec<{ count: number }>("SELECT total_changes() AS count").toArray()[0]!.count;
    const run = (body: CommandBody, afterMs: number): number => {
      const before = changes();
      store.run(body, afterMs);
      return changes() - before;
    };
    const written = [run(commands[name]!(store), 60_000)];
    while (store.machine.nextTimerMs() !== null && written.length < 1000) written.push(run({ kind: "timer" }, 60_000));
    // The first command also merges the index and divides the keys into blocks.
    expect(Math.max(...written)).toBeLessThan(700);
    expect(written.length).toBeGreaterThan(5);
  });
});

/** A store that notes its statements. */
function noting(): { store: StoreOver; statements: string[] } {
  const sql = new NodeSql();
  const statements: string[] = [];
  const noted = {
    exec: (...call: Parameters<NodeSql["exec"]>) => {
      statements.push(call[0]);
      return sql.exec(...call);
    },
  } as unknown as NodeSql;
  const store = new StoreOver({ sql: noted, transaction: (body) => sql.transaction(body) }, { index });
  return { store, statements };
}

test("a large deletion begins with as few statements for many keys as for few", () => {
  const { store, statements } = noting();
  for (let key = 0; key < 2000; key += 1) store.run(txn([put(keyOf(key), "")]));
  statements.length = 0;
  expect(store.run(txn([everything]))).toMatchObject({ txn: { results: [{ deleted: 2000 }] } });
  expect(statements.length).toBeLessThan(30);
  expect(store.run(txn([put(keyOf(1500), "again")]))).toMatchObject({ status: "txn" });
  expect(store.query(range("k", "l"))).toMatchObject({ range: { count: 1 } });
});

test("a statement on some keys does not look at the pending deletions of others", () => {
  const { store, statements } = noting();
  const parts = ["a", "b", "c", "d", "e"];
  for (const part of parts) for (let key = 0; key < 30; key += 1) store.run(txn([put(`${part}${key}`, "")]));
  const deletions = parts.slice(0, 4).map((part) => remove(part, `${part}x`, { previous: "keys" }));
  statements.length = 0;
  expect(store.run(txn(deletions))).toMatchObject({ txn: { results: deletions.map(() => ({ deleted: 30 })) } });
  expect(store.query(range("e", "f", { countOnly: true }))).toMatchObject({ range: { count: 30 } });
  expect(store.rows("kv_deletions")).toBe(4);
  expect(statements.filter((statement) => statement.includes("NOT EXISTS"))).toEqual([]);
  expect(store.query(range("a5", "e5", { countOnly: true }))).toMatchObject({ range: { count: 25 } });
});
