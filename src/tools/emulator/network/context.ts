/**
 * Gives the code of each object, and of each request to the Worker, its own time and limits.
 *
 * On Cloudflare's network, each Durable Object has its own clock, and each object or request can wait for only six
 * calls at once. In the local emulation they all share one isolate. So each runs with a `Context` in its async context,
 * and loading this module replaces `Date.now` and the timer functions with ones that ask that context.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import { realTime } from "./real-time.ts";
import { limits } from "./rules.ts";
import type { Site } from "./world.ts";

/** An object, or one request to the Worker. */
export interface Context {
  /**
   * The name of the object, or null for a request. The faults of a region do not affect a request there, because
   * Cloudflare's edge would route its client to another region.
   */
  readonly object: string | null;
  readonly site: Site;
  readonly slots: CallSlots;
  /** The length of the chain of requests that has led here. */
  depth(): number;
  /**
   * Whether the platform has ended this context's work, as it does some time after a request's response. Each result of
   * true is counted as one lost call or timer.
   */
  dropsWork(): boolean;
  nowMs(): number;
  /** Returns the function that cancels the timer. */
  setTimer(work: () => void, afterMs: number): () => void;
}

export const contexts = new AsyncLocalStorage<Context>();

/**
 * Limits the open calls of one context, and queues further ones. A call takes a slot until the headers of its response
 * arrive.
 */
export class CallSlots {
  private taken = 0;
  private readonly queue: (() => void)[] = [];

  get areTaken(): boolean {
    return this.taken >= limits.callsAtOnce.value;
  }

  async use<Result>(call: () => Promise<Result>): Promise<Result> {
    if (this.areTaken) await new Promise<void>((resolve) => void this.queue.push(resolve));
    else this.taken += 1;
    try {
      return await call();
    } finally {
      const next = this.queue.shift();
      if (next === undefined) this.taken -= 1;
      else next();
    }
  }
}

class TimerHandle {
  cancel = (): void => {};
}

type Callback = (...args: unknown[]) => void;

function startTimer(repeats: boolean, callback: Callback, afterMs = 0, ...args: unknown[]): TimerHandle {
  const context = contexts.getStore();
  const handle = new TimerHandle();
  const fire = AsyncLocalStorage.bind(() => {
    if (repeats) arm();
    callback(...args);
  });
  const arm = (): void => {
    handle.cancel = context?.setTimer(fire, afterMs) ?? setRealTimer(fire, afterMs);
  };
  arm();
  return handle;
}

export function setRealTimer(work: () => void, afterMs: number): () => void {
  const timer = realTime.setTimeout(work, afterMs);
  return () => realTime.clearTimeout(timer);
}

function clearTimer(handle: unknown): void {
  if (handle instanceof TimerHandle) handle.cancel();
}

Date.now = () => contexts.getStore()?.nowMs() ?? realTime.nowMs();
performance.now = Date.now;
Object.assign(globalThis, {
  setTimeout: startTimer.bind(null, false),
  setInterval: startTimer.bind(null, true),
  clearTimeout: clearTimer,
  clearInterval: clearTimer,
});
