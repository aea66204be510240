/** Callers that wait for a condition of the node, which is checked after every turn. */

interface Watch {
  readonly untilMs: number;
  /** Returns whether the condition is met. */
  look(): boolean;
  giveUp(): void;
}

export class ConditionWaiters {
  private waiting: readonly Watch[] = [];

  /** The earliest deadline; infinite without callers. */
  get deadlineMs(): number {
    return Math.min(...this.waiting.map(({ untilMs }) => untilMs));
  }

  /** Resolves to the first value that `look` finds, or to undefined at the deadline. */
  waitUntil<Found>(look: () => Found | undefined, untilMs: number): Promise<Found | undefined> {
    const found = look();
    if (found !== undefined) return Promise.resolve(found);
    return new Promise((resolve) => {
      const again = (): boolean => {
        const now = look();
        if (now !== undefined) resolve(now);
        return now !== undefined;
      };
      this.waiting = [...this.waiting, { untilMs, look: again, giveUp: () => resolve(undefined) }];
    });
  }

  /** Called after each turn. */
  look(nowMs: number): void {
    if (this.waiting.length === 0) return;
    this.waiting = this.waiting.filter((watch) => {
      if (watch.look()) return false;
      if (watch.untilMs <= nowMs) watch.giveUp();
      return watch.untilMs > nowMs;
    });
  }
}
