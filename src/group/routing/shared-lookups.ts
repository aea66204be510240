/** Keeps the concurrent requests of a new isolate from reading the same thing in the system group. */

import { Deadline } from "../../support/time/time.ts";
import { Waiters } from "./waiters.ts";

/**
 * How long other requests wait for a running lookup. The platform may have ended it with its request, so after this
 * time one more begins.
 */
const aloneMs = 1500;

export class SharedLookups {
  /** The oldest first. */
  private readonly running = new Map<string, { readonly untilMs: number; readonly waiters: Waiters }>();

  /**
   * Waits for a running lookup of this key, for at most half of the timeout. Errors are not shared.
   *
   * @param lookUp gets the remaining time. It must first check whether another lookup has left it the result
   */
  async run<Value>(key: string, timeoutMs: number, lookUp: (timeoutMs: number) => Promise<Value>): Promise<Value> {
    const { running } = this;
    const deadline = new Deadline(timeoutMs);
    const waiters = running.get(key)?.waiters;
    for (let other = running.get(key); other !== undefined && other.waiters === waiters; other = running.get(key)) {
      const waitMs = Math.min(other.untilMs - Date.now(), deadline.remainingMs - timeoutMs / 2);
      if (waitMs <= 0) break;
      await other.waiters.wait({}, waitMs);
    }
    const own = { untilMs: Date.now() + aloneMs, waiters: running.get(key)?.waiters ?? new Waiters() };
    running.delete(key);
    // A request that the platform has ended does not remove its entry.
    for (const [other, { untilMs }] of running) {
      if (untilMs + aloneMs > Date.now()) break;
      running.delete(other);
    }
    running.set(key, own);
    try {
      return await lookUp(deadline.timeoutMs);
    } finally {
      if (running.get(key)?.waiters === own.waiters) running.delete(key);
      own.waiters.wake();
    }
  }
}
