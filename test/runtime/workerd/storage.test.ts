/** Tests the log and the key-value store on a Durable Object's SQL, including the rows that Cloudflare bills. */

import { runInDurableObject } from "cloudflare:test";
import * as fc from "fast-check";
import { afterEach, expect, test } from "vitest";
import { SqlNodeStorage } from "../../../src/node/storage/sql-storage.ts";
import { configuration, entriesFrom, identity, save, step, StorageModel } from "../../node/storage-model.ts";
import { TestGroup } from "./test-group.ts";
import type { StoreOptions } from "../../../src/store/machine/machine.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import { storeTables } from "../../../src/store/machine/schema.ts";
import { checksummedWrites, knownHashes } from "../../store/machine/checksummed.ts";
import { log } from "../../store/machine/arbitraries.ts";
import { Expectations } from "../../store/machine/expectations.ts";
import { increment, put, range, remove, txn } from "../../store/machine/requests.ts";
import { StoreOver } from "../../store/machine/store-over.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(() => reset());

/** Runs inside an object without a node. */
async function inObject<Result>(body: (storage: DurableObjectStorage) => Result): Promise<Result> {
  return await runInDurableObject(new TestGroup().stub("n1"), (_, { storage }) => body(storage));
}

function storageOver(storage: DurableObjectStorage): SqlNodeStorage {
  return new SqlNodeStorage(storage.sql, (work) => storage.transactionSync(work));
}

test("hazard-46 the log reads the same as a plain list after any history of writes, failures and restarts", async () => {
  const disagreements = await inObject(async (storage) => {
    const found: unknown[] = [];
    const history = fc.property(fc.array(step, { maxLength: 25 }), (steps) => {
      const empty = storageOver(storage);
      for (const table of ["raft_state", "raft_log"]) storage.sql.exec(`DELETE FROM ${table}`);
      empty.create(identity, configuration);
      const model = new StorageModel({
        create: () => {},
        open: () => {
          const opened = storageOver(storage);
          return { storage: opened, stored: opened.open()! };
        },
      });
      found.push(...steps.filter((next) => !model.take(next)));
    });
    await fc.assert(history, { numRuns: 100 });
    return found;
  });
  expect(disagreements).toEqual([]);
});

test("a batch costs one billed row, and so do the hard state and the applied index", async () => {
  const rows = await inObject((disk) => {
    const storage = storageOver(disk);
    storage.create(identity, configuration);
    storage.open();
    const rowsOf = (work: () => void): number => {
      const before = storage.rowsWritten;
      work();
      return storage.rowsWritten - before;
    };
    return {
      batch: rowsOf(() => save(storage, entriesFrom(1, 1, ...Array.from({ length: 500 }, () => 100)))),
      next: rowsOf(() => save(storage, entriesFrom(501, 1, 100, 100))),
      parts: rowsOf(() => save(storage, entriesFrom(503, 1, 600_000, 600_000, 1_800_000))),
      // The four rows from 501 on, the rest of the first of them, and the new one.
      cut: rowsOf(() => save(storage, entriesFrom(502, 2, 100))),
      hardState: rowsOf(() => storage.saveHardState({ term: 1, vote: "n1" })),
      applied: rowsOf(() => storage.saveAppliedIndex(500)),
    };
  });
  expect(rows).toEqual({ batch: 1, next: 1, parts: 3, cut: 6, hardState: 1, applied: 1 });
});

test("a read of a part of the log leaves no cursor open, which would keep a snapshot from dropping its tables", async () => {
  const indexes = await inObject((disk) => {
    const storage = storageOver(disk);
    storage.create(identity, configuration);
    storage.open();
    for (let index = 1; index <= 8; index += 1) save(storage, entriesFrom(index, 1, 1000));
    disk.sql.exec("CREATE TABLE dropped (id)");
    const read = storage.entries(2, 8, 2500);
    disk.sql.exec("DROP TABLE dropped");
    return read.map(({ index }) => index);
  });
  expect(indexes).toEqual([2, 3]);
});

test("the hash of a store is the same as in other databases", async () => {
  const hashes = await inObject((storage) => {
    const store = storeIn(storage);
    for (const write of checksummedWrites) store.run(write);
    return [2, 3].map((revision) => store.query({ kind: "hash", revision }));
  });
  expect(hashes).toMatchObject(knownHashes.map((hash) => ({ hash })));
});

/** An empty store in an object's storage. */
function storeIn(storage: DurableObjectStorage, options: StoreOptions = {}): StoreOver {
  for (const table of storeTables) storage.sql.exec(`DROP TABLE IF EXISTS ${table}`);
  return new StoreOver({ sql: storage.sql, transaction: (body) => storage.transactionSync(body) }, options);
}

test("the store behaves like the reference implementation, now and at past revisions, across restarts", async () => {
  const faults = await inObject(async (storage) => {
    const found: unknown[] = [];
    const history = fc.property(log, (steps) => {
      const expectations = new Expectations();
      const { reference, limits } = expectations;
      const index = { maxRecentKeys: 3, mergedKeys: 2, maxRecentRows: 6, eraRows: 4, deletedRows: 2 };
      const store = storeIn(storage, { ...limits, index });
      for (const request of steps) {
        const one = expectations.next(request);
        const [result] = store.apply([one]);
        const isOneOfSeveral = result?.status === "refused" && one.reasons.has(result.refusal.reason);
        if (!isOneOfSeveral) found.push(...differences(result, one.expected));
        if (request.restart) store.restart();
      }
      for (let revision = Math.max(1, reference.compactRevision); revision <= reference.revision; revision += 1) {
        for (const more of [{}, { countOnly: true }, { sortTarget: "mod", sortOrder: "descend", limit: 2 }] as const) {
          const everything = range("", "\0", { revision, ...more });
          found.push(...differences(store.query(everything), reference.answer(everything)));
        }
      }
    });
    await fc.assert(history, { numRuns: 60 });
    return found;
  });
  expect(faults).toEqual([]);
});

function differences(one: unknown, other: unknown): unknown[] {
  const [text, expected] = [one, other].map((value) => JSON.stringify(value, sorted));
  return text === expected ? [] : [{ text, expected }];
}

/** Serializes equal values to the same text, whatever the order of their fields. */
function sorted(_: string, value: unknown): unknown {
  if (value instanceof Uint8Array) return [...value];
  if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
}

test("a put of a cached key costs one billed row and one for the batch, even with later changes of the index", async () => {
  const rows = await inObject((storage) => {
    storeIn(storage).run(txn([put("a", "1")]));
    const sql: Sql = storage.sql;
    let written = 0;
    const counting: Sql = {
      exec: (statement, ...values) => {
        const cursor = sql.exec<never>(statement, ...values);
        const all = cursor.toArray();
        written += cursor.rowsWritten;
        return { toArray: () => all, [Symbol.iterator]: () => all.values(), rowsWritten: cursor.rowsWritten } as never;
      },
    };
    const counted = new StoreOver({ sql: counting, transaction: (body) => body() }, {});
    const rowsOf = (work: () => void): number => {
      written = 0;
      work();
      return written;
    };
    return {
      put: rowsOf(() => counted.run(txn([put("a", "2")]))),
      batch: rowsOf(() => counted.run(txn(Array.from({ length: 100 }, (_, at) => put(`k${at}`, ""))))),
      increment: rowsOf(() => counted.run(txn([increment("n", "1")]))),
      withTtl: rowsOf(() => counted.run(txn([put("t", "1", { ttlMs: 5000 })]))),
      delete: rowsOf(() => counted.run(txn([remove("a")]))),
      nothing: rowsOf(() => counted.run(txn([remove("a")]))),
    };
  });
  expect(rows).toEqual({ put: 2, batch: 101, increment: 2, withTtl: 4, delete: 2, nothing: 0 });
});
