/** Which leases count as renewed by a client. */

import { expect, test } from "vitest";
import { newWaiterId } from "../../../../src/store/model/waiter-id.ts";
import { TestStore } from "../harness.ts";
import { put, txn } from "../requests.ts";

test("the TTL of a plain key counts once it was renewed", () => {
  const store = new TestStore();
  store.run(txn([put("a", "", { ttlMs: 5000 })]));
  expect(store.machine.needsRenewalBy(store.nowMs + 5000)).toBe(false);
  store.run({ kind: "leaseKeepAlive", ids: store.storedLeases() }, 1000);
  expect([4999, 5000].map((ms) => store.machine.needsRenewalBy(store.nowMs + ms))).toEqual([false, true]);
});

test.each([0, 10, 300])("a waiter counts behind %i plain keys", (keys) => {
  const store = new TestStore();
  for (let at = 0; at < keys; at += 1) store.run(txn([put(`k${at}`, "", { ttlMs: 1000 })]));
  store.run(txn([put(`lock/${newWaiterId()}`, "", { ttlMs: 5000 })]));
  expect(store.machine.needsRenewalBy(store.nowMs + 5000)).toBe(true);
});
