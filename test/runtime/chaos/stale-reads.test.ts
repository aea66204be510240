/** Tests the check of stale reads against their lower bounds. */

import { expect, test } from "vitest";
import { checkStaleReads } from "./stale-reads.ts";
import type { StaleSeen } from "./record.ts";

const put = { client: "A", call: { kind: "put", key: "a", value: "x" }, invokedAtMs: 5, completion: null } as const;
const steps = [{ kind: "put", key: "a", value: "y" }] as const;
const transaction = {
  client: "A",
  call: { kind: "transaction", compare: [], success: steps, failure: [] },
  invokedAtMs: 10,
  completion: null,
} as const;

const read = (changes: Partial<StaleSeen>): StaleSeen => ({
  client: "B",
  key: "a",
  promise: "what its client has seen",
  invokedAtMs: 20,
  atMs: 21,
  value: "x",
  revision: 2,
  floor: 2,
  ...changes,
});

test("a read may return any state that is new enough", () => {
  const reads = [read({}), read({ value: "y", revision: 3 }), read({ value: null, revision: 0, floor: 0 })];
  expect(checkStaleReads(reads, [put, transaction])).toEqual([]);
});

test("an older state is reported", () => {
  expect(checkStaleReads([read({ floor: 3 }), read({ value: null, revision: 0 })], [put])).toEqual([
    "B read a = x at revision 2, older than revision 3, which holds what its client has seen",
    "B read a = missing at revision 0, older than revision 2, which holds what its client has seen",
  ]);
});

test("a value that was never or not yet written is reported", () => {
  const reads = [read({ value: "z" }), read({ atMs: 4 })];
  expect(checkStaleReads(reads, [put])).toEqual([
    "B read a = z at revision 2, which no client had written",
    "B read a = x at revision 2, which no client had written",
  ]);
});
