/** Estimates how far this node's clock is behind, from the readings of other clocks that calls carry. */

import type { RaftOptions } from "./options.ts";

/**
 * The furthest that a reading may be ahead of this node's clock. Up to this, it counts as evidence that this node's
 * clock lags. Beyond it, the other clock is taken to be wrong, and the reading is ignored.
 */
const maxLagMs = 15_000;

/**
 * The clock of a busy Durable Object stands for seconds and then jumps. It can show a time before the arrival of the
 * event that the node is handling. So a node has two times:
 *
 * - `nowMs`, its own clock, is not after the true time. Deadlines are due by it.
 * - `latestMs` is the latest reading of any clock. A period that must not end early begins by it, and a period that must
 *   not end late is checked against it.
 */
export class OtherClocks {
  private readonly options: Pick<RaftOptions, "maxClockDriftMs" | "electionMinMs">;
  private readingMs = Number.NEGATIVE_INFINITY;
  private doubtEndsMs = Number.NEGATIVE_INFINITY;

  constructor(options: Pick<RaftOptions, "maxClockDriftMs" | "electionMinMs">) {
    this.options = options;
  }

  latestMs(nowMs: number): number {
    return Math.max(nowMs, this.readingMs);
  }

  /** Records a reading. Returns by how much it has advanced `latestMs`. */
  observe(readingMs: number, nowMs: number): number {
    const { maxClockDriftMs, electionMinMs } = this.options;
    if (readingMs - nowMs > maxClockDriftMs) this.doubtEndsMs = nowMs + electionMinMs;
    const aheadMs = readingMs - this.latestMs(nowMs);
    if (!(aheadMs > 0) || readingMs - nowMs > maxLagMs) return 0;
    this.readingMs = readingMs;
    return aheadMs;
  }

  /** Whether this node's clock has recently been further behind than a lease for reads allows. */
  isInDoubt(nowMs: number): boolean {
    return nowMs < this.doubtEndsMs;
  }
}
