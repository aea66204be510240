/** What a full store still accepts, and which history it gives up first. */

import { expect, test } from "vitest";
import { encodeCommand } from "../../../../src/store/model/command-codec.ts";
import { KeyValueMachine } from "../../../../src/store/machine/machine.ts";
import {
  type Command,
  type CommandBody,
  fingerprintBytes,
  type Idempotency,
  type Operation,
} from "../../../../src/store/model/model.ts";
import {
  allKeys,
  deleteOperation,
  keysWithPrefix,
  oneKey,
  putOperation,
  rangeOperation,
} from "../../../../src/store/model/operations.ts";
import { newestRules } from "../../../../src/store/model/rules.ts";
import { NodeSql } from "../../../harness/node-sql.ts";

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const span = (key: string) => oneKey(bytes(key));
const put = (key: string): Operation => putOperation({ key: bytes(key), value: bytes("1") });
const remove = (key: string): Operation => deleteOperation(span(key));
/** Executes `success` if the key exists. */
const ifThere = (key: string, success: readonly Operation[], failure: readonly Operation[]): CommandBody => ({
  kind: "txn",
  compares: [{ ...span(key), target: "version", result: "greater", operand: 0 }],
  success,
  failure,
});
const txn = (...success: Operation[]): CommandBody => ({ kind: "txn", compares: [], success, failure: [] });

type Level = "full" | "nearly full" | "reserve";

const hour = 3_600_000;

class Store {
  private readonly sql = new NodeSql();
  readonly machine = new KeyValueMachine(this.sql);
  private index = 0;
  private passedMs = 0;

  run(body: CommandBody, idempotency: Idempotency | null = null): void {
    this.apply(encodeCommand({ body, idempotency }));
  }

  /** Does what a leader does while the store is short of room. Returns the number of commands. */
  makeRoom(isFull = false): number {
    const next = (): Uint8Array | null => this.machine.spaceCommand(isFull);
    let commands = 0;
    for (let command = next(); command !== null; command = next()) {
      commands += 1;
      this.apply(command);
      while (this.machine.nextTimerMs() !== null) this.apply(this.machine.timerCommand());
    }
    return commands;
  }

  /** Lets time pass. */
  pass(ms: number): void {
    this.passedMs += ms;
    this.apply(this.machine.timerCommand());
  }

  private apply(command: Uint8Array): void {
    this.index += 1;
    this.machine.apply([{ index: this.index, term: 1, timeMs: this.passedMs + this.index, command }]);
  }

  get rows(): number {
    return this.count("kv_revisions");
  }

  /** The number of idempotency keys. */
  get keys(): number {
    return this.count("kv_remembered");
  }

  private count(table: string): number {
    return Number(this.sql.exec(`SELECT count(*) AS count FROM ${table}`).toArray()[0]?.["count"]);
  }

  grows(body: CommandBody, idempotency: Idempotency | null = null, level: Level = "full", openBytes = 0): boolean {
    return this.verdict({ body, idempotency }, level, openBytes) !== false;
  }

  verdict(command: Command, level: Level, openBytes = 0): boolean | string {
    const view = { timeMs: this.passedMs + this.index, rules: 0, isInReserve: level === "reserve" };
    return this.machine.grows(encodeCommand(command), level !== "full", openBytes, view);
  }
}

test("puts and new leases enlarge the store, everything else does not", () => {
  const store = new Store();
  const increment: Operation = { kind: "increment", key: bytes("n"), delta: "1" };
  for (const body of [txn(put("a")), txn(increment), txn(remove("a"), put("b"))]) expect(store.grows(body)).toBe(true);
  expect(store.grows({ kind: "leaseGrant", id: "0", ttlMs: 1000 })).toBe(true);
  const others: CommandBody[] = [
    txn(remove("a")),
    txn(rangeOperation(span("a"))),
    { kind: "compact", revision: 1 },
    { kind: "leaseRevoke", id: "1" },
    { kind: "leaseKeepAlive", ids: ["1"] },
    { kind: "timer" },
    { kind: "sessionOpen", ttlMs: 1000 },
  ];
  for (const body of others) expect(store.grows(body)).toBe(false);
  const refusedLater = others.filter((body) => store.grows(body, null, "reserve"));
  expect(refusedLater).toEqual([{ kind: "sessionOpen", ttlMs: 1000 }]);
  expect(store.machine.grows(bytes("?"))).toBe(false);
});

test("renewals of many leases do not use the reserve", () => {
  const store = new Store();
  for (let id = 1; id <= 600; id += 1) store.run({ kind: "leaseGrant", id: `${id}`, ttlMs: hour });
  const renewal: Command = { body: { kind: "leaseKeepAlive", ids: ["1"] }, idempotency: null };
  expect(store.verdict(renewal, "nearly full")).toBe(false);
  expect(store.verdict(renewal, "reserve")).toContain("no space to renew");
});

test("a put that frees more than it adds does not enlarge the store", () => {
  const store = new Store();
  const sized = (length: number): Operation => putOperation({ key: bytes("a"), value: new Uint8Array(length) });
  store.run(txn(sized(1000)));
  expect([10, 998, 1000].map((length) => store.grows(txn(sized(length))))).toEqual([false, true, true]);
  expect(store.grows(txn(sized(10)), null, "nearly full")).toBe(true);
  expect(store.grows(txn(sized(10), putOperation({ key: bytes("b"), value: new Uint8Array(1000) })))).toBe(true);
});

test("the branch counts that the present state selects, nested ones too", () => {
  const store = new Store();
  store.run(txn(put("a")));
  expect(store.grows(ifThere("a", [remove("a")], [put("a")]))).toBe(false);
  expect(store.grows(ifThere("b", [remove("b")], [put("b")]))).toBe(true);
  const nested = ifThere("b", [], [put("b")]) as Operation;
  expect(store.grows(ifThere("a", [nested], []))).toBe(true);
  expect(store.grows(ifThere("a", [], [nested]))).toBe(false);
});

test("a repeated write gets its first result, also when the store is full", () => {
  const store = new Store();
  const once = { key: "k", session: "", fingerprint: new Uint8Array(fingerprintBytes) };
  expect(store.grows(txn(put("a")), once)).toBe(true);
  store.run(txn(put("a")), once);
  expect(store.grows(txn(put("a")), once)).toBe(false);
});

test("after a deletion of everything at once, a write passes that lets compaction free its space", () => {
  const store = new Store();
  const large = (key: string): Operation => putOperation({ key: bytes(key), value: new Uint8Array(1000) });
  for (const key of ["a", "b", "c"]) store.run(txn(large(key)));
  store.makeRoom();
  expect(store.grows(txn(large("d")))).toBe(true);
  store.run(txn(deleteOperation(allKeys)));
  store.makeRoom();
  expect(store.grows(txn(large("d")))).toBe(false);
  expect(store.grows(txn(large("d"), large("e"), large("f")))).toBe(true);
  // Two others that were accepted just now need the same room.
  expect(store.grows(txn(large("d")), null, "full", 2100)).toBe(true);
  store.run(txn(large("d")));
  expect(store.grows(txn(large("e")))).toBe(true);
  const before = store.rows;
  store.makeRoom();
  expect(store.rows).toBeLessThan(before);
  expect(store.grows(txn(large("e")))).toBe(true);
});

test("a deletion of many keys needs room for a step", () => {
  const store = new Store();
  for (let at = 0; at < 2000; at += 100) {
    store.run(txn(...Array.from({ length: 100 }, (_, more) => put(`${at + more}`.padEnd(500, "k")))));
  }
  const deletion = encodeCommand({ body: txn(deleteOperation(allKeys)), idempotency: null });
  expect(store.machine.grows(deletion)).toBe(false);
  for (const isNext of [false, true]) {
    expect(store.machine.addedBytes(deletion, isNext, { timeMs: 0, rules: newestRules })).toBeLessThan(200_000);
  }
});

test("near the limit, deletions wait for the compaction of those before, and never for good", () => {
  const store = new Store();
  const parts = Array.from({ length: 40 }, (_, part) => `${part}/`);
  for (const part of parts) {
    for (let at = 0; at < 500; at += 100) {
      store.run(txn(...Array.from({ length: 100 }, (_, more) => put(`${part}${at + more}`))));
    }
  }
  const filled = store.rows;
  let most = 0;
  for (const part of parts) {
    const deletion = txn(deleteOperation(keysWithPrefix(bytes(part))));
    expect(store.grows(deletion)).toBe(false);
    if (store.grows(deletion, null, "nearly full")) store.makeRoom();
    expect(store.grows(deletion, null, "nearly full")).toBe(false);
    store.run(deletion);
    most = Math.max(most, store.rows);
  }
  expect(most).toBeLessThan(1.1 * filled);
  store.makeRoom();
  expect(store.rows).toBeLessThan(0.1 * filled);
});

test("after a deletion of long keys without values, writes pass again", () => {
  const store = new Store();
  const longKey = bytes("k".repeat(1000));
  store.run(txn(putOperation({ key: longKey, value: bytes("") })));
  store.run(txn(deleteOperation(allKeys)));
  store.makeRoom();
  expect(store.grows(txn(put("d")))).toBe(false);
});

test("idempotency keys go when the store is full and they take much of it, after nearly all history", () => {
  const store = new Store();
  const once = (at: number): Idempotency => ({ key: `k${at}`, session: "", fingerprint: new Uint8Array(32) });
  for (let at = 0; at < 3000; at += 1) store.run(txn(put("a")), once(at));
  store.makeRoom();
  expect(store.keys).toBe(3000);
  store.pass(hour);
  expect(store.machine.spaceCommand()).toBeNull();
  store.makeRoom(true);
  expect(store.keys).toBe(0);

  const large = (at: number): Operation => putOperation({ key: bytes(`${at}`), value: new Uint8Array(2000) });
  for (let at = 0; at < 10; at += 1) store.run(txn(large(at)), once(at));
  store.pass(hour);
  store.makeRoom(true);
  expect(store.keys).toBe(10);
  const inReserve = store.machine.spaceCommand(true, { timeMs: 2 * hour, rules: newestRules, isInReserve: true });
  expect(inReserve).toEqual(encodeCommand({ body: { kind: "trimIdempotency" }, idempotency: null }));
});

test("the oldest history goes first, until none is left", () => {
  const store = new Store();
  expect(store.machine.spaceCommand()).toBeNull();
  for (let count = 0; count < 100; count += 1) store.run(txn(put("a")));
  const commands = store.makeRoom();
  expect(commands).toBeGreaterThan(5);
  expect(commands).toBeLessThan(30);
});

test("the fuller a store is, the less it remembers of a deletion, and it says so", () => {
  const store = new Store();
  const once = { key: "k", session: "", fingerprint: new Uint8Array(fingerprintBytes) };
  const keys = Array.from({ length: 100 }, (_, at) => `key${at}`);
  store.run(txn(...keys.map((key) => putOperation({ key: bytes(key), value: new Uint8Array(1900) }))));
  store.makeRoom(true);
  const refusedAt = (body: CommandBody, idempotency: Idempotency | null): Level[] =>
    (["full", "nearly full", "reserve"] as const).filter((level) => store.grows(body, idempotency, level));
  const take = txn(...keys.slice(0, 20).map((key, at) => deleteOperation(span(key), at < 10 ? "values" : "none")));
  expect(refusedAt(take, once)).toEqual(["nearly full", "reserve"]);
  expect(refusedAt(take, null)).toEqual([]);
  expect(refusedAt(txn(remove("key0")), once)).toEqual(["reserve"]);
  expect(refusedAt(txn(deleteOperation(allKeys)), once)).toEqual([]);
  store.run(txn(remove("key99")));
  expect(store.verdict({ body: take, idempotency: once }, "nearly full")).toContain("no space to remember the result");
  expect(store.verdict({ body: take, idempotency: null }, "nearly full")).toContain("after a moment");
});

test("a repeated first line does not use the reserve for the keys of forgotten lines", () => {
  const store = new Store();
  const once = (key: string): Idempotency => ({ key, session: "", fingerprint: new Uint8Array(fingerprintBytes) });
  for (const key of ["first", "last"]) store.run(txn(put("a")), once(key));
  const command: Command = {
    body: txn(put("a")),
    idempotency: once("first"),
    isLine: true,
    laterKeys: ["forgotten", "last"],
  };
  expect([store.verdict(command, "nearly full"), store.verdict(command, "reserve")]).toEqual([false, true]);
});
