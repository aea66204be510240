/** Simulated time, which only advances with events, one after the other. */

import { EventQueue } from "./event-queue.ts";
import type { Trace } from "./trace.ts";

export class World {
  /** The true time, which no node knows, in milliseconds since the start of the run. */
  nowMs = 0;
  events = 0;
  readonly trace: Trace | null;
  /** The number of faults of each kind. */
  readonly faults = new Map<string, number>();
  private readonly queue = new EventQueue();
  private promised = false;
  private failure: { readonly error: unknown } | null = null;

  constructor(trace: Trace | null) {
    this.trace = trace;
  }

  at(atMs: number, run: () => void): void {
    this.queue.add(Math.max(atMs, this.nowMs), run);
  }

  after(delayMs: number, run: () => void): void {
    this.queue.add(this.nowMs + delayMs, run);
  }

  /** Marks this event as one that uses promises. They must settle before the next event. */
  expectPromises(): void {
    this.promised = true;
  }

  /** Ends the run with a failure. */
  fail(error: unknown): void {
    this.failure ??= { error };
  }

  count(fault: string): void {
    this.faults.set(fault, (this.faults.get(fault) ?? 0) + 1);
  }

  note(source: string, what: string): void {
    this.trace?.note(this.nowMs, source, what);
  }

  /** Runs until the given time, or until `done` holds after some event. Returns whether it holds. */
  async run(untilMs: number, done: () => boolean = () => false): Promise<boolean> {
    while (!done()) {
      if (this.queue.nextMs > untilMs) {
        this.nowMs = untilMs;
        return done();
      }
      const event = this.queue.take();
      if (event === undefined) throw new Error("the queue was empty");
      this.nowMs = event.atMs;
      this.events += 1;
      event.run();
      if (this.promised) await this.settled();
      if (this.failure !== null) throw this.failure.error;
    }
    return true;
  }

  /**
   * Runs all pending promise callbacks. `setImmediate` would do so at once, but takes as long as a whole
   * event.
   */
  private async settled(): Promise<void> {
    while (this.promised) {
      this.promised = false;
      for (let turn = 0; turn < longestChain; turn += 1) await over;
    }
  }
}

const over = Promise.resolve();
/** More than the longest chain of promises that does not mark its event. */
const longestChain = 7;
