/** Tests that the watches of one client keep to the six calls of their request. */

import { expect, test, vi } from "vitest";
import type { StoreClient } from "../../src/cluster/store/store.ts";
import { WatchPool } from "../../src/cluster/watch/watch-pool.ts";
import { useBudget } from "../support/use-budget.ts";

test("streams that open at once leave one call free", async () => {
  useBudget();
  const subscribe = vi.fn(() => Promise.withResolvers().promise);
  const store = { cluster: { subscribe }, target: { timeoutMs: 1000 } } as unknown as StoreClient;
  const pool = new WatchPool(store, new AbortController().signal);
  for (let key = 0; key < 20; key += 1) void pool.openStream({ key: Uint8Array.of(key), rangeEnd: null });
  await new Promise(setImmediate);
  expect(subscribe).toHaveBeenCalledTimes(5);
});
