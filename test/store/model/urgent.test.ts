/** Which requests a busy node still takes. */

import { expect, test } from "vitest";
import { encodeCommand } from "../../../src/store/model/command-codec.ts";
import type { Command, Compare } from "../../../src/store/model/model.ts";
import { deleteOperation, oneKey, probe, putOperation, rangeOperation } from "../../../src/store/model/operations.ts";
import { encodeQuery } from "../../../src/store/model/query-codec.ts";
import { isUrgentCommand, isUrgentQuery } from "../../../src/store/model/urgent.ts";

const key = new Uint8Array([97]);
const isThere: Compare = { ...oneKey(key), target: "create", result: "equal", operand: 7 };
const remove = deleteOperation(oneKey(key));
const put = putOperation({ key, value: key });
const txn = { kind: "txn", compares: [isThere], success: [remove], failure: [] } as const;

const cases: readonly [string, Command["body"], boolean][] = [
  ["a renewal", { kind: "leaseKeepAlive", ids: ["1"] }, true],
  ["the end of a lease", { kind: "leaseRevoke", id: "1" }, true],
  ["the release of a lock", txn, true],
  ["a new lease", { kind: "leaseGrant", id: "1", ttlMs: 1000 }, false],
  ["a plain deletion", { ...txn, compares: [] }, false],
  ["a write under a condition", { ...txn, success: [put] }, false],
  ["a release with a write", { ...txn, success: [remove, put] }, false],
  ["a release or else a write", { ...txn, failure: [put] }, false],
  ["a compaction", { kind: "compact", revision: 1 }, false],
];

test.each(cases)("%s: %o, urgent: %s", (_, body, urgent) => {
  expect(isUrgentCommand(encodeCommand({ body, idempotency: null }))).toBe(urgent);
});

test("neither a large command nor one that cannot be read is urgent", () => {
  const ids = Array.from({ length: 10_000 }, (_, id) => String(id + 1));
  expect(isUrgentCommand(encodeCommand({ body: { kind: "leaseKeepAlive", ids }, idempotency: null }))).toBe(false);
  expect(isUrgentCommand(new Uint8Array([255, 255]))).toBe(false);
});

test("of the queries, only the one behind the readiness check is urgent", () => {
  expect(isUrgentQuery(encodeQuery(probe))).toBe(true);
  expect(isUrgentQuery(encodeQuery(rangeOperation(oneKey(key))))).toBe(false);
  expect(isUrgentQuery(new Uint8Array())).toBe(false);
});
