/** Tests the order in which calls reach the store, in virtual time. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { CallQueue, maxActiveCalls, maxSlotMs } from "../../../../src/tools/cli/grpc/call-queue.ts";

const [busy, other] = [{}, {}];
let queue: CallQueue;
let sent: string[];

beforeEach(() => {
  vi.useFakeTimers();
  [queue, sent] = [new CallQueue(), []];
});
afterEach(() => void vi.useRealTimers());

function call(name: string, durationMs: number, client = busy, { signal } = new AbortController()): Promise<void> {
  return queue.run(client, signal, () => {
    sent.push(name);
    return new Promise((resolve) => setTimeout(resolve, durationMs));
  });
}

function burst(durationMs: number): void {
  for (let count = 0; count < maxActiveCalls; count++) void call("burst", durationMs);
}

test("clients take turns, and the calls of each keep their order", async () => {
  burst(10);
  for (const name of ["a", "b", "c"]) void call(name, 10);
  for (const name of ["x", "y"]) void call(name, 10, other);
  await vi.runAllTimersAsync();
  expect(sent.slice(maxActiveCalls)).toEqual(["a", "x", "b", "y", "c"]);
});

test("a call that is canceled before its turn is never sent", async () => {
  burst(10);
  const canceled = new AbortController();
  const waiting = call("waiting", 10, other, canceled);
  void call("next", 10);
  canceled.abort();
  await expect(waiting).rejects.toThrow("no connection");
  await expect(call("late", 10, other, canceled)).rejects.toThrow("no connection");
  await vi.runAllTimersAsync();
  expect(sent.slice(maxActiveCalls)).toEqual(["next"]);
});

test("calls without a response let others pass", async () => {
  burst(60_000);
  void call("next", 10);
  await vi.advanceTimersByTimeAsync(maxSlotMs);
  expect(sent).toContain("next");
});

test("failed and slow calls leave the limit as it was", async () => {
  const failing = queue.run(busy, new AbortController().signal, () => Promise.reject(new Error("lost")));
  await expect(failing).rejects.toThrow("lost");
  burst(60_000);
  burst(10);
  await vi.runAllTimersAsync();
  sent = [];
  burst(10);
  burst(10);
  await vi.advanceTimersByTimeAsync(9);
  expect(sent).toHaveLength(maxActiveCalls);
});
