/** The leases that keys had at past revisions. */

import { expect, test } from "vitest";
import { decodeCommand } from "../../../../src/store/model/command-codec.ts";
import type { CommandBody } from "../../../../src/store/model/model.ts";
import type { LeaseTerms } from "../../../../src/store/model/query-model.ts";
import { exactRules, leanRules, writtenRules } from "../../../../src/store/model/rules.ts";
import { leaseRunsVersion, liveVersion, schemaVersion } from "../../../../src/store/machine/schema.ts";
import { TestStore, tinyIndex } from "../harness.ts";
import { bytes, onward, put, remove, txn } from "../requests.ts";

function leasesAt(store: TestStore, keys: readonly string[], revision: number): readonly (LeaseTerms | null)[] {
  const answer = store.query({ kind: "pastLeases", keys: keys.map((key) => ({ key: bytes(key), revision })) });
  if (answer.status !== "pastLeases") throw new Error(answer.status);
  return answer.leases;
}

/** Runs the timer commands that are due now. */
function settle(store: TestStore): void {
  while ((store.machine.nextTimerMs() ?? Number.POSITIVE_INFINITY) <= store.nowMs) {
    store.run(decodeCommand(store.machine.timerCommand())!.body);
  }
}

const keys = ["a", "b", "c", "d", "e", "own"];
const removal = txn([{ ...remove("a"), rangeEnd: onward }]);
const revocation = { kind: "leaseRevoke", id: "7" } as const;

const changes: [string, readonly CommandBody[]][] = [
  ["puts", [txn(keys.map((key) => put(key, "2")))]],
  ["a large deletion", [removal]],
  ["a revocation", [revocation]],
  ["a revocation during a large deletion", [removal, revocation]],
  ["another lease with the same id", [revocation, { kind: "leaseGrant", id: "7", ttlMs: 1000 }, txn([put("c", "2")])]],
];

test.each(
  [writtenRules, leanRules].flatMap((rules) => changes.map(([name, bodies]) => [rules, name, bodies] as const)),
)("under rules %i a lease is known after %s, until its rows are compacted", (rules, _, bodies) => {
  const store = new TestStore({ index: tinyIndex });
  store.rules = rules;
  store.run({ kind: "leaseGrant", id: "7", ttlMs: 60_000 });
  const { revision } = store.run(
    txn(keys.map((key) => put(key, "1", key === "own" ? { ttlMs: 9000 } : { lease: "7" }))),
  );
  const expected = keys.map((key) => {
    const ttlMs = key === "own" ? 9000 : 60_000;
    return { ttlMs, expiresAtMs: store.nowMs + ttlMs, isOwn: key === "own" };
  });
  for (const body of bodies) store.run(body, 10);
  expect(leasesAt(store, keys, revision)).toEqual(expected);
  store.restart();
  settle(store);
  expect(leasesAt(store, keys, revision)).toEqual(expected);
  store.run(revocation);
  store.run({ kind: "compact", revision: store.run(txn([put("z", "1")])).revision });
  settle(store);
  expect(store.rows("kv_past_leases")).toBe(0);
  expect(store.sql.exec("SELECT schema_version AS version FROM kv_meta").toArray()).toEqual([
    { version: schemaVersion + liveVersion + (rules === leanRules ? leaseRunsVersion : 0) },
  ]);
});

test("earlier rules keep no lease, and raise no revision", () => {
  const store = new TestStore();
  store.rules = exactRules - 1;
  for (const value of "12") store.run(txn([put("a", value, { ttlMs: 9000 })]));
  expect(store.rows("kv_past_leases")).toBe(0);
  expect(leasesAt(store, ["a"], 2)).toEqual([null]);
  expect(store.run({ kind: "raise", revision: 100 })).toMatchObject({ revision: 3, refusal: { reason: "malformed" } });
});

test("a raised revision never falls, and leaves the history as it is", () => {
  const store = new TestStore({ index: tinyIndex });
  store.run(txn(keys.map((key) => put(key, "1"))));
  store.run(removal, 10);
  for (const revision of [1e15, 50]) expect(store.run({ kind: "raise", revision }).revision).toBe(1e15);
  store.restart();
  store.run(txn([put("a", "2")]), 10);
  settle(store);
  const times = [2, 3, 1e15 + 1].map((revision, at) => ({ revision, timeMs: store.nowMs - 20 + 10 * at }));
  expect(store.query({ kind: "times", first: 1, limit: 10 })).toMatchObject({ times });
  store.run({ kind: "compact", revision: store.run(txn([put("a", "3")])).revision });
  settle(store);
  expect(store.rows("kv_revisions")).toBe(2);
});
