/** Tests the texts and codes of errors in etcd's API. */

import { describe, expect, test } from "vitest";
import { statusOf, StatusError } from "../../../src/store/etcd/status.ts";
import { ApiError } from "../../../src/group/base/errors.ts";
import type { StoreRefusal } from "../../../src/store/model/model.ts";
import { storeRefusal } from "../../../src/store/service/refusals.ts";

const told = (error: unknown): unknown[] => {
  const status = statusOf(error);
  const { code } = status.body() as { code: number };
  return [status.httpStatus, code, status.message];
};

describe("an error of the store", () => {
  test.each([
    [{ reason: "duplicate_key" }, 400, 3, "etcdserver: duplicate key given in txn request"],
    [{ reason: "too_many_operations" }, 400, 3, "etcdserver: too many operations in txn request"],
    [{ reason: "key_not_found" }, 400, 3, "etcdserver: key not found"],
    [{ reason: "compacted", compactRevision: 7 }, 400, 11, "etcdserver: mvcc: required revision has been compacted"],
    [{ reason: "future_revision" }, 400, 11, "etcdserver: mvcc: required revision is a future revision"],
    [{ reason: "lease_not_found" }, 404, 5, "etcdserver: requested lease not found"],
    [{ reason: "lease_exists" }, 412, 9, "etcdserver: lease already exists"],
  ] satisfies [StoreRefusal, number, number, string][])("%o has etcd's text", (refusal, http, code, text) => {
    expect(told(storeRefusal(refusal))).toEqual([http, code, text]);
  });

  test.each([{ reason: "answer_too_large" }, { reason: "too_many_leases" }] satisfies StoreRefusal[])(
    "%o has our text",
    (refusal) => {
      const error = storeRefusal(refusal);
      expect(told(error)).toEqual([429, 8, `etcdserver: ${error.message}`]);
    },
  );
});

test.each([
  ["no_leader", false, 503, 14, "etcdserver: no leader"],
  ["no_leader", true, 503, 14, "etcdserver: request timed out, possibly due to previous leader failure"],
  ["timeout", true, 503, 14, "etcdserver: request timed out"],
  ["unavailable", true, 503, 14, "etcdserver: request timed out, possibly due to connection lost"],
  ["overloaded", false, 429, 8, "etcdserver: too many requests"],
  ["too_large", false, 400, 3, "etcdserver: request is too large"],
] as const)("%s (ambiguous: %s) becomes %i, %i, %s", (code, ambiguous, ...expected) => {
  expect(told(new ApiError(code, "ours", { ambiguous }))).toEqual(expected);
});

test("a bug in this code is reported without details", () => {
  expect(told(new Error("secret"))).toEqual([500, 2, "etcdserver: internal error"]);
});

test("the last line of a stream has the formats of etcd 3.4 and 3.6", () => {
  expect(new StatusError("unavailable", "etcdserver: no leader").streamBody()).toEqual({
    error: {
      grpc_code: 14,
      http_code: 503,
      http_status: "Service Unavailable",
      message: "etcdserver: no leader",
      code: 14,
    },
  });
});

test("a refusal of the platform is named", () => {
  const error = new ApiError("unavailable", "The quota is used up.", { facts: { platform: "quota" } });
  expect(told(error)).toEqual([503, 14, expect.stringMatching(/^etcdserver: .*The quota is used up/)]);
});
