/**
 * Runs the work for subscribers in pieces, and leaves at least as much time for commands and reads.
 *
 * After each write, a node may have to send messages to thousands of subscribers. If it did that at once, the next
 * commands would wait behind it. So each piece of such work runs in an event of its own.
 */

export interface PacerClock {
  nowMs(): number;
  /** Calls `work` in an event of its own, after all events that are due. */
  schedule(work: () => void, afterMs: number): void;
}

/** The longest pause between two pieces. */
const maxPauseMs = 500;

/**
 * The cost of a piece is not only its own time: its messages are work for the streams, and locally for the Worker too.
 * So the pacer measures how long it takes until all that is done, and then pauses for as long. On a busy node a piece
 * thus comes later and finds more to do, which costs less than many small ones.
 */
export class Pacer {
  private readonly clock: PacerClock;
  private readonly waiting = new Set<() => void>();
  private isBusy = false;

  constructor(clock: PacerClock) {
    this.clock = clock;
  }

  /** Runs the work soon, and once, however often it is added until then. */
  add(work: () => void): void {
    this.waiting.add(work);
    if (this.isBusy) return;
    this.isBusy = true;
    this.clock.schedule(() => this.runNext(), 0);
  }

  private runNext(): void {
    const [work] = this.waiting;
    if (work === undefined) {
      this.isBusy = false;
      return;
    }
    this.waiting.delete(work);
    const startMs = this.clock.nowMs();
    this.clock.schedule(() => {
      const tookMs = this.clock.nowMs() - startMs;
      if (tookMs < 1) this.runNext();
      else this.clock.schedule(() => this.runNext(), Math.min(tookMs, maxPauseMs));
    }, 0);
    // Last, because an exception must not end the others' work.
    work();
  }
}
