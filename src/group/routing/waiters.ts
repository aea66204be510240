/** Lets calls wait for something that another call of the isolate finds out. */

import { Deadline, pause } from "../../support/time/time.ts";
import { callerOf } from "./transport/caller.ts";
import type { NodeCall } from "./transport/node-call.ts";

const minPollMs = 10;

/** The later a caller comes in a crowd, the less often it polls, because thousands of timers would keep the isolate busy. */
function pollMsAt(place: number): number {
  return place <= 16 ? minPollMs : place <= 128 ? 100 : 1000;
}

/**
 * The calls that wait for one event. They poll for it, because a promise that another request resolves would continue a
 * Durable Object outside of its `blockConcurrencyWhile`. Only a caller that is itself a node waits on a promise: it has
 * its client to itself, and many timers would hold back its clock.
 */
export class Waiters {
  /**
   * The waiting calls, each with the end of its wait, the oldest first. Created on demand, because most instances have
   * none, and an empty map takes memory.
   */
  private waiting: Map<{ wake?: () => void }, number> | undefined;
  private sinceMs = 0;

  get size(): number {
    return this.waiting?.size ?? 0;
  }

  /** Resolves soon after the next `wake`, or after about this time. */
  async wait(caller: Pick<NodeCall, "hasFewCalls">, maxMs: number): Promise<void> {
    const nowMs = Date.now();
    const deadline = new Deadline(maxMs);
    const waiting = (this.waiting ??= new Map<object, number>());
    // A request that the platform has ended does not remove itself.
    for (const [other, untilMs] of waiting) {
      if (untilMs >= nowMs) break;
      waiting.delete(other);
    }
    if (waiting.size === 0) this.sinceMs = nowMs;
    const own: { wake?: () => void } = {};
    waiting.set(own, nowMs + maxMs);
    if (callerOf(caller).isNode) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const timer = setTimeout(resolve, maxMs);
      own.wake = resolve;
      await promise;
      clearTimeout(timer);
    } else {
      const pollMs = pollMsAt(waiting.size);
      while (this.waiting === waiting && deadline.remainingMs > 0) {
        // The timers fire together, so that the calls can share a bundle.
        const dueMs = pollMs - (Math.abs(Date.now() - this.sinceMs) % pollMs);
        await pause(Math.ceil(Math.min(dueMs, Math.max(minPollMs, deadline.remainingMs))));
      }
    }
    waiting.delete(own);
  }

  wake(): void {
    for (const { wake } of this.waiting?.keys() ?? []) wake?.();
    this.waiting = undefined;
  }
}
