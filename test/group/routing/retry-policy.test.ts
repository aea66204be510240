/** Tests the decisions of a request, as tables of cases. */

import { expect, test } from "vitest";
import {
  abandons,
  afterDiscovery,
  afterLeaderAttempt,
  afterNodeAttempt,
  attemptMsOf,
  type CallKind,
  type Discovered,
  firstState,
  needsRecords,
  type OpenAttempt,
  promisesRetry,
  type RetryDecision,
} from "../../../src/group/routing/retry-policy.ts";
import { timedOut, unreachable, type Unserved } from "../../../src/group/routing/transport/node-call.ts";
import type { RefusalCode } from "../../../src/node/protocol/calls.ts";

const position = { node: "n1", term: "1", index: "1", leader: null, generation: 0 };
const refused = (code: RefusalCode, ambiguous = false): Unserved => ({
  kind: "refusal",
  refusal: { code, message: "no", ambiguous },
  position,
});

function summary({ state, next }: RetryDecision): string {
  return (
    (typeof next === "string" ? `${next} ${state.failure}` : `fail ${next.code}`) +
    (state.ambiguous ? ", ambiguous" : "")
  );
}

test.each<[CallKind, number, number, number, boolean]>([
  ["keyedWrite", 1, 4421, 2211, false],
  ["keyedWrite", 1, 10_000, 2500, true],
  ["keyedWrite", 1, 1500, 1000, false],
  ["keyedWrite", 1, 7, 7, false],
  ["keyedWrite", 100_000, 30_000, 10_000, false],
  ["keylessWrite", 1, 2500, 2500, false],
  ["unrepeatable", 1, 10_000, 10_000, false],
])("the first attempt of a %s of %i bytes with %i ms takes up to %i", (kind, bytes, timeoutMs, attemptMs, promises) => {
  expect(attemptMsOf(kind, firstState(bytes), timeoutMs)).toBe(attemptMs);
  expect(promisesRetry(kind, attemptMs)).toBe(promises);
});

test.each<[CallKind, string, Unserved, number]>([
  ["read", "retry timeout", timedOut, 10_000],
  ["read", "retry unavailable", unreachable, 2500],
  ["read", "retry overloaded", { kind: "overloaded" }, 2500],
  ["confirmation", "retry timeout", refused("timeout", true), 5000],
  ["commandStream", "retry timeout", timedOut, 2500],
  ["keyedWrite", "retry timeout, ambiguous", timedOut, 5000],
  ["keyedWrite", "retry overloaded, ambiguous", { kind: "overloaded" }, 2500],
  ["keyedWrite", "fail store_full", refused("store_full"), 2500],
  ["keyedWrite", "retry no_leader", refused("deleted"), 2500],
  ["keylessWrite", "retry unavailable, ambiguous", unreachable, 30_000],
  ["unrepeatable", "giveUp unavailable, ambiguous", unreachable, 30_000],
  ["unrepeatable", "retry no_leader", refused("not_leader"), 30_000],
])("a %s at the leader: %s", (kind, expected, result, nextMs) => {
  const decision = afterLeaderAttempt(kind, firstState(), result, 30_000);
  expect([summary(decision), attemptMsOf(kind, decision.state, 30_000)]).toEqual([expected, nextMs]);
});

test("a refusal does not end the ambiguity of an earlier attempt", () => {
  const { state } = afterLeaderAttempt("keyedWrite", firstState(), timedOut, 5000);
  expect(summary(afterLeaderAttempt("keyedWrite", state, refused("not_leader"), 5000))).toBe(
    "retry no_leader, ambiguous",
  );
});

test.each<[RefusalCode, string]>([
  ["overloaded", "retry overloaded"],
  ["deleted", "retry group_deleted"],
  ["future_index", "fail future_index"],
])("a read that one of several nodes refuses as %s: %s", (code, expected) => {
  expect(summary(afterNodeAttempt("read", firstState(), refused(code)))).toBe(expected);
});

const silence: Discovered = {
  leader: undefined,
  failure: "unavailable",
  overloaded: false,
  platform: undefined,
  answered: [],
  failed: [timedOut],
  silent: null,
  isResting: false,
  restarted: undefined,
  hasMajority: false,
  isRolledBack: false,
};

test.each<[Partial<Discovered>, string, number]>([
  [{}, "retry unavailable", 1200],
  [{ failure: "no_leader" }, "retry no_leader", 600],
  [{ failure: "no_leader", silent: "n1" }, "retry unavailable", 600],
  [{ failure: "group_deleted" }, "giveUp group_deleted", 600],
  [{ isRolledBack: true }, "fail unavailable", 600],
])("a discovery with %j: %s", (found, expected, nextMs) => {
  const decision = afterDiscovery(firstState(), { ...silence, ...found }, 600);
  expect([summary(decision), decision.state.discoveryLimitMs]).toEqual([expected, nextMs]);
});

test.each([
  [600, 10_000, false],
  [1800, 10_000, true],
  [600, 2000, true],
])("after %i of %i ms of silence, the records are read: %s", (passedMs, timeoutMs, expected) => {
  expect(needsRecords(silence, passedMs, timeoutMs)).toBe(expected);
});

test.each<[CallKind, Partial<OpenAttempt>, boolean]>([
  ["keyedWrite", { isDoubted: true }, false],
  ["keyedWrite", { hasSuccessor: true }, false],
  ["keyedWrite", { hasSuccessor: true, isDoubted: true }, true],
  ["confirmation", { hasSuccessor: true }, true],
  ["unrepeatable", { hasSuccessor: true, isDoubted: true }, false],
  ["read", { hasSuccessor: true, isDoubted: true }, true],
  ["keylessWrite", { isDeposed: true }, false],
  ["keylessWrite", { isDeposed: true, passedMs: 2500 }, true],
  ["keylessWrite", { isBlocking: true, passedMs: 2500 }, true],
])("an open %s with %j is abandoned: %s", (kind, evidence, expected) => {
  const none = { isDoubted: false, hasSuccessor: false, isDeposed: false, isBlocking: false };
  expect(abandons({ kind, passedMs: 1000, ...none, ...evidence })).toBe(expected);
});
