/**
 * Runs the tasks of a node later, with at most one timer for each.
 *
 * Many events ask for the same later work, such as proposing the next batch. With a plain `setTimeout` each of them
 * would add a timer.
 */

import type { Timers } from "../base/timers.ts";

/** A task is known by its identity, so its owner keeps one function for it. */
export type Task = (nowMs: number) => void;

/** Starts a timer, and returns a function that cancels it. A timer of 0 ms fires after all events that are already queued. */
export type SetTimer = (task: Task, afterMs: number) => () => void;

export class Scheduler {
  private readonly setTimer: SetTimer;
  private readonly timers = new Map<Task, { readonly afterMs: number; readonly cancel: () => void }>();

  constructor(setTimer: SetTimer) {
    this.setTimer = setTimer;
  }

  /** Runs the task once, after this time at the latest. A timer of the task that is no longer than this stays. */
  after(afterMs: number, task: Task): void {
    const pending = this.timers.get(task);
    if (pending !== undefined && pending.afterMs <= afterMs) return;
    pending?.cancel();
    const cancel = this.setTimer((nowMs) => {
      this.timers.delete(task);
      task(nowMs);
    }, afterMs);
    this.timers.set(task, { afterMs, cancel });
  }

  cancel(task: Task): void {
    this.timers.get(task)?.cancel();
    this.timers.delete(task);
  }

  has(task: Task): boolean {
    return this.timers.has(task);
  }
}

/** Uses the timers of an object, and gives tasks the time of this clock. */
export function runtimeTimers(timers: Timers, nowMs: () => number): SetTimer {
  return (task, afterMs) => timers.start(() => task(nowMs()), afterMs);
}
