/** Lets work outlive the request of a Worker, which Cloudflare cancels without running `finally` when its visitor leaves. */

import { isWorkerd, workersModule } from "./runtime.ts";

interface Platform {
  waitUntil?: ((work: Promise<unknown>) => void) | undefined;
}

/**
 * Holds the `waitUntil` of Workers. It is empty outside Workers, and before the first call of `outlive`. An emulation
 * of the platform sets its own function.
 */
export const platform: Platform = {};

/** Returns `work`. In a Worker, the present request then lasts until it settles, for up to 30 seconds after a cancellation. */
export function outlive<Result>(work: Promise<Result>): Promise<Result> {
  void extendRequest(work.catch(() => {}));
  return work;
}

async function extendRequest(work: Promise<unknown>): Promise<void> {
  try {
    if (isWorkerd()) platform.waitUntil ??= (await workersModule()).waitUntil;
    platform.waitUntil?.(work);
  } catch {
    // A Worker that is loading its modules has no request. The work runs in any case.
  }
}

/** `except` keeps the Worker's request alive for this long, so that the call that waits can first reach the server. */
const arrivalMs = 1000;

/** Keeps the present request of a Worker alive from its construction until `end`. */
export class RequestHold {
  #release: (() => void) | undefined;

  constructor() {
    this.#begin();
  }

  /**
   * Stops keeping the request alive while it waits in a queue at the server. If the visitor leaves, the platform then
   * cancels the request, and the server sees the connection close and deletes the caller's place in the queue. A caller
   * that stayed alive could be admitted just before its 30 seconds end, and be ended in the middle of its work.
   */
  async except<Result>(waiting: Promise<Result>): Promise<Result> {
    const timer = setTimeout(() => this.end(), arrivalMs);
    try {
      return await waiting;
    } finally {
      clearTimeout(timer);
      this.#begin();
    }
  }

  end(): void {
    this.#release?.();
    this.#release = undefined;
  }

  #begin(): void {
    if (this.#release === undefined) void outlive(new Promise<void>((resolve) => void (this.#release = resolve)));
  }
}
