/** Tests that calls through a binding count in the memory of their isolate. */

import { beforeEach, expect, test, vi } from "vitest";
import { holdingAnswers, parsedBytes, reserveResult } from "../../../src/store/binding/call-memory.ts";
import { getMany, list } from "../../../src/store/binding/reading.ts";
import { type BindingProps, openStore } from "../../../src/store/binding/session.ts";
import { openRaftWatch } from "../../../src/store/binding/watch.ts";
import { copy, put, transact } from "../../../src/store/binding/writing.ts";
import type { StoreClient } from "../../../src/store/service/store.ts";
import { maxOpenRequests } from "../../../src/support/memory/memory.ts";
import { pause } from "../../../src/support/time/time.ts";
import { FakeNamespace } from "../../group/fake-namespace.ts";
import { useBudget } from "../../harness/use-budget.ts";

beforeEach(() => void vi.spyOn(console, "log").mockReturnValue());

const large = "x".repeat(100_000);

function storeOf(nodes: FakeNamespace, timeoutMs: number): StoreClient {
  const context = { props: { timeoutMs }, waitUntil: () => undefined };
  return openStore(nodes.env(), context as unknown as ExecutionContext<BindingProps>);
}

test.each<[string, (store: StoreClient) => Promise<unknown>]>([
  ["text", (store) => put(store, "a", large, {})],
  ["array of bytes", (store) => put(store, "a", new Uint8Array(large.length), {})],
  ["stream", (store) => put(store, "a", new Blob([large]).stream(), {})],
  ["transaction", (store) => transact(store, { success: [{ put: { key: "a", value: large } }] }, {})],
])("a large %s waits for memory, and short calls go on", async (_, write) => {
  const [budget, nodes] = [useBudget(), new FakeNamespace()];
  const taken = budget.share("bodies");
  taken.hold(budget.limitBytes, Number.POSITIVE_INFINITY);
  const patient = storeOf(nodes, 60_000);
  const waiting = write(patient);
  await expect(write(storeOf(nodes, 20))).rejects.toMatchObject({ code: "overloaded", ambiguous: false });
  expect(await put(patient, "a", "short", {})).toMatchObject({ created: true });
  taken.release();
  await waiting;
  expect([budget.usedBytes("bodies"), budget.usedBytes("arguments")]).toEqual([0, 0]);
});

const keys = (count: number, length: number): string[] => Array.from({ length: count }, () => "k".repeat(length));
const repeated = (length: number, value: object) => Array.from({ length }, () => value);
const puts = (count: number) => ({ success: keys(count, 1).map((key, at) => ({ put: { key: key + at, value: "" } })) });

test.each<[string, "bodies" | "shortBodies", (store: StoreClient) => Promise<unknown>]>([
  ["a short value", "shortBodies", (store) => put(store, "a", "x".repeat(2000), {})],
  ["a short transaction", "shortBodies", (store) => transact(store, puts(20), {})],
  ["a read of many keys", "shortBodies", (store) => getMany(store, keys(100, 1), {})],
  ["a read of long keys", "bodies", (store) => getMany(store, keys(100, 2000), {})],
  ["the copy of a prefix", "bodies", (store) => copy(store, false, { prefix: "a" }, "b", {})],
])("%s counts with the %s, and tiny calls go on", async (_, use, call) => {
  const [budget, nodes] = [useBudget(), new FakeNamespace()];
  const patient = storeOf(nodes, 60_000);
  const taken = budget.share(use);
  taken.hold(budget.limitBytes, Number.POSITIVE_INFINITY);
  await put(patient, "a", "tiny", {});
  await getMany(patient, ["a"], {});
  await expect(call(storeOf(nodes, 20))).rejects.toMatchObject({ code: "overloaded", ambiguous: false });
  taken.release();
  await call(patient);
  expect([budget.usedBytes(use), budget.usedBytes("arguments")]).toEqual([0, 0]);
});

test("a call is refused while too many are open", async () => {
  const [{ requests }, store] = [useBudget(), storeOf(new FakeNamespace(), 60_000)];
  for (let count = 1; count < maxOpenRequests; count += 1) requests.enter();
  const call = () => holdingAnswers(store, [], (held) => list(held, {}));
  const last = call();
  await expect(call()).rejects.toMatchObject({ code: "overloaded", ambiguous: false });
  await last;
  await call();
});

test("of a crowd of calls, those are refused whose arguments have no memory to wait in", async () => {
  useBudget(1_100_000);
  const store = storeOf(new FakeNamespace(), 60_000);
  const calls = await Promise.allSettled(Array.from({ length: 5 }, () => put(store, "a", large, {})));
  expect(calls.map(({ status }) => status).join()).toBe("fulfilled,fulfilled,fulfilled,rejected,rejected");
});

test("a wide result waits for memory: a read in vain, and a write gets it all the same", async () => {
  const [budget, nodes] = [useBudget(), new FakeNamespace()];
  const store = storeOf(nodes, 60_000);
  const metadata = Array.from({ length: 300 }, () => ({}));
  for (const key of "abcd") await put(store, key, "", { metadata });
  const all = { get: { all: true } } as const;
  const taken = budget.share("responses");
  taken.hold(budget.limitBytes, Number.POSITIVE_INFINITY);
  const hasty = <Value>(work: (held: StoreClient) => Promise<Value>) =>
    holdingAnswers(store.withTimeout(20), [], (held) => work(held.withTimeout(60_000)));
  const waiting = holdingAnswers(store, [], async (held) => [await list(held, {}), budget.usedBytes("responses")]);
  await expect(hasty((held) => list(held, {}))).rejects.toMatchObject({ code: "overloaded" });
  await expect(hasty((held) => transact(held, { success: [all] }, {}))).rejects.toMatchObject({ code: "overloaded" });
  expect((await hasty((held) => list(held, { limit: 3 }))).entries).toHaveLength(3);
  const write = { success: [{ put: { key: "e", value: "" } }, all] };
  expect((await hasty((held) => transact(held, write, {}))).results[1]).toMatchObject({ count: 5 });
  taken.release();
  expect((await waiting)[1]).toBe(4 * (600 + 301 * 64));
  expect(budget.usedBytes("responses")).toBe(0);
});

test("wide changes of a watch wait for memory, and count until its next call", async () => {
  const budget = useBudget(500_000);
  const store = storeOf(new FakeNamespace(), 60_000);
  const open = () => openRaftWatch(store, { prefix: "k" });
  const [first, second, third] = [await open(), await open(), await open()];
  const metadata = Array.from({ length: 300 }, () => ({}));
  await transact(
    store,
    { success: ["k1", "k2", "k3", "k4"].map((key) => ({ put: { key, value: "", metadata } })) },
    {},
  );
  await first.next();
  const waiting = [second.next(), third.next()];
  expect(await Promise.race([...waiting, pause(30)])).toBeUndefined();
  third.close();
  const last = first.next();
  expect(await Promise.all(waiting)).toMatchObject([{ changes: { length: 4 } }, null]);
  for (const watch of [first, second]) watch.close();
  expect([await last, budget.usedBytes("events")]).toEqual([null, 0]);
});

test.for([false, true])("a result that no isolate could hold is refused (written: %s)", async (ambiguous) => {
  const bytes = useBudget().limitBytes + 1;
  const reserved = holdingAnswers(storeOf(new FakeNamespace(), 1), [], (held) => reserveResult(held, bytes, ambiguous));
  await expect(reserved).rejects.toMatchObject({ code: "answer_too_large", ambiguous });
});

test.each([
  ['{"a1000":1}', 64],
  ['{"1000":1}', 12_064],
  ['{"2000":{},"1000":{}}', 24_192],
  ['{"1":1,"2":1,"3":1}', 100],
  ['{"2026":1}', 64],
  ['{"1000":"{"}', 12_128],
  [String.raw`{"a":"\"}","\u0031000":1}`, 12_064],
])("%s counts as the %i bytes that RPC builds for it", (json, bytes) => {
  expect([parsedBytes(json), parsedBytes(new TextEncoder().encode(json))]).toEqual([bytes, bytes]);
});

test.each([
  ["numbers as names", Array.from({ length: 90 }, () => ({ 1000: 1 })), 1_000_000],
  ["empty objects", Array.from({ length: 330 }, () => ({})), 20_000],
  ["one object many times", repeated(100, puts(100)), 5_000_000],
  ["a field that nothing reads", { body: large }, large.length],
  ["a match", /x/.exec(large), large.length],
  ["an error", new Error("failed", { cause: large }), large.length],
  ["short keys", keys(100, 1), 20_000],
  ["long keys", keys(2, 2000), 12_000],
  ["a view of a large buffer", new Uint8Array(1_000_000).subarray(0, 1), 1_000_000],
])("an argument with %s counts with its call", async (_, argument, heapBytes) => {
  const [{ requests }, store] = [useBudget(), storeOf(new FakeNamespace(), 60_000)];
  const counted = (given: unknown) => holdingAnswers(store, [given], async () => requests.bytes);
  expect((await counted(argument)) - (await counted("a"))).toBeGreaterThan(heapBytes);
});

const nested = (levels: number, width: number): object =>
  levels === 0 ? {} : { success: repeated(width, { txn: nested(levels - 1, width) }) };
const withMetadata = (metadata: unknown) => ({ success: [{ put: { key: "a", value: "", metadata } }] });
const circle = { success: [] as object[] };
circle.success.push({ txn: circle });

test.each([
  ["a trillion operations", nested(6, 100), "too_large"],
  ["200,000 operations", nested(3, 60), "too_many_operations"],
  ["bytes as an operation", { success: [new Uint8Array(30e6)] }, "invalid_body"],
  ["a number of a million digits", withMetadata(1n << 4_000_000n), "too_large"],
  ["itself", circle, "too_many_operations"],
  ["one value many times", { success: repeated(1000, { put: { key: "a", value: large } }) }, "too_large"],
  ["a list of holes as metadata", withMetadata(Array(1e9)), "too_large"],
  ["an array of bytes as metadata", withMetadata(new Uint8Array(30e6)), "invalid_body"],
])("a transaction with %s is refused before it is expanded", async (_, txn, code) => {
  const [{ requests }, store] = [useBudget(), storeOf(new FakeNamespace(), 60_000)];
  await expect(holdingAnswers(store, [txn], (held) => transact(held, txn as never, {}))).rejects.toMatchObject({
    code,
  });
  expect(requests.bytes).toBe(0);
});

test("metadata with a short JSON is stored, whatever else it refers to", async () => {
  const store = storeOf(new FakeNamespace(), 60_000);
  await put(store, "a", "1", { metadata: /x/.exec(large.repeat(10)) });
  expect(await getMany(store, ["a"], {})).toMatchObject([{ metadata: ["x"] }]);
});
