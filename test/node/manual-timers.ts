/** A scheduler whose timers fire when a test says so. */

import type { Timers } from "../../src/node/base/timers.ts";
import { Scheduler, type Task } from "../../src/node/turn/scheduler.ts";

export class ManualTimers {
  /** The lengths of all timers that were started. */
  readonly started: number[] = [];
  readonly pending = new Map<Task, number>();
  readonly scheduler = new Scheduler((task, afterMs) => {
    this.started.push(afterMs);
    this.pending.set(task, afterMs);
    return () => void this.pending.delete(task);
  });

  /** Fires the timers that are pending now, or those of them whose length is selected. */
  fire(nowMs = 0, selects: (afterMs: number) => boolean = () => true): void {
    for (const [task, afterMs] of Array.from(this.pending)) {
      if (selects(afterMs) && this.pending.delete(task)) task(nowMs);
    }
  }
}

/** The runtime's timers as they are, for tests that replace them by fake ones. */
export const plainTimers: Timers = {
  start(work, afterMs) {
    const timer = setTimeout(work, afterMs);
    return () => clearTimeout(timer);
  },
};
