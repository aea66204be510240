/** Tests how long the Worker waits for a silent node. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { encodeLengthPrefixed } from "../../../src/support/bytes/parts.ts";
import { NodeStream } from "../../../src/group/streams/node-stream.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function open(isLively: boolean) {
  const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
  const writer = writable.getWriter();
  const outcome = vi.fn<(result: unknown) => void>();
  void new NodeStream(readable, new AbortController(), isLively).next().then(outcome);
  return { send: (bytes: Uint8Array) => void writer.write(bytes), outcome };
}

test.each([
  [true, 3000],
  [false, 40_000],
])("a silent stream (lively: %s) is broken within %d ms", async (isLively, limitMs) => {
  const { send, outcome } = open(isLively);
  for (let second = 0; second < 60; second += 1) {
    send(encodeLengthPrefixed(new Uint8Array(0)));
    await vi.advanceTimersByTimeAsync(1000);
  }
  await vi.advanceTimersByTimeAsync(limitMs / 4);
  expect(outcome).not.toHaveBeenCalled();
  await vi.advanceTimersByTimeAsync((3 * limitMs) / 4);
  expect(outcome).toHaveBeenCalledWith("broken");
});

test("a large message of a lively stream may take long", async () => {
  const { send, outcome } = open(true);
  const part = encodeLengthPrefixed(new Uint8Array(100_000));
  for (let at = 0; at < 100; at += 20) {
    send(part.subarray(at, at + 20));
    await vi.advanceTimersByTimeAsync(4000);
  }
  send(part.subarray(100));
  await vi.advanceTimersByTimeAsync(1);
  expect(outcome.mock.calls).toMatchObject([[{ length: 100_000 }]]);
});

test("a lively stream that falls silent within a message is broken in seconds", async () => {
  const { send, outcome } = open(true);
  send(encodeLengthPrefixed(new Uint8Array(100_000)).subarray(0, 100));
  await vi.advanceTimersByTimeAsync(5500);
  expect(outcome).toHaveBeenCalledWith("broken");
});
