/** Tests how long unary calls wait for watches, in virtual time. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { type StreamStarts, WatchStarts } from "../../../../src/tools/cli/grpc/watch-starts.ts";

let starts: WatchStarts;
let stream: StreamStarts;

beforeEach(() => {
  vi.useFakeTimers();
  starts = new WatchStarts();
  stream = starts.track();
});
afterEach(() => void vi.useRealTimers());

const request = (): void => stream.requested({ create_request: {} });
const confirm = (): void => stream.responded({ created: true });

/** Starts a call. The result advances the time, and returns whether the call has passed. */
function call(): (ms?: number) => Promise<boolean> {
  let hasPassed = false;
  void starts.untilStarted().then(() => (hasPassed = true));
  return (ms = 0) => vi.advanceTimersByTimeAsync(ms).then(() => hasPassed);
}

async function connect(): Promise<void> {
  stream.connected();
  await vi.advanceTimersByTimeAsync(0);
}

test("a call waits for the connection of a stream, and then for its first watch", async () => {
  const hasPassed = call();
  stream.connected();
  request();
  expect(await hasPassed(1)).toBe(false);
  confirm();
  expect(await hasPassed()).toBe(true);
});

test("a call does not wait for later watches", async () => {
  await connect();
  request();
  const hasPassed = call();
  request();
  confirm();
  expect(await hasPassed()).toBe(true);
});

test("watches that never start have no timers, and delay calls for two seconds", async () => {
  await connect();
  for (let count = 0; count < 1000; count++) request();
  expect(vi.getTimerCount()).toBe(0);
  const hasPassed = call();
  expect([await hasPassed(1999), await hasPassed(1), await call()()]).toEqual([false, true, true]);
});

test("the end of a stream lets calls pass", async () => {
  const hasPassed = call();
  request();
  stream.ended();
  request();
  expect([await hasPassed(), await call()(), vi.getTimerCount()]).toEqual([true, true, 0]);
});
