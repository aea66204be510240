/** Tests which rules allow each command, and that a field without its rules does not compile. */

import { expect, expectTypeOf, test } from "vitest";
import {
  commandFields,
  compareFields,
  type FieldRules,
  fieldsByKind,
  rulesAllow,
} from "../../../src/store/model/capabilities.ts";
import { maxValueBytes } from "../../../src/store/model/limits.ts";
import type { Command, CommandBody } from "../../../src/store/model/model.ts";
import { type Capability, newestRules, since } from "../../../src/store/model/rules.ts";
import { bytes, increment, put, range, remove, txn } from "../machine/requests.ts";

const plain = txn([put("a", "1"), range("a"), remove("b"), increment("c", "1")]);
const limited = increment("c", "1", { max: "5" });
const waiter = { kind: "waiter", key: bytes("a"), rangeEnd: bytes("b"), createRevision: 2 } as const;
const window = { name: bytes("a"), windowMs: 1000, sliding: false };

// Logs of released versions have these commands, so none of the numbers may change.
test.each<[string, number, CommandBody, Partial<Command>?]>([
  ["a transaction of plain operations", 0, plain],
  ["a limit of the result", 0, plain, { maxAnswerBytes: 100 }],
  ["a timer", 0, { kind: "timer" }],
  ["a revocation", 0, { kind: "leaseRevoke", id: "1" }],
  ["an origin", 4, plain, { origin: { author: "a", quota: null } }],
  ["an increment with limits", 4, txn([limited])],
  ["an increment with limits in a nested failure branch", 4, txn([txn([], [], [limited])])],
  ["trimming idempotency keys", 5, { kind: "trimIdempotency" }],
  ["a line", 6, plain, { isLine: true, laterKeys: ["b"] }],
  ["a command with an id", 6, plain, { hasId: true }],
  ["a large value", 6, txn([put("a", "", { value: new Uint8Array(maxValueBytes + 1) })])],
  ["a timer with grace", 6, { kind: "timer", graceMs: 0 }],
  ["a revocation that spares keys", 6, { kind: "leaseRevoke", id: "1", spared: [] }],
  ["a checked revocation", 12, { kind: "leaseRevoke", id: "1", holder: { key: new Uint8Array(1), createRevision: 2 } }],
  ["trimming sessions", 6, { kind: "trimSessions", ids: [], upTo: 0 }],
  ["reclaiming space", 6, { kind: "reclaim" }],
  ["raising the revision", 6, { kind: "raise", revision: 9 }],
  ["a waiter that leaves", 6, { ...waiter, action: "leave" }],
  ["a waiter that gives up", 8, { ...waiter, action: "giveUp", slots: 1 }],
  ["a rate limit", 8, { kind: "limit", ...window, action: "take", max: 1, cost: 1 }],
  ["stopping the conversion", 9, { kind: "stopConversion" }],
  ["expiring idempotency keys", 11, { kind: "expireIdempotency", beforeMs: 1 }],
])("%s is allowed from rules %i on", (...[, first, body, more]) => {
  const all = Array.from({ length: newestRules + 1 }, (_, rules) => rules);
  expect(all.filter((rules) => rulesAllow(rules, { body, idempotency: null, ...more }))).toEqual(all.slice(first));
});

test("newestRules has every capability, because the store checks no command under those rules", () => {
  expect(newestRules).toBe(Math.max(...Object.values(since)));
});

type Need = Capability | null;
interface Table {
  readonly [field: string]: Need | readonly [Need, Table];
}

/** The first rules that allow each field of a table. A field needs at least the rules of its kind, and of the object around it. */
function firstRulesIn(table: Table, outer = 0): number[] {
  const rulesOf = (need: Table[string] | undefined): number => (typeof need === "string" ? since[need] : 0);
  const least = Math.max(outer, rulesOf(table["kind"]));
  return Object.values(table).flatMap((row) => {
    const [need, inner] = typeof row === "object" && row !== null ? row : [row, {}];
    const rules = Math.max(least, rulesOf(need));
    return [rules, ...firstRulesIn(inner, rules)];
  });
}

// The compiler accepts any capability in a row. Released nodes have its rules, but can't decode a field that was added later.
test("a new field needs new rules: released rules allow no more fields than when they were released", () => {
  const all = [commandFields, compareFields, ...Object.values(fieldsByKind)].flatMap((table) => firstRulesIn(table));
  const released = [56, 0, 0, 0, 10, 1, 16, 0, 8, 1, 0];
  expect(released.map((_, rules) => all.filter((first) => first === rules).length)).toEqual(released);
});

// The compiler checks these, in `npm run check`.
test("a table compiles only with a row for each field, and with a capability for each optional one", () => {
  type Step = { readonly key: Uint8Array };
  type Added = { readonly initial?: string };

  expectTypeOf<{ key: null; initial: "lines" }>().toExtend<FieldRules<Step & Added>>();
  expectTypeOf<{ key: null }>().not.toExtend<FieldRules<Step & Added>>();
  expectTypeOf<{ key: null }>().not.toExtend<FieldRules<Step & Required<Added>>>();
  expectTypeOf<{ key: null }>().not.toExtend<FieldRules<Step | (Step & Added)>>();
  expectTypeOf<{ key: null; initial: null }>().not.toExtend<FieldRules<Step & Added>>();

  expectTypeOf<{ inner: [null, { key: null }] }>().toExtend<FieldRules<{ inner: Step }>>();
  expectTypeOf<{ inner: [null, { key: null }] }>().not.toExtend<FieldRules<{ inner: Step & Added }>>();
});
