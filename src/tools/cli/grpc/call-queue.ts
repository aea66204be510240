/**
 * Limits the unary calls that the proxy has at the store at a time.
 *
 * A client of `raftctl grpc-proxy` can send thousands of calls at once, and each would open a connection to the store.
 * Renewals of leases would wait behind them until the leases expire. So a unary call, other than Status and a health
 * check, needs one of a fixed number of slots, and the others wait here. A free slot goes to the clients in rotation.
 *
 * Streams do not wait here. Each opens a connection to the store, so thousands of them at once can delay renewals.
 */

import { notConnected } from "./status.ts";

/** The number of slots. It is below the 128 concurrent writes that a node always admits. */
export const maxActiveCalls = 100;
/**
 * A call gives its slot up after this time even if it has no response, so that calls on lost connections or without a
 * leader do not block all others.
 */
export const maxSlotMs = 5000;

export class CallQueue {
  private active = 0;
  /** The waiting calls of each client. The first client in this map gets the next slot, and then moves to its end. */
  private readonly waiting = new Map<object, Set<() => void>>();

  get isFull(): boolean {
    return this.active === maxActiveCalls;
  }

  /** Waits for a slot, and sends the call. Throws without sending it if the signal aborts during the wait. */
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
