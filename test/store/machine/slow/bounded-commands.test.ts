/** No command meets a limit of the platform, however much the state has accumulated. */

import { expect, test, vi } from "vitest";
import { decodeCommand, encodeCommand } from "../../../../src/store/model/command-codec.ts";
import { IdempotencyTable, deletedResult } from "../../../../src/store/machine/idempotency/idempotency-table.ts";
import { openStore } from "../../../../src/store/machine/schema.ts";
import { type CommandBody, type Compare, fingerprintBytes, type Operation } from "../../../../src/store/model/model.ts";
import { newestRules, trimRules } from "../../../../src/store/model/rules.ts";
import { defaultIndexLimits } from "../../../../src/store/machine/mvcc/key-index.ts";
import { maxDeletionsAtRevocation, maxPendingDeletions } from "../../../../src/store/machine/mvcc/writer.ts";
import type { SqlCursor, SqlRow, SqlValue } from "../../../../src/support/sql/sql.ts";
import { NodeSql } from "../../../harness/node-sql.ts";
import { countedStore } from "../counted-rows.ts";
import { TestStore } from "../harness.ts";
import type { StoreOver } from "../store-over.ts";
import { bytes, put, range, remove, txn } from "../requests.ts";

const times = <Item>(count: number, make: (at: number) => Item): Item[] =>
  Array.from({ length: count }, (_, at) => make(at));
const once = { key: "once", session: "", fingerprint: new Uint8Array(fingerprintBytes) };
const tooMuch = { refusal: { reason: "too_many_operations" } };
const encode = (body: CommandBody): Uint8Array => encodeCommand({ body, idempotency: null });

function runAll(store: StoreOver, operations: readonly Operation[]): void {
  for (let at = 0; at < operations.length; at += 128) store.run(txn(operations.slice(at, at + 128)));
}

/** Runs the timer commands that are due. Returns their number. */
function settle(store: TestStore): number {
  let count = 0;
  for (; (store.machine.nextTimerMs() ?? Infinity) <= store.nowMs; count += 1) {
    store.run(decodeCommand(store.machine.timerCommand())!.body);
  }
  return count;
}

/** Each deletion of two keys is left to timer commands. */
const deferring = { index: { ...defaultIndexLimits, deletedRows: 1 } };

test("a log of the previous release continues after thousands of pending deletions", { timeout: 120_000 }, () => {
  const first = new TestStore(deferring);
  // Positions have 16 digits from here on.
  first.machine.recovered();
  first.rules = trimRules;
  const folders = times(6200, (at) => `${at === 0 ? "teams" : "users"}/${at}/`);
  runAll(first, [
    put("users/last", ""),
    ...folders.flatMap((folder) => [put(`${folder}a`, ""), put(`${folder}b`, "")]),
  ]);
  runAll(
    first,
    folders.map((folder) => remove(folder, `${folder}z`)),
  );
  expect(first.rows("kv_deletions")).toBe(folders.length);
  const store = first.reopened({});
  const read = range("users/", "users0", { limit: 2, sortOrder: "descend" });
  expect(store.query({ kind: "usage", prefixes: [bytes("users/")] })).toMatchObject({ keys: 1 });
  const results = [{ count: 1 }, { deleted: 1 }];
  expect(store.run(txn([read, remove("users/", "users0")]))).toMatchObject({ txn: { results } });
  store.rules = undefined;
  expect(settle(store)).toBeLessThan(folders.length / 20);
  expect([store.rows("kv_deletions"), store.query({ kind: "status" })]).toMatchObject([0, { keys: 0 }]);
});

test("while many deletions are pending, the leader holds back what could begin more", () => {
  const store = new TestStore(deferring);
  store.run({ kind: "leaseGrant", id: "7", ttlMs: 1000 });
  runAll(
    store,
    times(8, (at) => put(`leased/${at}`, "", { lease: "7" })),
  );
  const waiting = [txn([remove("a", "b")]), { kind: "leaseRevoke", id: "7" } as const].map(encode);
  const passing = [txn([put("a", ""), remove("b")]), txn([put("a", ""), range("a", "b")])].map(encode);
  // They overlap, and each has its own keys.
  for (let count = 0; count < maxPendingDeletions; count += 1) {
    expect(store.machine.mustWait(waiting[0]!)).toBe(false);
    store.run(txn([put(`a/${count}`, ""), put(`a/${count}/`, "")]));
    store.run(txn([remove("a/", "a0")]));
  }
  const reopened = store.reopened({ index: { ...defaultIndexLimits, deletedRows: 6 } });
  expect([...waiting, ...passing].map((command) => reopened.machine.mustWait(command))).toEqual([
    true,
    true,
    false,
    false,
  ]);
  reopened.run({ kind: "timer" }, 2000);
  expect(reopened.rows("kv_deletions")).toBeLessThan(maxPendingDeletions);
  settle(reopened);
  expect(reopened.query({ kind: "status" })).toMatchObject({ keys: 0, leases: 0 });
});

test("pending deletions stay few although the leader does not see the keys of the leases that it revokes", () => {
  const store = new TestStore(deferring);
  const cycle = (id: string, keys: number): CommandBody[] => [
    { kind: "leaseGrant", id, ttlMs: 60_000 },
    txn(times(keys, (at) => put(`${id}/${at}`, "", { lease: id }))),
    { kind: "leaseRevoke", id },
  ];
  const together = (bodies: readonly CommandBody[]): unknown => {
    expect(bodies.some((body) => store.machine.mustWait(encode(body)))).toBe(false);
    return store.apply(bodies.map((body) => ({ command: { body, idempotency: null }, timeMs: store.nowMs }))).at(-1);
  };
  const revoked = { status: "revoked" };
  expect(together(times(maxDeletionsAtRevocation, (at) => cycle(`${at + 10}`, 2)).flat())).toMatchObject(revoked);
  expect(together(cycle("1", 2))).toMatchObject({ refusal: { reason: "too_many_keys" } });
  expect(together(cycle("2", 1))).toMatchObject(revoked);
  expect(store.rows("kv_deletions")).toBe(maxDeletionsAtRevocation);
  expect(store.query({ kind: "status" })).toMatchObject({ keys: 2, leases: 1 });
  // Logged commands keep their meaning.
  store.rules = trimRules;
  expect(together(cycle("3", 2))).toMatchObject(revoked);
});

test("a remembered result is measured in bytes, and one that earlier rules let pass is forgotten", () => {
  const store = new TestStore();
  const metadata = JSON.stringify("日".repeat(330));
  runAll(
    store,
    times(2400, (at) => put(`posts/${at}`, "", { metadata })),
  );
  const takeAll = txn([remove("posts/", "posts0", { previous: "keys" })]);
  expect(store.run(takeAll, 0, once)).toMatchObject({ refusal: { reason: "answer_too_large" } });
  store.rules = trimRules;
  expect(store.run(takeAll, 0, once)).toMatchObject({ txn: { results: [{ deleted: 2400 }] } });
  expect(store.run(takeAll, 0, once)).toMatchObject({ refusal: { reason: "result_forgotten" } });
});

test("puts that keep their values hold one of them at a time, and there is a limit to them", () => {
  const store = new TestStore({ maxReadKeys: 40_000 });
  const keys = times(16, (at) => `k${at}`);
  for (const key of keys) store.run(txn([put(key, "", { value: new Uint8Array(1024 * 1024).fill(1) })]));
  const exec = store.sql.exec.bind(store.sql);
  let [held, mostHeld] = [0, 0];
  store.sql.exec = (statement: string, ...bindings: Uint8Array[]) => {
    if (/^SELECT .*value FROM kv_revisions/.test(statement)) mostHeld = Math.max(mostHeld, (held += 1));
    if (statement.startsWith("INSERT INTO kv_revisions")) held = 0;
    return exec(statement, ...bindings);
  };
  const touches = keys.map((key) => put(key, "", { ignoreValue: true, ttlMs: 60_000 }));
  expect(store.run(txn(touches.slice(0, 8)))).toMatchObject({ status: "txn" });
  expect(mostHeld).toBe(1);
  expect(store.run(txn(touches))).toMatchObject(tooMuch);
  const isOther: Compare = {
    key: bytes("k"),
    rangeEnd: bytes("l"),
    target: "value",
    result: "less",
    operand: bytes("x"),
  };
  expect(store.run(txn([put("a", "")], [isOther]))).toMatchObject(tooMuch);
});

test("deleted keys count as work until they are compacted", () => {
  const store = new TestStore({ maxReadKeys: 1000 });
  runAll(
    store,
    times(1000, (at) => put(`k${at}`, "")),
  );
  store.run(txn([remove("k", "l")]));
  const scans = txn([put("a", ""), ...times(20, () => range("k", "l"))]);
  expect(store.run(scans)).toMatchObject(tooMuch);
  store.run({ kind: "reclaim" });
  settle(store);
  expect(store.run(scans)).toMatchObject({ status: "txn" });
});

test("a nested transaction with thousands of ranges is refused before they are compared with each other", () => {
  const nested = (depth: number, path: string): Operation =>
    depth === 0 ? remove(path, `${path}z`) : txn(times(12, (at) => nested(depth - 1, `${path}/${at}`)));
  expect(new TestStore().run(txn([nested(3, "")]))).toMatchObject(tooMuch);
  expect(new TestStore().run(txn([nested(2, "")]))).toMatchObject({ status: "txn" });
});

/** Counts statements, and the rows of `kv_keys` that the counts of a pending deletion pass over. */
class MeteredSql extends NodeSql {
  work = { statements: 0, keys: 0 };

  override exec<Row extends SqlRow>(statement: string, ...bindings: SqlValue[]): SqlCursor<Row> {
    this.work.statements += 1;
    if (statement.startsWith("SELECT count(*) AS count FROM kv_keys AS k WHERE k.key >= ?2")) {
      const keys = "SELECT count(*) AS count FROM kv_keys WHERE key >= ? AND key < ?";
      this.work.keys += super.exec<{ count: number }>(keys, ...bindings.slice(1, 3)).toArray()[0]!.count;
    }
    return super.exec<Row>(statement, ...bindings);
  }

  workOf(action: () => unknown): MeteredSql["work"] {
    this.work = { statements: 0, keys: 0 };
    action();
    return this.work;
  }
}

const numbered = (from: number, to: number): Operation[] =>
  times(to - from, (at) => put(`q/${String(from + at).padStart(5, "0")}`, ""));
const clear = txn([remove("q/", "q0")]);

type Step = (store: TestStore) => unknown;

const fillAndClear: Step = (store) => {
  runAll(store, numbered(0, 1000));
  store.run(clear);
  settle(store);
};

test.each<[string, Step, Step]>([
  ["deleted before", fillAndClear, () => {}],
  ["added since", () => {}, (store) => runAll(store, [...numbered(1099, 1100), ...numbered(0, 1000)])],
  ["put again", (store) => runAll(store, numbered(0, 1000)), (store) => runAll(store, numbered(0, 1000))],
])("the puts under a pending deletion pass once over the keys that were %s", (_, before, after) => {
  const sql = new MeteredSql();
  const store = new TestStore({ index: { ...defaultIndexLimits, deletedRows: 16 } }, sql);
  before(store);
  runAll(store, numbered(1000, 1100));
  store.run(clear);
  after(store);
  for (const from of [1000, 1040]) {
    const work = sql.workOf(() => store.run(txn(numbered(from, from + 40).toReversed())));
    expect(work.keys).toBeGreaterThan(0);
    expect(work.keys).toBeLessThan(2000);
    expect(work.statements).toBeLessThan(800);
    store.restart();
  }
  settle(store);
  expect(store.rows("kv_deletions")).toBe(0);
});

const other = put("other", "");

test("a read does not pass over the keys that its transaction has deleted", () => {
  const { store, rowsOf } = countedStore();
  runAll(store, numbered(0, 1000));
  store.machine.trimCache(0);
  const last = range("q/", "q0", { limit: 1, sortOrder: "descend" });
  const results = [{ deleted: 998 }, ...times(20, () => ({ items: [{ key: bytes("q/00001") }], count: 2 }))];
  const body = txn([remove("q/00002", "q0"), ...times(20, () => last)]);
  expect(rowsOf(() => expect(store.run(body)).toMatchObject({ txn: { results } }))).toBeLessThan(500);
});

test("each write and each pending deletion within a range counts as work", () => {
  const store = new TestStore({ ...deferring, maxReadKeys: 10_000 });
  const reads = (from: string): Operation[] => times(20, () => range(from, `${from}z`, { maxModRevision: 1 }));
  expect(store.run(txn([...numbered(0, 40), ...reads("q")]))).toMatchObject(tooMuch);
  expect(store.run(txn([...reads("q"), ...numbered(0, 40), ...reads("r")]))).toMatchObject({ status: "txn" });
  store.run(
    txn(times(15, (at) => remove(`q/${String(2 * at).padStart(5, "0")}`, `q/${String(2 * at + 2).padStart(5, "0")}`))),
  );
  expect(store.run(txn([other, ...reads("q")]))).toMatchObject(tooMuch);
  settle(store);
  expect(store.run(txn([other, ...reads("q")]))).toMatchObject({ status: "txn" });
});

test("the changes since an old revision count as work, and skipped revisions do not", () => {
  const store = new TestStore({ maxReadKeys: 4000 });
  const { revision } = store.run(txn(numbered(0, 10)));
  const reads = [range("q/", "q0", { revision, limit: 1 }), range("q/00000", null, { revision })];
  const bodies = reads.map((read) => txn([other, ...times(12, () => read)]));
  store.run({ kind: "raise", revision: 1e15 });
  store.run(txn(numbered(0, 10)));
  for (const body of bodies) expect(store.run(body)).toMatchObject({ status: "txn" });
  for (let count = 0; count < 100; count += 1) store.run(txn(numbered(0, 10)));
  for (const body of bodies) expect(store.run(body)).toMatchObject(tooMuch);
});

test.each([false, true])("a long key counts as several (merged: %s)", (isMerged) => {
  const store = new TestStore({ maxReadKeys: 1000 });
  runAll(store, [...numbered(0, 100), ...times(100, (at) => put(`r/${at}`.padEnd(2000), ""))]);
  if (isMerged) store.machine.trimCache(0);
  const counts = (from: string): CommandBody =>
    txn([other, ...times(20, () => range(from, `${from}z`, { countOnly: true }))]);
  expect([store.run(counts("q")), store.run(counts("r"))]).toMatchObject([{ status: "txn" }, tooMuch]);
});

test("puts under many pending deletions count the keys of their ranges", () => {
  const store = new TestStore({ ...deferring, maxReadKeys: 500 });
  runAll(store, numbered(100, 1300));
  for (let count = 0; count < 8; count += 1) {
    runAll(store, numbered(2 * count, 2 * count + 2));
    store.run(clear);
  }
  expect(store.run(txn(numbered(0, 16)))).toMatchObject(tooMuch);
  expect(store.run(txn(numbered(0, 8)))).toMatchObject({ status: "txn" });
});

test("puts under many pending deletions count the keys of their leases", () => {
  const store = new TestStore({ ...deferring, maxReadKeys: 500 });
  for (let count = 0; count < 8; count += 1) {
    store.run({ kind: "leaseGrant", id: "7", ttlMs: 60_000 });
    runAll(
      store,
      times(count === 0 ? 200 : 2, (at) => put(`${count}/${at}`, "", { lease: "7" })),
    );
    store.run({ kind: "leaseRevoke", id: "7" });
  }
  const puts = times(8, (count) => put(`${count}/0`, ""));
  expect(store.run(txn(puts))).toMatchObject(tooMuch);
  expect(store.run(txn(puts.slice(0, 4)))).toMatchObject({ status: "txn" });
});

test("each put under a pending deletion counts a block of its keys", () => {
  const store = new TestStore({ index: { ...defaultIndexLimits, deletedRows: 10 }, maxReadKeys: 500 });
  runAll(store, numbered(0, 100));
  store.run(clear);
  expect(store.run(txn(numbered(0, 52)))).toMatchObject(tooMuch);
  expect(store.run(txn(numbered(0, 51)))).toMatchObject({ status: "txn" });
});

test.each(["range", "lease"])("a timer command passes over the many keys of a %s at most once", (kind) => {
  const finishedAtOnce = (laterKeys: number): number => {
    const store = new TestStore({ index: { ...defaultIndexLimits, deletedRows: 64 } });
    const lease = kind === "lease" ? { lease: "7" } : {};
    const fill = (count: number, key: (at: number) => string): void => {
      store.run({ kind: "leaseGrant", id: "7", ttlMs: 60_000 });
      runAll(
        store,
        times(count, (at) => put(key(at), "", lease)),
      );
    };
    const long = (at: number): string => `q/z${at}`.padEnd(2000, "z");
    for (let round = 0; round < 6; round += 1) {
      fill(17, long);
      store.run(kind === "lease" ? { kind: "leaseRevoke", id: "7" } : clear);
    }
    // Each deletion has nothing left to write, and has yet to find that out.
    fill(17, long);
    fill(laterKeys, (at) => `q/${at}`);
    store.run({ kind: "timer" });
    return 6 - store.rows("kv_deletions");
  };
  expect([finishedAtOnce(0), finishedAtOnce(2100)]).toEqual([6, 1]);
});

test("a read at an old revision does not look at each pending deletion for each key", () => {
  const store = new TestStore(deferring);
  runAll(store, [...times(200, (at) => put(`p/${at >> 1}/${at}`, "")), ...numbered(0, 500)]);
  const { revision } = store.run(txn([other]));
  store.run(txn([...times(100, (at) => remove(`p/${at}/`, `p/${at}0`)), remove("q/", "q0")]));
  const look = vi.fn<(keys: object) => object>((keys) => keys);
  for (const deletion of store.machine["parts"].pending["pending"]) {
    const keys = deletion.range;
    Object.defineProperty(deletion, "range", { get: () => look(keys) });
  }
  const count = txn([other, range("q/", "q0", { revision, countOnly: true })]);
  expect(store.run(count)).toMatchObject({ txn: { results: [{}, { count: 500 }] } });
  expect(look.mock.calls.length).toBeGreaterThan(0);
  expect(look.mock.calls.length).toBeLessThan(5000);
});

test.each([
  ["without passing over a long history of its keys", 50, false],
  ["without reading the row of each key if the history is short", 3, true],
])("the usage of a prefix is found %s", (_, versions, usesIndex) => {
  const store = new TestStore();
  const metadata = JSON.stringify("m".repeat(98));
  for (let at = 0; at < versions; at += 1) store.run(txn([put("q/a", "", { metadata }), put("q/b", "")]));
  store.machine.trimCache(0);
  const exec = vi.spyOn(store.sql, "exec");
  expect(store.query({ kind: "usage", prefixes: [bytes("q/")] })).toMatchObject({ keys: 2, bytes: 106 });
  const sums = exec.mock.calls.filter(([statement]) => statement.includes("sum(octet_length"));
  const plans = sums.map(([statement, ...bindings]) =>
    store.sql.exec(`EXPLAIN QUERY PLAN ${statement}`, ...bindings).toArray(),
  );
  expect(plans).toHaveLength(1);
  expect(JSON.stringify(plans).includes("kv_large_details")).toBe(usesIndex);
});

test("a large result replaces an old one in few statements, however many keys without results come first", () => {
  const sql = new MeteredSql();
  const meta = openStore(sql);
  const table = new IdempotencyTable(sql, meta, { commands: 10_000, bytes: 150, formerCommands: 100 });
  const keyOf = (key: string): Pick<typeof once, "key" | "fingerprint"> => ({ key, fingerprint: once.fingerprint });
  table.insertKeys(
    times(5000, (at) => keyOf(`line ${at}`)),
    0,
  );
  for (const key of ["first", "second"]) table.insert(keyOf(key), 0, new Uint8Array(60));
  expect(sql.workOf(() => table.insert(keyOf("third"), 0, new Uint8Array(60))).statements).toBeLessThan(60);
  const results = ["first", "second", "third"].map((key) => table.lookup({ ...once, key }, 0));
  expect(results).toEqual([deletedResult, new Uint8Array(60), new Uint8Array(60)]);
});

test.each([100, 10_000])("a large result replaces old ones in few statements, across empty slots (%i)", (former) => {
  const sql = new MeteredSql();
  const meta = openStore(sql);
  const table = new IdempotencyTable(sql, meta, { commands: 10_000, bytes: 3000, formerCommands: former });
  const insert = (key: string, size: number): void => table.insert({ ...once, key }, 0, new Uint8Array(size));
  for (let at = 0; at < 2000; at += 1) insert(`job ${at}`, 1);
  for (let at = 0; at < 2000; at += 2) insert(`job ${at}`, 1);
  expect(sql.workOf(() => insert("large", 1900)).statements).toBeLessThan(100);
  const sizes = ["job 1799", "job 1801", "job 0"].map((key) => table.lookup({ ...once, key }, 0)?.length);
  expect([sizes, meta.rememberedBytes]).toEqual([[0, 1, 1], 3000]);
});

test("a sorted range with a high limit is refused before it holds many long keys", () => {
  const store = new TestStore({ maxReadKeys: 20_000 });
  const fill = (prefix: string, length: number): void =>
    runAll(
      store,
      times(128, (at) => put(`${prefix}${at}`.padEnd(length, "x"), "")),
    );
  fill("long/", 2048);
  fill("short/", 127);
  const { revision } = store.run(txn([put("other", "")]));
  const sort = (prefix: string, limit: number, at = 0): unknown => {
    const sorted = range(`${prefix}/`, `${prefix}0`, { limit, revision: at, sortTarget: "mod", sortOrder: "descend" });
    return store.run(txn([put("other", ""), sorted]));
  };
  const served = { status: "txn" };
  expect([sort("long", 2000), sort("long", 1024), sort("short", 2000)]).toMatchObject([tooMuch, served, served]);
  store.run(txn([remove("long/", "long0")]));
  expect([sort("long", 2000, revision), sort("long", 1024, revision)]).toMatchObject([tooMuch, served]);
  store.rules = trimRules;
  expect(sort("long", 2000, revision)).toMatchObject(served);
});

test("a full store measures its sessions without a search for each, which would read their results", () => {
  const store = new TestStore();
  const opened = store.run({ kind: "sessionOpen", ttlMs: 1e6 });
  const session = opened.status === "session" ? opened.id : "";
  store.run(txn([put("a", "v".repeat(1000)), range("a")]), 0, { ...once, session });
  store.run({ kind: "reclaim" });
  const exec = vi.spyOn(store.sql, "exec");
  const command = store.machine.spaceCommand(true, { timeMs: store.nowMs + 200_000, rules: newestRules });
  expect(decodeCommand(command!)?.body).toMatchObject({ kind: "trimSessions", ids: [session] });
  const plans = exec.mock.calls
    .filter(([statement]) => statement.includes("kv_session_commands"))
    .flatMap(([statement, ...bindings]) => store.sql.exec(`EXPLAIN QUERY PLAN ${statement}`, ...bindings).toArray());
  expect(plans.map(({ detail }) => detail)).toEqual(["SCAN kv_session_commands"]);
});

test("the leader estimates a revocation from few keys, also if a pending deletion has deleted them all", () => {
  const sql = new MeteredSql();
  const store = new TestStore({}, sql);
  store.run({ kind: "leaseGrant", id: "7", ttlMs: 1e6 });
  runAll(
    store,
    times(1500, (at) => put(`q/${at}`, "", { lease: "7" })),
  );
  store.run(clear);
  const view = { timeMs: store.nowMs, rules: newestRules };
  const work = sql.workOf(() => store.machine.addedBytes(encode({ kind: "leaseRevoke", id: "7" }), true, view));
  expect(work.statements).toBeLessThan(600);
});

test("the keys of a lease are found without a statement for each one that a pending deletion has deleted", () => {
  const sql = new MeteredSql();
  const store = new TestStore({}, sql);
  store.run({ kind: "leaseGrant", id: "7", ttlMs: 1e6 });
  runAll(
    store,
    [...numbered(0, 1500), put("r", "")].map((operation) => ({ ...operation, lease: "7" })),
  );
  store.run(clear);
  store.run(txn([put("q/01400", "", { lease: "7" })]));
  const revoke = (end: string) => store.run({ kind: "leaseRevoke", id: "7", spared: [[bytes("a"), bytes(end)]] });
  const work = sql.workOf(() => {
    const keys = [bytes("q/01400"), bytes("r")];
    expect(store.query({ kind: "lease", id: "7", withKeys: true })).toMatchObject({ keys });
    expect(revoke("q0")).toMatchObject({ refusal: { reason: "lease_of_others" } });
    expect(revoke("q/01400")).toMatchObject({ status: "revoked" });
  });
  expect(work.statements).toBeLessThan(100);
});

test("only a put alone may pass over a very long deletion", () => {
  const store = new TestStore({ ...deferring, maxReadKeys: 10 });
  store.run({ kind: "leaseGrant", id: "7", ttlMs: 1e6 });
  runAll(
    store,
    numbered(0, 321).map((operation) => ({ ...operation, lease: "7" })),
  );
  store.run({ kind: "leaseRevoke", id: "7" });
  const [alone, beside] = [txn(numbered(320, 321)), txn([...numbered(319, 320), put("other", "")])];
  const origin = { author: "token", quota: { prefixes: [], maxKeys: 1000, maxBytes: 0 } };
  const withQuota = (body: CommandBody): unknown =>
    store.apply([{ command: { body, idempotency: null, origin }, timeMs: store.nowMs }])[0];
  const served = { status: "txn" };
  expect([withQuota(alone), store.run(beside), store.run(alone)]).toMatchObject([tooMuch, tooMuch, served]);
  store.run({ kind: "timer" });
  expect([withQuota(txn(numbered(318, 319))), store.run(beside)]).toMatchObject([served, served]);
});
