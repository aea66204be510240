/** The results that the store predicts for puts in a row. `TestStore.apply` compares each with the applied one. */

import { expect, test, vi } from "vitest";
import { idempotencyRings, repetitionWindowMs } from "../../../src/store/model/limits.ts";
import {
  type Command,
  fingerprintBytes,
  noLease,
  type Operation,
  type Origin,
} from "../../../src/store/model/model.ts";
import { exactRules, firstRules, newestRules } from "../../../src/store/model/rules.ts";
import { Random } from "../../simulation/core/random.ts";
import { extent } from "../../harness/extent.ts";
import { TestStore, tinyIndex } from "./harness.ts";
import { bytes, increment, put, remove, txn } from "./requests.ts";

const idempotencyKeys = 4;
const slots = idempotencyKeys * idempotencyRings;

function write(operation: Operation, key: string | null = null, more: Partial<Command> = {}): Command {
  const idempotency = key === null ? null : { key, session: "", fingerprint: new Uint8Array(fingerprintBytes) };
  return { body: txn([operation]), idempotency, ...more };
}

function limitedTo(maxKeys: number, maxBytes = 0): { origin: Origin } {
  return { origin: { author: "ann", quota: { prefixes: [bytes("q/")], maxKeys, maxBytes } } };
}

/** Applies commands together, and returns how many of them were predicted, and how each has ended. */
function inRow(store: TestStore, commands: readonly Command[], afterMs = 0): { predicted: number; ends: string[] } {
  const spy = vi.spyOn(store.machine, "predictAfter");
  const timeMs = store.nowMs + afterMs;
  const results = store.apply(commands.map((command) => ({ command, timeMs })));
  const predicted = spy.mock.calls.length === 0 ? 0 : 1 + spy.mock.results.filter(({ value }) => value !== null).length;
  spy.mockRestore();
  return { predicted, ends: results.map((one) => (one.status === "refused" ? one.refusal.reason : "done")) };
}

/** Returns the lease id that the store will choose after `count` others. */
function leaseIdAhead(store: TestStore, count: number): string {
  const { id } = store.run({ kind: "leaseGrant", id: noLease, ttlMs: 1000 }) as { id: string };
  return String(Number(id) + 1 + count);
}

test("the client's puts are predicted, with their idempotency keys and their author", () => {
  const origin = { author: "ann", quota: null };
  const puts = [1, 2, 3, 4].map((count) => write(put(`k${count}`, "v"), `c-${count}`, { origin }));
  expect(inRow(new TestStore(), puts).predicted).toBe(4);
});

test("puts of one key are predicted, whether it is new, present or deleted", () => {
  const store = new TestStore();
  inRow(store, [write(put("present", "")), write(put("deleted", "")), write(remove("deleted"))]);
  const puts = ["new", "present", "deleted"].map((key) => write(put(key, "v")));
  expect(inRow(store, [...puts, ...puts, ...puts]).predicted).toBe(9);
});

test("puts with a TTL are predicted with their lease ids, also if they replace each other", () => {
  const puts = [5000, 0, 1, 5000, 5000, 0].map((ttlMs, at) => write(put(`k${at % 2}`, "v", { ttlMs })));
  const store = new TestStore();
  // The first command of a store draws its lease ids.
  store.run({ kind: "timer" });
  expect([inRow(store, puts).predicted, inRow(store, puts, 10_000).predicted]).toEqual([6, 6]);
});

test("a put with a TTL is not predicted if the next lease id is in use", () => {
  const store = new TestStore();
  store.run({ kind: "leaseGrant", id: leaseIdAhead(store, 2), ttlMs: 5000 });
  const puts = ["a", "b", "c"].map((key) => write(put(key, "v", { ttlMs: 5000 })));
  expect(inRow(store, puts).predicted).toBe(2);
});

test("no put is predicted after an expiry, which may raise the revision", () => {
  const store = new TestStore();
  inRow(store, [write(put("a", "1", { ttlMs: 1000 }))]);
  const expiry: Command = { body: { kind: "timer" }, idempotency: null };
  expect(inRow(store, [write(put("b", "1")), expiry, write(put("a", "2"))], 2000).predicted).toBe(1);
});

test("a put that repeats the idempotency key of a waiting one is not predicted", () => {
  const [first, other] = [write(put("a", "1"), "c-1"), write(put("b", "1"), "c-2")];
  expect(inRow(new TestStore(), [first, other, first]).predicted).toBe(2);
});

test("no put is predicted after the repetition of an applied one, which raises no revision", () => {
  const store = new TestStore();
  inRow(store, [write(put("a", "1"), "c-1")]);
  expect(inRow(store, [write(put("a", "1"), "c-1"), write(put("b", "1"), "c-2")]).predicted).toBe(1);
});

test("a put of a session that has expired is not predicted", () => {
  const { body, idempotency } = write(put("b", "1"), "1");
  const late = { body, idempotency: { ...idempotency!, session: "gone" } };
  expect(inRow(new TestStore(), [write(put("a", "1")), late])).toEqual({
    predicted: 1,
    ends: ["done", "session_expired"],
  });
});

test("the first line of a sequence is not predicted, because a later line may show that it was decided", () => {
  const store = new TestStore();
  inRow(store, [write(put("b", "1"), "second", { isLine: true })]);
  const first = write(put("c", "1"), "first", { isLine: true, laterKeys: ["second"] });
  expect(inRow(store, [write(put("a", "1")), first])).toEqual({ predicted: 1, ends: ["done", "result_forgotten"] });
});

test("a put is not predicted if the waiting ones fill the ring of idempotency keys", () => {
  const store = new TestStore({ idempotencyKeys });
  const keyed = (name: string): Command => write(put("a", "1"), name);
  for (let count = 2; count < slots; count += 1) inRow(store, [keyed(`old ${count}`)]);
  expect(inRow(store, ["x", "y", "z"].map(keyed))).toEqual({ predicted: 2, ends: ["done", "done", "too_many_keys"] });
  expect(inRow(store, ["u", "v", "w"].map(keyed), repetitionWindowMs).predicted).toBe(3);
});

test("a put is not predicted if a waiting one moves a run with a recent key into its slot", () => {
  const store = new TestStore({ idempotencyKeys });
  const keyed = (name: string): Command => write(put("a", "1"), name);
  // The row of the run stays in the first slot, with the time of its first key.
  inRow(store, [keyed("c-1")]);
  inRow(store, [keyed("c-2")], repetitionWindowMs);
  for (let count = 2; count < slots; count += 1) inRow(store, [keyed(`other ${count}`)]);
  expect(inRow(store, ["x", "y"].map(keyed))).toEqual({ predicted: 1, ends: ["done", "too_many_keys"] });
});

test("more puts in a row than the ring has slots are not all predicted", () => {
  const puts = Array.from({ length: slots + 1 }, (_, count) => write(put("a", "1"), `key ${count}`));
  const { predicted, ends } = inRow(new TestStore({ idempotencyKeys }), puts);
  expect([predicted < slots, ends.at(-1)]).toEqual([true, "too_many_keys"]);
});

test.each([
  ["keys", limitedTo(2)],
  ["bytes", limitedTo(0, 250)],
])("puts are predicted only while all of them fit into a quota of %s", (_, limit) => {
  const value = "v".repeat(100);
  // The first put is that of a caller without a quota.
  const puts = [write(put("q/a", value)), ...["q/b", "q/c"].map((key) => write(put(key, value), null, limit))];
  expect(inRow(new TestStore(), puts)).toEqual({ predicted: 2, ends: ["done", "done", "quota_exceeded"] });
});

const absent = { key: bytes("new"), rangeEnd: null, target: "version", result: "equal", operand: 0 } as const;

test.each<[string, (lease: string) => Command]>([
  ["keeps its lease", () => write(put("a", "3", { ignoreLease: true }))],
  ["returns the previous item", () => write(put("new", "3", { previous: "values" }))],
  ["names the lease of a replaced key", (lease) => write(put("a", "3", { lease }))],
  ["keeps its value", () => write(put("a", "", { ignoreValue: true }))],
  ["has a condition", () => ({ body: txn([put("b", "3")], [absent]), idempotency: null })],
  ["has a second operation", () => ({ body: txn([put("b", "3"), put("c", "3")]), idempotency: null })],
])("a put that %s is not predicted after others", (_, last) => {
  const store = new TestStore();
  const result = store.run(txn([put("a", "1", { ttlMs: 5000 })]));
  const { lease } = (result as unknown as { txn: { results: [{ lease: string }] } }).txn.results[0];
  expect(inRow(store, [write(put("a", "2")), write(put("new", "2")), last(lease)]).predicted).toBe(2);
});

test.each([newestRules, exactRules, firstRules])(
  "by rules %i, random rows of puts near a full ring and a full quota get their predicted results",
  (rules) => {
    const random = new Random(rules, "sure puts");
    const store = Object.assign(new TestStore({ idempotencyKeys, index: tinyIndex, rememberedBytes: 600 }), { rules });
    const sent: Command[] = [];
    const next = (): Command => {
      if (sent.length > 0 && random.chance(0.06)) return random.pick(sent.slice(-60));
      const key = `${random.pick(["q/", "r/"])}${random.below(8)}`;
      const rare = [remove("q/", "q0"), remove(key), increment("n", "1")];
      const ttlMs = random.pick([0, 0, 1, 60_000]);
      const operation = random.chance(0.1) ? random.pick(rare) : put(key, "v".repeat(random.below(60)), { ttlMs });
      const name = random.pick([null, `a-${sent.length + 1}`, `b-${sent.length + 1}`, `key ${sent.length}`]);
      const hasQuota = rules !== firstRules && random.chance(0.3);
      sent.push(write(operation, name, hasQuota ? limitedTo(random.pick([0, 6]), random.pick([0, 300])) : {}));
      return sent.at(-1)!;
    };
    const ends = new Set<string>();
    let predicted = 0;
    for (let round = 0; round < extent({ share: 400, all: 20_000 }); round += 1) {
      const row = inRow(
        store,
        Array.from({ length: 2 + random.below(6) }, next),
        Math.round(random.exponential(10_000)),
      );
      predicted += Math.max(0, row.predicted - 1);
      for (const end of row.ends) ends.add(end);
      if (random.chance(0.05)) store.run({ kind: random.pick(["timer", "trimIdempotency"] as const) });
      if (random.chance(0.05)) store.run({ kind: "leaseGrant", id: leaseIdAhead(store, random.below(5)), ttlMs: 1000 });
      if (random.chance(0.02)) store.restart();
    }
    expect(predicted).toBeGreaterThan(300);
    expect([...ends]).toEqual(expect.arrayContaining(rules === firstRules ? [] : ["too_many_keys", "quota_exceeded"]));
  },
);
