/** Tests that the timers of an object leave a moment in which none of them holds the clock. */

import { ObjectTimers } from "../../../src/node/base/timers.ts";

import { afterEach, beforeEach, expect, test, vi } from "vitest";

/** Each ends one wait for another event. */
let events: (() => void)[];
let timers: ObjectTimers;

beforeEach(() => {
  vi.useFakeTimers();
  events = [];
  timers = new ObjectTimers({} as never);
  timers["nextEvent"] = () => new Promise<void>((end) => events.push(end));
});

afterEach(() => void vi.useRealTimers());

async function nextEvent(): Promise<void> {
  for (const event of events.splice(0)) event();
  await Promise.resolve();
}

test("several chains of steps all pause at the same moment, and all continue", async () => {
  const steps: string[] = [];
  const step = (name: string): void => {
    steps.push(name);
    timers.start(() => step(name), 0);
  };
  timers.start(() => step("read"), 0);
  timers.start(() => step("watch"), 0);
  for (let round = 0; round < 2; round += 1) {
    vi.advanceTimersByTime(10);
    expect([vi.getTimerCount(), events.length]).toEqual([0, 1]);
    await nextEvent();
  }
  expect(steps).toEqual(["read", "watch", "read", "watch"]);
});

test("a step that is canceled or throws holds up no other timer, and a timer that waits can be canceled", async () => {
  const [later, canceled] = [vi.fn(), vi.fn()];
  timers.start(() => {
    timers.start(later, 5);
    timers.start(canceled, 0)();
    throw new Error("failed");
  }, 0);
  const cancel = timers.start(() => {}, 0);
  expect(() => vi.advanceTimersToNextTimer()).toThrow("failed");
  cancel();
  cancel();
  await nextEvent();
  vi.advanceTimersByTime(5);
  expect([later.mock.calls.length, canceled.mock.calls.length]).toEqual([1, 0]);
});

test("after a timer, the next one waits for another event only if no request has come since", async () => {
  const work = vi.fn();
  timers.start(work, 5);
  vi.advanceTimersByTime(5);
  timers.requestArrived();
  timers.start(work, 5);
  expect([vi.getTimerCount(), events.length]).toEqual([1, 0]);
  vi.advanceTimersByTime(5);
  timers.start(work, 5);
  expect([vi.getTimerCount(), events.length]).toEqual([0, 1]);
  await nextEvent();
  vi.advanceTimersByTime(5);
  expect(work).toHaveBeenCalledTimes(3);
});

test.each([false, true])(
  "no timer starts while the clock stands at a longer one (by a request: %s)",
  async (byRequest) => {
    const [longer, next] = [vi.fn(), vi.fn()];
    timers.start(longer, 5);
    timers.start(() => byRequest || timers.start(next, 0), 0);
    vi.advanceTimersByTime(0);
    // The step took long, and the clock has stopped at the other timer.
    vi.setSystemTime(Date.now() + 5);
    if (byRequest) {
      timers.requestArrived();
      timers.start(next, 0);
    }
    await nextEvent();
    expect(vi.getTimerCount()).toBe(1);
    vi.advanceTimersByTime(5);
    await nextEvent();
    vi.advanceTimersByTime(1);
    expect([longer.mock.calls.length, next.mock.calls.length]).toEqual([1, 1]);
  },
);
