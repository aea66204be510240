/**
 * Limits how much of an application's code runs on the leader before Raft may run again.
 *
 * A leader runs the methods of a replicated class itself, and no heartbeat leaves meanwhile. If heartbeats stop for an
 * election timeout, the others elect another leader, and the work is lost.
 *
 * A slice therefore ends after a time, and a pause lets Raft's events run. But on Cloudflare the clock stands still
 * while code runs. So a slice also ends after a count of steps, which adapts to the time that earlier slices turn out
 * to have taken. A step is one command, or one continuation of a wrapped class after a wait.
 */

import type { Scheduler } from "./scheduler.ts";

/**
 * The count of steps with which a new leader begins. A pause is also due after this many steps, even if they were in
 * several slices.
 */
const first = 8;
/**
 * A count that has grown with cheap steps may be too high for a later burst of expensive ones. So it returns to `count`
 * if no slice has needed that many steps for `afterMs`.
 */
const usual = { count: 32, afterMs: 5000 };
const highest = 1024;
/**
 * A batch that was lost with the leadership lowers `limit`. Each later batch that reaches the limit raises it by this
 * much.
 */
const regained = 0.1;
const maxSliceMs = 100;

interface Batch {
  readonly count: number;
  readonly term: number;
  /** The index of its last entry. */
  readonly index: number;
}

interface Count {
  /** How many steps a slice may take. */
  most: number;
  /** When a slice has last needed more than the usual count. */
  neededMs: number;
}

interface Slice {
  readonly count: Count;
  readonly begunMs: number;
}

export class Budget {
  /**
   * The steps that a slice may take, for commands and for continuations. They adapt separately, because a call can be
   * cheap until its wait and expensive after it.
   */
  private readonly counts = { commands: { most: first, neededMs: 0 }, continuations: { most: first, neededMs: 0 } };
  /** The highest count. After this node has lost a batch with its leadership, it is half of that batch. */
  private limit = highest;
  private last: Batch | null = null;
  private slice: Slice = { count: this.counts.commands, begunMs: 0 };
  /** A slice that has used up its count, until the clock shows how long it has taken. */
  private full: Slice | null = null;
  /** What has run since the last pause. */
  private used = { steps: 0, ms: 0 };
  /** What waits for the end of the pause. Null without one. */
  private waiting: (() => void)[] | null = null;
  private readonly scheduler: Pick<Scheduler, "after">;
  private readonly sliceMs: number;

  constructor(scheduler: Pick<Scheduler, "after">, heartbeatMs: number) {
    this.scheduler = scheduler;
    this.sliceMs = Math.min(maxSliceMs, heartbeatMs / 2);
  }

  /** Whether the next slice has to wait for `pause`. */
  get isSpent(): boolean {
    return this.waiting !== null || this.used.steps >= first || this.used.ms >= this.sliceMs || this.full !== null;
  }

  /** Begins a slice, and returns its count. */
  begin(kind: keyof Budget["counts"]): number {
    const [count, begunMs] = [this.counts[kind], Date.now()];
    if (begunMs - count.neededMs > usual.afterMs) count.most = Math.min(count.most, usual.count);
    this.slice = { count, begunMs };
    return count.most;
  }

  /** Whether the slice may go on after this many steps. Its first step is always allowed. */
  allows(steps: number): boolean {
    const { count, begunMs } = this.slice;
    return steps === 0 || (steps < count.most && Date.now() - begunMs < this.sliceMs);
  }

  /** Ends the slice, and begins a pause if one is due. Call it outside of transactions, because timers would fire within them. */
  end(steps: number): void {
    const { count, begunMs } = this.slice;
    this.charge(steps, begunMs);
    if (steps >= usual.count) count.neededMs = Date.now();
    if (steps >= count.most) this.full = this.slice;
    if (this.isSpent) this.pause(() => undefined);
  }

  /** Counts work that has already run, and could not be delayed, towards the next pause. */
  charge(steps: number, sinceMs = Infinity): void {
    this.used.steps += steps;
    this.used.ms += Math.max(0, Date.now() - sinceMs);
  }

  /**
   * Calls `resume` when Raft's messages and timers have been handled. workerd runs a new transaction before all waiting
   * events (2026-12), so only a timer lets those events in. On Cloudflare the clock advances only after that timer has
   * fired, so a second timer follows it.
   */
  pause(resume: () => void): void {
    if (this.waiting === null) this.scheduler.after(0, () => this.scheduler.after(1, () => this.renew()));
    (this.waiting ??= []).push(resume);
  }

  /** Notes a batch that goes into the log. */
  proposed(batch: Batch): void {
    this.last = batch;
  }

  /**
   * Lowers the counts if the last batch was lost with the leadership. The clock can lag, so such a loss may be the only
   * sign that the count was too high. Call it before each batch, when the log is applied.
   *
   * @param termAt returns the term of an entry; undefined for one that is no longer in the log
   */
  review(term: number, termAt: (index: number) => number | undefined): void {
    const { last, counts } = this;
    if (last === null) return;
    this.last = null;
    if (term === last.term) {
      if (last.count >= Math.floor(this.limit)) this.limit = Math.min(this.limit + regained, highest);
      return;
    }
    const isLost = (termAt(last.index) ?? last.term) !== last.term;
    // A single command can be a timer, with up to `most` steps.
    if (isLost) this.limit = Math.max(1, Math.floor((last.count === 1 ? counts.commands.most : last.count) / 2));
    for (const count of Object.values(counts)) count.most = Math.min(first, Math.floor(this.limit));
  }

  private renew(): void {
    const { full, sliceMs, waiting } = this;
    if (full !== null) {
      const [{ most }, tookMs] = [full.count, Date.now() - full.begunMs];
      const next = tookMs < sliceMs ? 2 * most : tookMs < 4 * sliceMs ? most : Math.max(first, Math.floor(most / 2));
      full.count.most = Math.min(next, Math.floor(this.limit));
    }
    [this.full, this.used, this.waiting] = [null, { steps: 0, ms: 0 }, null];
    for (const resume of waiting ?? []) resume();
  }
}
