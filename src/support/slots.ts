/** Counts the memory of work that is open by the thousand, without the timers of shares, which would slow down each request. */

/** The place of a request or a watch among the open ones. */
export interface Slot {
  /** Counts it for this long from now, even if it has lapsed. */
  renew(forMs: number): void;
  release(): void;
}

interface Budget {
  /** What no share and no slot has taken. */
  readonly spareBytes: number;
  sweep(): void;
}

/** The slots of each kind may have this much, whatever others have. */
const reservedBytes = 8 * 1024 * 1024;

export class Slots {
  bytes = 0;
  private readonly open = new Set<{ readonly bytes: number; untilMs: number }>();
  private readonly budget: Budget;
  private readonly maxBytes: number;
  private readonly usualBytes: number;

  constructor(budget: Budget, maxBytes: number, usualBytes: number) {
    this.budget = budget;
    this.maxBytes = maxBytes;
    this.usualBytes = usualBytes;
  }

  /**
   * Returns null if too much is open.
   *
   * @param forMs how long the slot counts at most, because the platform may end its request without notice
   */
  enter(forMs: number, bytes = this.usualBytes): Slot | null {
    if (!this.fits(bytes)) this.budget.sweep();
    if (!this.fits(bytes)) return null;
    const entry = { bytes, untilMs: 0 };
    const renew = (durationMs: number): void => {
      entry.untilMs = Date.now() + durationMs;
      if (!this.open.has(entry)) this.bytes += bytes;
      this.open.add(entry);
    };
    const release = (): void => {
      if (this.open.delete(entry)) this.bytes -= bytes;
    };
    renew(forMs);
    return { renew, release };
  }

  lapseBy(nowMs: number): void {
    for (const entry of this.open) if (entry.untilMs <= nowMs && this.open.delete(entry)) this.bytes -= entry.bytes;
  }

  private fits(bytes: number): boolean {
    const total = this.bytes + bytes;
    return total <= reservedBytes || (total <= this.maxBytes && bytes <= this.budget.spareBytes);
  }
}
