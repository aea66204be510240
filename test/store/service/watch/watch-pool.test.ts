/** Tests that the watches of one client keep to the six calls of their request. */

import { expect, test, vi } from "vitest";
import type { StoreClient } from "../../../../src/store/service/store.ts";
import type { SubscribeOptions } from "../../../../src/group/streams/subscription.ts";
import { WatchPool } from "../../../../src/store/service/watch/watch-pool.ts";
import { encodeWatchMessage } from "../../../../src/store/model/watch-codec.ts";
import { useBudget } from "../../../harness/use-budget.ts";

test("streams that open at once leave one call free", async () => {
  useBudget();
  const subscribe = vi.fn(() => Promise.withResolvers().promise);
  const store = { cluster: { subscribe }, target: { timeoutMs: 1000 } } as unknown as StoreClient;
  const pool = new WatchPool(store, new AbortController().signal);
  for (let key = 0; key < 20; key += 1) void pool.openStream({ key: Uint8Array.of(key), rangeEnd: null });
  await new Promise(setImmediate);
  expect(subscribe).toHaveBeenCalledTimes(5);
});

test("so do streams that resume at once", async () => {
  useBudget();
  const value = encodeWatchMessage({ type: "created", revision: 1 });
  const subscribe = vi.fn(async (_target: unknown, _options: SubscribeOptions) => ({ next: async () => ({ value }) }));
  const store = { cluster: { subscribe }, target: { timeoutMs: 1000 } } as unknown as StoreClient;
  const pool = new WatchPool(store, new AbortController().signal);
  for (let key = 0; key < 20; key += 1) await pool.openStream({ key: Uint8Array.of(key), rangeEnd: null });
  const reopen = vi.fn(() => Promise.withResolvers().promise);
  for (const [, { inTurn }] of subscribe.mock.calls) void inTurn!(reopen);
  await new Promise(setImmediate);
  expect(reopen).toHaveBeenCalledTimes(5);
});
