/** Tests the limit of calls in the queue of a node. */

import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { CallWindow, maxQueuedCalls } from "../../../src/cluster/routing/call-window.ts";

beforeEach(() => void vi.useFakeTimers());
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
