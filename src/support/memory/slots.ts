/**
 * Counts the memory of work that is open by the thousand, such as requests and watches.
 *
 * Each open request or watch takes some kilobytes, too little for a share of its own in the `MemoryBudget`, but
 * thousands of them fill an isolate. So each gets a slot, which is granted or refused at once. The platform can end a
 * request without running its cleanup, so a timer renews the slot, and it lapses without that.
 *
 * A Durable Object has 10,000 timers, and each open request or watch needs several. If the app runs inside one object,
 * a few thousand can use them up, and further ones get 500 instead of 429.
 */

import { slotFloorMiB } from "./memory-pools.ts";

/** A request or a watch among the open ones. It counts until it is released, or the platform has ended its request. */
export interface Slot {
  /** Call it from the request that has taken this slot. */
  release(): void;
}

/** Memory that several slots refer to. It counts once, until the last of them ends. */
export interface Shared {
  readonly bytes: number;
}

interface Entry {
  readonly bytes: number;
  readonly shared: Shared | undefined;
  untilMs: number;
}

interface Budget {
  /** What no share and no slot has taken. */
  readonly spareBytes: number;
  sweep(): void;
}

const floorBytes = slotFloorMiB * 1024 * 1024;

export class Slots {
  bytes = 0;
  private readonly open = new Set<Entry>();
  private readonly references = new Map<Shared, number>();
  private readonly budget: Budget;
  private readonly maxBytes: number;
  private readonly usualBytes: number;
  private readonly leaseMs: number;

  /** @param leaseMs how long a slot counts at most after the platform has ended its request without notice */
  constructor(budget: Budget, maxBytes: number, usualBytes: number, leaseMs: number) {
    this.leaseMs = leaseMs;
    this.budget = budget;
    this.maxBytes = maxBytes;
    this.usualBytes = usualBytes;
  }

  /** Whether the open slots have more than half of what they may have at present. */
  get isCrowded(): boolean {
    return !this.fits(this.bytes);
  }

  /** Returns null if too much is open. @param onRenewal runs every few seconds, in the present request */
  enter(bytes = this.usualBytes, shared?: Shared, onRenewal?: () => void): Slot | null {
    const addedBytes = bytes + (shared === undefined || this.references.has(shared) ? 0 : shared.bytes);
    if (!this.wouldAdmit(addedBytes)) return null;
    const entry = { bytes, shared, untilMs: 0 };
    const renew = (): void => {
      entry.untilMs = Date.now() + this.leaseMs;
      if (!this.open.has(entry)) this.count(entry, 1);
      this.open.add(entry);
    };
    renew();
    // The timer ends with its request.
    const timer = setInterval(() => {
      renew();
      onRenewal?.();
    }, this.leaseMs / 3);
    const release = (): void => {
      clearInterval(timer);
      this.release(entry);
    };
    return { release };
  }

  wouldAdmit(bytes: number): boolean {
    if (!this.fits(bytes)) this.budget.sweep();
    return this.fits(bytes);
  }

  lapseBy(nowMs: number): void {
    for (const entry of this.open) if (entry.untilMs <= nowMs) this.release(entry);
  }

  private release(entry: Entry): void {
    if (this.open.delete(entry)) this.count(entry, -1);
  }

  private count({ bytes, shared }: Entry, step: 1 | -1): void {
    this.bytes += step * bytes;
    if (shared === undefined) return;
    const before = this.references.get(shared) ?? 0;
    if (before === 0 || before + step === 0) this.bytes += step * shared.bytes;
    if (before + step === 0) this.references.delete(shared);
    else this.references.set(shared, before + step);
  }

  private fits(bytes: number): boolean {
    const total = this.bytes + bytes;
    return total <= floorBytes || (total <= this.maxBytes && bytes <= this.budget.spareBytes);
  }
}
