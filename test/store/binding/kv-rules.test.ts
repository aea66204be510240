/** Tests the options of `KvNamespace` that differ from those of Workers KV. */

import { expect, test } from "vitest";
import { expirationOf } from "../../../src/store/binding/kv-rules.ts";

test("a put refuses ttlMs if the key would never expire, and ignores other unknown options", () => {
  const expirationFor = (options: object) => expirationOf(options, 1_000_000);
  expect(() => expirationFor({ ttlMs: 60_000 })).toThrow("expirationTtl");
  expect([{ ttlMs: 60_000, expirationTtl: 60 }, { ttl: 0 }].map(expirationFor)).toEqual([1060, undefined]);
});
