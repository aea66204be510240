/** Runs the short timers of an object so that they do not stop its clock. */

import { afterTimer } from "../support/time.ts";

export interface Timers {
  /** Returns a function that cancels the timer. A timer of 0 ms fires after all events that are already queued. */
  start(work: () => void, afterMs: number): () => void;
}

/**
 * Work in steps sets one timer after another, which stops the clock (`afterTimer`). Two such chains stop it even if each waits
 * for another event, because one of their timers is always pending. So from the first timer that fires, all new timers of the
 * object wait until no timer of 0 ms is left and another event has come.
 */
export class ObjectTimers implements Timers {
  /** The timers that have to wait. Null: timers start at once. */
  private held: Set<() => void> | null = null;
  /** The number of pending timers of 0 ms. */
  private steps = 0;
  private isReleasing = false;

  start(work: () => void, afterMs: number): () => void {
    const step = afterMs < 1 ? 1 : 0;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const end = (): void => {
      timer = undefined;
      this.steps -= step;
      this.releaseIfDone();
    };
    const begin = (): void => {
      this.steps += step;
      timer = setTimeout(() => {
        this.held ??= new Set();
        end();
        work();
      }, afterMs);
    };
    if (this.held === null) begin();
    else this.held.add(begin);
    return () => {
      this.held?.delete(begin);
      if (timer === undefined) return;
      clearTimeout(timer);
      end();
    };
  }

  private nextEvent(): Promise<unknown> {
    return afterTimer();
  }

  private releaseIfDone(): void {
    if (this.held === null || this.steps > 0 || this.isReleasing) return;
    this.isReleasing = true;
    void this.nextEvent().then(() => {
      const held = this.held ?? [];
      this.held = null;
      this.isReleasing = false;
      for (const begin of held) begin();
    });
  }
}
