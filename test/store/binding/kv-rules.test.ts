/** Tests the options of `KvNamespace` that differ from those of Workers KV. */

import { expect, test } from "vitest";
import { expirationOf, refuseConditions } from "../../../src/store/binding/kv-rules.ts";

test("a put refuses ttlMs if the key would never expire, and ignores other unknown options", () => {
  const expirationFor = (options: object) => expirationOf(options, 1_000_000);
  expect(() => expirationFor({ ttlMs: 60_000 })).toThrow("expirationTtl");
  expect([{ ttlMs: 60_000, expirationTtl: 60 }, { ttl: 0 }].map(expirationFor)).toEqual([1060, undefined]);
});

test.each([{ expiresAt: new Date(0) }, { lease: "7" }])("a put refuses the lifetime %o", (options) => {
  expect(() => expirationOf(options as object, 1_000_000)).toThrow("expirationTtl");
});

test("a put refuses a condition, which it would not check", () => {
  for (const options of [{ ifAbsent: true }, { ifPresent: true }, { ifRevision: 0 }] as object[]) {
    expect(() => refuseConditions(options)).toThrow("For a condition");
  }
  expect(() => refuseConditions({ ifAbsent: false, other: true } as object)).not.toThrow();
});
