/** Measures the time without acknowledgements around each crash. */

/**
 * For each crash, returns the longest time between two successive acknowledgements that ends after it and before the
 * next crash. Infinite if there is none. All times are on one clock, in ascending order.
 */
export function longestGaps(acknowledgedMs: readonly number[], crashedMs: readonly number[]): number[] {
  return crashedMs.map((crash, position) => {
    const end = crashedMs[position + 1] ?? Number.POSITIVE_INFINITY;
    const before = acknowledgedMs.findLast((at) => at <= crash) ?? crash;
    const after = acknowledgedMs.filter((at) => at > crash && at <= end);
    if (after.length === 0) return Number.POSITIVE_INFINITY;
    return Math.max(...after.map((at, index) => at - (after[index - 1] ?? before)));
  });
}

export function median(numbers: readonly number[]): number {
  const sorted = numbers.toSorted((left, right) => left - right);
  return sorted[Math.floor(sorted.length / 2)] ?? Number.NaN;
}
