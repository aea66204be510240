/** Searches the ranges of keys that a caller may use, and estimates their memory. */

import type { KeyBounds } from "../../model/model.ts";
import { bytesFromLatin1, endOfKeys, firstKey, type KeyRange } from "../../model/key-text.ts";
import type { Shared } from "../../../support/memory/slots.ts";

/** Ranges of keys, which may overlap and have any order. */
export type Ranges = readonly KeyRange[];

/**
 * Caches a function's result for each list of ranges. The requests of a caller have the same list, so they share the
 * result.
 */
function oncePerRanges<Result>(derive: (ranges: Ranges) => Result): (ranges: Ranges) => Result {
  const results = new WeakMap<Ranges, Result>();
  return (ranges) => results.getOrInsertComputed(ranges, derive);
}

/** Sorts the ranges, and merges those that overlap or touch. */
const unite = oncePerRanges((ranges): Ranges => {
  const united: KeyRange[] = [];
  for (const range of ranges.toSorted((one, other) => (one.from < other.from ? -1 : 1))) {
    const last = united.at(-1);
    if (last === undefined || range.from > last.to) united.push(range);
    else if (range.to > last.to) united[united.length - 1] = { from: last.from, to: range.to };
  }
  return united;
});

/** Whether the given ranges include all keys of a range. It may take several adjacent ones to cover it. */
export function coversRange(given: Ranges, { from, to }: KeyRange): boolean {
  const ranges = unite(given);
  let [low, high] = [0, ranges.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((ranges[middle] as KeyRange).from <= from) low = middle + 1;
    else high = middle;
  }
  return to <= from || to <= (ranges[low - 1]?.to ?? firstKey);
}

/** The keys that none of the ranges has. */
export const keysOutside = oncePerRanges((given): Ranges => {
  const ranges = unite(given);
  const starts = [firstKey, ...ranges.map(({ to }) => to)];
  return starts.map((from, at) => ({ from, to: ranges[at]?.from ?? endOfKeys })).filter(({ from, to }) => from < to);
});

export const boundsOf = oncePerRanges((ranges) =>
  ranges.map(({ from, to }): KeyBounds => [bytesFromLatin1(from), bytesFromLatin1(to)]),
);

/**
 * The memory that a caller's rights take in the isolate. Requests that have the same `RightsMemory` object count its
 * `bytes` only once.
 */
export interface RightsMemory extends Shared {
  /** What the ranges add to an open call, such as the check of a lease or a write with a quota. */
  readonly callBytes: number;
}

/** The memory of one range and of the gap after it, as objects and as bytes, without their keys. */
const rangeBytes = 768;
/** Ranges add nothing to the memory of a call up to this size, because the usual estimate for a request includes it. */
const freeCallBytes = 1024;

/**
 * Estimates the memory of rights with these ranges.
 *
 * @param otherBytes the memory that the rights take apart from the ranges
 */
export function memoryOfRights(ranges: readonly KeyRange[], otherBytes = 0): RightsMemory {
  const length = ranges.reduce((sum, { from, to }) => sum + from.length + to.length + 8, 0);
  return {
    bytes: otherBytes + rangeBytes * ranges.length + 3 * length,
    callBytes: Math.max(0, 2 * length - freeCallBytes),
  };
}
