/** Tests that a task has at most one timer. */

import { expect, test } from "vitest";
import { ManualTimers } from "../manual-timers.ts";

test("a task runs once, by its shortest timer, however often it is scheduled", () => {
  const timers = new ManualTimers();
  const runs: number[] = [];
  const task = (nowMs: number): void => void runs.push(nowMs);
  for (const afterMs of [5, 5, 50, 0, 5, 0]) timers.scheduler.after(afterMs, task);
  expect(timers.started).toEqual([5, 0]);
  expect([...timers.pending.values()]).toEqual([0]);
  timers.fire(7);
  expect(runs).toEqual([7]);
  expect(timers.scheduler.has(task)).toBe(false);
});

test("a task can schedule itself again, also before it throws", () => {
  const timers = new ManualTimers();
  const task = (): void => {
    timers.scheduler.after(5, task);
    throw new Error("failed");
  };
  timers.scheduler.after(5, task);
  expect(() => timers.fire()).toThrow("failed");
  expect(timers.pending.size).toBe(1);
});
