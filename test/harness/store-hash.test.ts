/** Tests that nodes with the same state have the same hash. */

import { expect, test } from "vitest";
import { TestStore, tinyIndex } from "../store/machine/harness.ts";
import { put, txn } from "../store/machine/requests.ts";
import { storeHash } from "./store-hash.ts";

test("a hash depends on the state, and not on when the index was merged", () => {
  const [early, late] = [3, 100].map((maxRecentKeys) => {
    const store = new TestStore({ index: { ...tinyIndex, maxRecentRows: 100, maxRecentKeys } });
    for (let write = 0; write < 20; write += 1) store.run(txn([put(`k${write % 7}`, "")]));
    return store;
  }) as [TestStore, TestStore];
  expect(early.rows("kv_keys")).toBeGreaterThan(late.rows("kv_keys"));
  expect(storeHash(early.sql)).toBe(storeHash(late.sql));
  late.run(txn([put("k1", "")]));
  expect(storeHash(early.sql)).not.toBe(storeHash(late.sql));
});
