/** Tests the memory of waiters whose group does not respond. */

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, onTestFinished, test, vi } from "vitest";
import { RequestMemory } from "../../../../src/store/http/body/request-memory.ts";
import { observe } from "../../../../src/store/service/coordination/observe.ts";
import { RequestLease } from "../../../../src/store/service/coordination/request-lease.ts";
import { openWatch } from "../../../../src/store/service/watch/store-watch.ts";
import { encodeWatchMessage } from "../../../../src/store/model/watch-codec.ts";
import { isolate, requestBytes, watchBytes } from "../../../../src/support/memory/memory.ts";

function begin(waiters: number) {
  const keepAlive = vi.fn<() => Promise<never>>(() => new Promise(() => {}));
  const queue = { store: { keepAlive, target: { timeoutMs: 60_000 } } };
  const leases = Array.from({ length: waiters }, () => new RequestLease(queue as never, {} as never, 3000, () => {}));
  onTestFinished(() => {
    for (const lease of leases) lease.stop();
  });
  return keepAlive;
}

test("unanswered renewals do not pile up, and a waiter beside them still replaces a lost one", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const crowd = begin(1000);
  await vi.advanceTimersByTimeAsync(50_000);
  expect(crowd).toHaveBeenCalledTimes(2000);
  const other = begin(1);
  await vi.advanceTimersByTimeAsync(2000);
  expect(other).toHaveBeenCalledTimes(2);
});

test("a watch that may take days to open counts only while its request lives", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const [cluster, { watches }] = [{ subscribe: () => new Promise(() => {}) }, isolate.memory()];
  void openWatch(cluster as never, { timeoutMs: 2 ** 31 - 1 } as never, { key: Uint8Array.of(1), rangeEnd: null });
  await vi.advanceTimersByTimeAsync(100_000);
  watches.lapseBy(Date.now());
  expect(watches.bytes).toBe(watchBytes.stateful);
  // No timer fires any more.
  watches.lapseBy(Date.now() + 30_000);
  expect(watches.bytes).toBe(0);
});

test("streamed requests and observers count until their call has ended, even without a client", async () => {
  const [call, memory, end] = [Promise.withResolvers<never>(), new RequestMemory(), new AbortController()];
  memory.enter();
  memory.keepUntil(call.promise);
  memory.respond(new Response(), false);
  const queue = {
    store: { target: { timeoutMs: 60_000 } },
    span: { key: Uint8Array.of(1) },
    first: () => call.promise,
  };
  const observed = observe(queue as never, end.signal).next();
  end.abort();
  const { requests, watches } = isolate.memory();
  expect([requests.bytes, watches.bytes]).toEqual([requestBytes, watchBytes.stateful]);
  call.reject(new Error("no leader"));
  await expect(observed).rejects.toThrow("no leader");
  expect([requests.bytes, watches.bytes]).toEqual([0, 0]);
});

test("an observer keeps neither an earlier value nor the message of its last one", async () => {
  const buffers: WeakRef<object>[] = [];
  const tracked = (bytes: Uint8Array) => {
    buffers.push(new WeakRef(bytes.buffer));
    return bytes;
  };
  const key = Uint8Array.of(1);
  const put = (modRevision: number, valueBytes: number) => {
    const fixed = { key, createRevision: 2, version: 1, lease: 0n, contentType: "", metadata: "" };
    return {
      type: "put",
      item: { ...fixed, modRevision, valueBytes, value: new Uint8Array(valueBytes) },
      previous: null,
    };
  };
  const messages = [
    { type: "created", revision: 2 },
    { type: "events", revision: 4, events: [put(3, 100_000), put(4, 1)], fragment: false },
  ];
  const stream = {
    next: () => Promise.resolve({ value: tracked(encodeWatchMessage(messages.shift() as never)) }),
    takeArrived: () => undefined,
    return: () => undefined,
  };
  const queue = {
    store: { target: { timeoutMs: 60_000 }, cluster: { subscribe: () => Promise.resolve(stream) } },
    span: { key },
    first: () => ({ revision: 2, waiters: [{ key, modRevision: 2, value: tracked(new Uint8Array(100_000)) }] }),
  };
  const observed = observe(queue as never, new AbortController().signal);
  const nextLength = () => observed.next().then(({ value }) => value?.first?.value.length);
  expect([await nextLength(), await nextLength(), await nextLength()]).toEqual([100_000, 100_000, 1]);
  await new Promise((resolve) => void setTimeout(resolve, 0));
  setFlagsFromString("--expose-gc");
  (runInNewContext("gc") as () => void)();
  const [firstValue, , message] = buffers;
  expect([firstValue!.deref(), message!.deref()]).toEqual([undefined, undefined]);
  await observed.return();
});
