/** Lets requests wait for something that another request finds out. */

/** Each has a promise and a timer of its own, because the platform can end the request that would wake it. */
export class Waiters {
  /** With the end of its wait, the oldest first. Most have none, and an empty map takes memory. */
  private waiting: Map<() => void, number> | undefined;

  get size(): number {
    return this.waiting?.size ?? 0;
  }

  /** Resolves at the next `wake`, or after this time. */
  async wait(maxMs: number): Promise<void> {
    const nowMs = Date.now();
    const waiting = (this.waiting ??= new Map<() => void, number>());
    // A request that the platform has ended does not remove itself.
    for (const [other, untilMs] of waiting) {
      if (untilMs >= nowMs) break;
      waiting.delete(other);
    }
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = setTimeout(resolve, maxMs);
    waiting.set(resolve, nowMs + maxMs);
    await promise;
    clearTimeout(timer);
    waiting.delete(resolve);
  }

  wake(): void {
    for (const resolve of this.waiting?.keys() ?? []) resolve();
    this.waiting = undefined;
  }
}
