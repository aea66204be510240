/** Tests that a body counts with what is built from it. */

import { expect, test } from "vitest";
import { readDocument } from "../../../src/store/etcd/request-body.ts";
import { isolate } from "../../../src/support/memory/memory.ts";

const row = Object.fromEntries(Array.from({ length: 50 }, (_, at) => [`m${at}`, 0]));

test.each([
  ["comparisons", { compare: Array.from({ length: 4000 }, () => ({ key: "YQ==" })) }],
  ["members", { rows: Array.from({ length: 1000 }, () => row) }],
])("fewer than 16 bodies with thousands of %s fill the budget", async (_, body) => {
  await readDocument(new Request("http://localhost/v3/kv/txn", { method: "POST", body: JSON.stringify(body) }));
  expect(isolate.memory().load("bodies")).toBeGreaterThan(1 / 16);
});
