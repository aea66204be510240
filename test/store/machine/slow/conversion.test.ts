/** A store whose log reaches `liveRules`: its deleted keys move to a table of their own, and it stores the usages of quotas. */

import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { decodeCommand } from "../../../../src/store/model/command-codec.ts";
import type { Command, CommandBody } from "../../../../src/store/model/model.ts";
import { rulesAllow } from "../../../../src/store/model/capabilities.ts";
import { decisionRules, liveRules, newestRules } from "../../../../src/store/model/rules.ts";
import { Usages } from "../../../../src/store/machine/space/usage.ts";
import { indexLimits, log, type LogStep, query } from "../arbitraries.ts";
import { Expectations } from "../expectations.ts";
import { TestStore, tinyIndex } from "../harness.ts";
import { bytes, list, put, range, remove, txn } from "../requests.ts";

const timer = { body: { kind: "timer" }, idempotency: null, origin: null, passedMs: 0 } as const;

const keyOf = fc.constantFrom(...Array.from("abcdefgh"));
/** Keys come and go, as those of a queue do. */
const churn: fc.Arbitrary<LogStep[]> = fc.array(
  fc
    .record({
      body: fc.oneof(
        { weight: 5, arbitrary: keyOf.map((key) => txn([put(key, key)])) },
        { weight: 5, arbitrary: keyOf.map((key) => txn([remove(key)])) },
        { weight: 1, arbitrary: keyOf.map((key) => txn([remove(key, "z")])) },
        { weight: 1, arbitrary: fc.constant(timer.body) },
      ),
      newBatch: fc.boolean(),
      restart: fc.boolean(),
    })
    .map((step) => ({ ...timer, ...step })),
  { minLength: 30, maxLength: 60 },
);

function countOf(store: TestStore, rows: string): number {
  return store.sql.exec<{ count: number }>(`SELECT count(*) AS count FROM ${rows}`).toArray()[0]!.count;
}

const unmoved = (store: TestStore): number => countOf(store, "kv_keys WHERE version = 0");

function finishTimers(store: TestStore): number {
  let steps = 0;
  for (; (store.machine.nextTimerMs() ?? Number.POSITIVE_INFINITY) <= store.nowMs; steps += 1) store.run(timer.body);
  return steps;
}

test("nodes agree with the reference and each other wherever the rules change, and in the end no deleted key is left behind", async () => {
  const seen = { mixed: 0, fromHistory: 0, storedUsages: 0 };
  await fc.assert(
    fc.property(
      fc.oneof(log, churn),
      query,
      indexLimits,
      indexLimits,
      fc.nat(40),
      (steps, asked, index, merges, change) => {
        const expectations = new Expectations();
        const { reference, limits } = expectations;
        const { eraRows, deletedRows } = index;
        const one = new TestStore({ ...limits, index });
        const other = new TestStore({ ...limits, index: { ...merges, eraRows, deletedRows } });
        const exec = vi.spyOn(one.sql, "exec");
        const usage = { kind: "usage", prefixes: [bytes("a"), bytes("b")] } as const;
        let isRaised = false;
        for (const [at, step] of steps.entries()) {
          const applied = expectations.next(step);
          // The reference executes every command, so the rules change at the latest when a command needs it.
          isRaised ||= at >= change % steps.length || !rulesAllow(decisionRules, applied.command);
          one.rules = other.rules = isRaised ? newestRules : decisionRules;
          expect(other.apply([applied])).toEqual(one.apply([applied]));
          expect(other.machine.nextTimerMs()).toBe(one.machine.nextTimerMs());
          if (step.restart) other.restart();
          if (step.newBatch) one.machine.trimCache(0);
          expect(one.query(asked)).toEqual(reference.answer(asked));
          for (const store of [one, other]) expect(store.query(usage)).toEqual(reference.answer(usage));
          for (const back of [1, 2, 5]) {
            const past = { ...range("", "\0"), revision: Math.max(1, reference.revision - back) };
            for (const read of [past, { ...past, countOnly: true }, list({ revision: past.revision, reverse: true })]) {
              expect((back === 5 ? other : one).query(read)).toEqual(reference.answer(read));
            }
          }
          expect(countOf(other, "kv_keys JOIN kv_deleted USING (key)")).toBe(0);
          if (unmoved(one) > 0 && one.rows("kv_deleted") > 0) seen.mixed += 1;
          seen.storedUsages += other.rows("kv_usages");
        }
        for (const store of [one, other]) finishTimers(store);
        expect([unmoved(one), unmoved(other)]).toEqual([0, 0]);
        expect(other.state()).toEqual(one.state());
        expect(other.machine.digest("", 1e6)).toEqual(one.machine.digest("", 1e6));
        seen.fromHistory += exec.mock.calls.filter(([text]) => text.includes("CROSS JOIN kv_deleted AS d")).length;
      },
    ),
    { numRuns: 30 },
  );
  expect(Object.entries(seen).filter(([, count]) => count === 0)).toEqual([]);
}, 300_000);

/** A store of earlier rules that has deleted 200 keys, and never compacts. */
function muchUsed(options = {}): TestStore {
  const store = new TestStore({ index: { ...tinyIndex, deletedRows: 10 }, ...options });
  store.rules = decisionRules;
  for (let at = 0; at < 200; at += 1) for (const step of [put(`k${at}`, ""), remove(`k${at}`)]) store.run(txn([step]));
  store.machine.trimCache(0);
  return store;
}

test("earlier rules write nothing that 0.7.0 does not know", () => {
  const store = muchUsed();
  const origin = { author: "ann", quota: { prefixes: [], maxKeys: 100, maxBytes: 0 } };
  for (const key of "abcdef") {
    store.apply([{ command: { body: txn([put(key, "")]), idempotency: null, origin }, timeMs: store.nowMs }]);
  }
  expect(["kv_deleted", "kv_conversion", "kv_usages"].map((table) => store.rows(table))).toEqual([0, 0, 0]);
  expect([store.machine.nextTimerMs(), countOf(store, "kv_meta WHERE schema_version < 32")]).toEqual([null, 1]);
});

test("the deleted keys of earlier rules move in bounded steps, which continue after a start", () => {
  const store = muchUsed();
  store.rules = liveRules;
  store.run(txn([put("a", "")]));
  for (let left = 200; left > 0; left -= 10) {
    expect(unmoved(store)).toBe(left);
    store.restart();
    store.run(timer.body);
  }
  expect([unmoved(store), store.rows("kv_deleted"), finishTimers(store)]).toEqual([0, 200, 0]);
});

test("deleted keys count towards the limit of a transaction until they have moved, and then only at a past revision", () => {
  const store = muchUsed({ maxReadKeys: 10 });
  const statusOf = (revision: number): string =>
    store.run(txn([range("k", "l", { countOnly: true, revision }), put("a", "")])).status;
  store.rules = liveRules;
  for (let step = 0; step < 10; step += 1) store.run(timer.body);
  expect(statusOf(0)).toBe("refused");
  finishTimers(store);
  expect([statusOf(0), statusOf(5)]).toEqual(["txn", "refused"]);
});

test("a store that is short of space keeps its deleted keys where they are, until a compaction removes them", () => {
  let steps = 1;
  const store = muchUsed({ isNearlyShort: () => steps === 4 });
  store.rules = liveRules;
  const { revision } = store.run(txn([put("a", "")]));
  for (; store.machine.nextTimerMs() !== null; steps += 1) {
    store.run(decodeCommand(store.machine.timerCommand())!.body);
    store.restart();
  }
  expect([unmoved(store), store.rows("kv_deleted")]).toEqual([170, 30]);
  store.run({ kind: "compact", revision });
  finishTimers(store);
  expect([unmoved(store), store.rows("kv_deleted")]).toEqual([0, 0]);
});

test("a start counts no key of a large quota, also after a compaction, a large deletion within it, and a recovery", () => {
  const store = new TestStore({ index: { ...tinyIndex, maxRecentRows: 500, deletedRows: 5 } });
  const origin = { author: "ann", quota: { prefixes: [bytes("q/")], maxKeys: 100, maxBytes: 0 } };
  const write = (body: CommandBody): string => {
    const command: Command = { body, idempotency: null, origin };
    return store.apply([{ command, timeMs: store.nowMs }])[0]!.status;
  };
  for (let at = 100; at < 200; at += 1) write(txn([put(`q/${at}`, "v")]));
  const counted = vi.spyOn(Usages.prototype, "ofRange");
  const events = [
    () => store.run(txn([put("q/100", "other")])),
    () => store.run({ kind: "compact", revision: store.run(txn([put("q/101", "")])).revision }),
    () => store.run(txn([remove("q/12", "q/13"), ...Array.from("0123456789", (end) => put(`q/x${end}`, ""))])),
    () => store.database.transaction(() => store.machine.recovered()),
  ];
  for (const event of events) {
    store.restart();
    event();
    store.restart();
    counted.mockClear();
    expect([write(txn([put("q/199", "w")])), counted.mock.calls]).toEqual(["txn", []]);
    expect(write(txn([put("q/one too many", "")]))).toBe("refused");
    expect(store.query({ kind: "usage", prefixes: [bytes("q/")] })).toMatchObject({ keys: 100 });
    finishTimers(store);
  }
  counted.mockRestore();
});
