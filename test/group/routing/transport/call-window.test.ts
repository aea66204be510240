/** Tests the limit of calls in the queue of a node. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { CallWindow, maxQueuedCalls } from "../../../../src/group/routing/transport/call-window.ts";
import { useBudget } from "../../../harness/use-budget.ts";

beforeEach(() => {
  vi.useFakeTimers();
  useBudget();
});
afterEach(() => void vi.useRealTimers());

const admitted = (window: CallWindow): number => Array.from({ length: 1000 }).filter(() => window.admit()).length;

test("a response makes room for its call and all earlier ones, once", () => {
  const window = new CallWindow();
  expect(admitted(window)).toBe(maxQueuedCalls);
  window.responded(10);
  window.responded(3);
  expect(admitted(window)).toBe(10);
  window.responded(10);
  expect(admitted(window)).toBe(0);
});

test.each([100, -5000])("after all calls were lost, one passes when the clock has moved by %i ms", (movedMs) => {
  const window = new CallWindow();
  admitted(window);
  vi.setSystemTime(Date.now() + movedMs);
  expect(admitted(window)).toBe(1);
  window.responded(window.sent);
  expect(admitted(window)).toBe(maxQueuedCalls);
});

test("many silent nodes share one budget, and each still gets a call", () => {
  const counts = Array.from({ length: 140 }, () => admitted(new CallWindow()));
  expect(counts.reduce((sum, count) => sum + count)).toBeLessThan(4096);
  expect(counts).not.toContain(0);
});
