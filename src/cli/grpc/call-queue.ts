/**
 * Limits the unary calls that the proxy has at the store at a time.
 *
 * Streams do not wait here. Each opens a connection to the store, so thousands at once can delay renewals.
 */

import { notConnected } from "./status.ts";

/** Fewer than the 128 concurrent writes that a node always admits. */
export const maxActiveCalls = 100;
/** A call counts for this long at most, so that calls on lost connections or without a leader do not block all others. */
export const maxSlotMs = 5000;

/**
 * A client of gRPC can send thousands of calls at once, and each would open a connection to the store. Renewals would wait
 * behind them until their leases expire.
 */
export class CallQueue {
  private active = 0;
  /** The waiting calls of each client. Clients take turns in the order of this map. */
  private readonly waiting = new Map<object, Set<() => void>>();

  get isFull(): boolean {
    return this.active === maxActiveCalls;
  }

  /** Throws without sending the call if the signal is aborted before its turn. */
  async run<Result>(client: object, signal: AbortSignal, send: () => Promise<Result>): Promise<Result> {
    if (signal.aborted) throw notConnected();
    if (this.active < maxActiveCalls) this.active += 1;
    else await this.untilSlot(client, signal);
    let hasSlot = true;
    const releaseSlot = (): void => {
      if (hasSlot) this.passSlot();
      hasSlot = false;
    };
    const timer = setTimeout(releaseSlot, maxSlotMs);
    try {
      return await send();
    } finally {
      clearTimeout(timer);
      releaseSlot();
    }
  }

  private untilSlot(client: object, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const calls = this.waiting.get(client) ?? new Set();
      const start = (): void => resolve(signal.removeEventListener("abort", cancel));
      const cancel = (): void => {
        calls.delete(start);
        reject(notConnected());
      };
      signal.addEventListener("abort", cancel);
      this.waiting.set(client, calls.add(start));
    });
  }

  private passSlot(): void {
    for (const [client, calls] of this.waiting) {
      this.waiting.delete(client);
      const [start] = calls;
      if (start === undefined) continue;
      calls.delete(start);
      this.waiting.set(client, calls);
      return start();
    }
    this.active -= 1;
  }
}
