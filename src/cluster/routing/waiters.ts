/** Lets calls wait for something that another call of the isolate finds out. */

import { Deadline, pause } from "../../support/time.ts";
import type { NodeCall } from "./node-call.ts";

type Caller = Pick<NodeCall, "keepAlive" | "hasFewCalls">;

const minPollMs = 10;
/** So a crowd of any size has about 250 timers a second. */
const pollMsEach = 4;

/**
 * Whether the caller may wait for a promise that another request resolves. A Durable Object would continue outside of its
 * `blockConcurrencyWhile`, and get no further response. A node has its client to itself.
 */
async function mayBeWoken({ keepAlive, hasFewCalls }: Caller): Promise<boolean> {
  return hasFewCalls === true || (keepAlive !== undefined && (await keepAlive.mayBeObject?.()) !== true);
}

/** Each has a timer of its own, because the platform can end the request that would wake it. */
export class Waiters {
  /** With the end of its wait, the oldest first. Most have none, and an empty map takes memory. */
  private waiting: Map<{ wake?: () => void }, number> | undefined;

  get size(): number {
    return this.waiting?.size ?? 0;
  }

  /** Resolves soon after the next `wake`, or after this time. */
  async wait(caller: Caller, maxMs: number): Promise<void> {
    const nowMs = Date.now();
    const deadline = new Deadline(maxMs);
    const waiting = (this.waiting ??= new Map<object, number>());
    // A request that the platform has ended does not remove itself.
    for (const [other, untilMs] of waiting) {
      if (untilMs >= nowMs) break;
      waiting.delete(other);
    }
    const own: { wake?: () => void } = {};
    waiting.set(own, nowMs + maxMs);
    if (!(await mayBeWoken(caller))) {
      while (this.waiting === waiting && deadline.remainingMs > 0) {
        await pause(Math.min(minPollMs + waiting.size * pollMsEach, Math.ceil(deadline.remainingMs)));
      }
    } else if (this.waiting === waiting) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const timer = setTimeout(resolve, maxMs);
      own.wake = resolve;
      await promise;
      clearTimeout(timer);
    }
    waiting.delete(own);
  }

  wake(): void {
    for (const { wake } of this.waiting?.keys() ?? []) wake?.();
    this.waiting = undefined;
  }
}
