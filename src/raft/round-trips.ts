/**
 * Measures how long a peer takes to reply.
 *
 * `ElectionTiming` derives the election timeout from the slowest voter's 99th percentile, and the leader sends it with
 * its heartbeats. So on a slow network the leader sends fewer heartbeats, and stays the leader.
 */

const sampleCount = 256;
/**
 * How many of the slowest samples the percentile ignores, which is one in a hundred of `sampleCount`. The number is the
 * same while there are fewer samples, because otherwise a single stall would lengthen all timeouts.
 */
const outliers = 2;
const minSamples = 16;
/** The percentile is computed once per this many replies, because it needs a sort. */
const refreshEvery = 16;
/** The median covers only this many replies, so that it follows a change within seconds. */
const recentCount = 32;

export class RoundTrips {
  private readonly samples: number[] = [];
  private taken = 0;
  private percentileMs = 0;

  /** The 99th percentile; 0 until there are enough samples. */
  get p99Ms(): number {
    return this.percentileMs;
  }

  /** The median of the latest replies; 0 until there are enough samples. */
  get medianMs(): number {
    if (this.taken < minSamples) return 0;
    const recent = this.samples.filter((_, slot) => (this.taken - 1 - slot) % sampleCount < recentCount);
    return recent.toSorted((left, right) => left - right)[Math.floor(recent.length / 2)] ?? 0;
  }

  add(roundTripMs: number): void {
    this.samples[this.taken % sampleCount] = roundTripMs;
    this.taken += 1;
    if (this.taken < minSamples || this.taken % refreshEvery !== 0) return;
    const sorted = this.samples.toSorted((left, right) => left - right);
    this.percentileMs = sorted.at(-1 - outliers) ?? 0;
  }
}
