/**
 * Finds the first pending deletion that matches a key, without a pass over all of them for each key of a scan.
 *
 * A deletion has deleted a matching key if the key's newest row in the history is before its `firstPosition`.
 */

import type { LeaseId } from "../../model/model.ts";
import type { KeyState } from "./key-state.ts";
import { endOfKeys, firstKey, isWithin, type KeyRange, type KeyText } from "../../model/key-text.ts";

interface Target {
  readonly range: KeyRange;
  readonly lease: LeaseId | null;
  readonly firstPosition: number;
}

/** A lookup structure for a list of pending deletions. It is valid only until that list changes. */
export class DeletionFinder<Deletion extends Target> {
  private readonly byLease: ReadonlyMap<LeaseId | null, readonly Deletion[]>;
  /**
   * The range around the last key that was looked up, in which all keys are covered by the same deletions: `covering`.
   */
  private part: KeyRange = { from: firstKey, to: firstKey };
  private covering: readonly Deletion[] = [];

  /** @param deletions in the order of their positions */
  constructor(deletions: readonly Deletion[]) {
    this.byLease = Map.groupBy(deletions, ({ lease }) => lease);
  }

  /** @param isCovered false if no deletion of a range can have deleted the key */
  find({ key, lease, position }: KeyState, isCovered: boolean): Deletion | undefined {
    const firstOf = (deletions: readonly Deletion[]): Deletion | undefined =>
      deletions[lastIndex(deletions, ({ firstPosition }) => firstPosition <= position) + 1];
    const ofLease = firstOf(this.byLease.get(lease) ?? []);
    const ofRange = isCovered ? firstOf(this.coveringAt(key)) : undefined;
    if (ofLease === undefined || ofRange === undefined) return ofLease ?? ofRange;
    return ofLease.firstPosition < ofRange.firstPosition ? ofLease : ofRange;
  }

  private coveringAt(key: KeyText): readonly Deletion[] {
    if (isWithin(key, this.part)) return this.covering;
    let [from, to] = [firstKey, endOfKeys];
    const narrow = (bound: KeyText): void => {
      if (bound > key) to = bound < to ? bound : to;
      else from = bound > from ? bound : from;
    };
    const ofRanges = this.byLease.get(null) ?? [];
    for (const { range } of ofRanges) {
      narrow(range.from);
      narrow(range.to);
    }
    this.part = { from, to };
    this.covering = ofRanges.filter(({ range }) => isWithin(key, range));
    return this.covering;
  }
}

/** Binary search for the last item that satisfies `isFound`, or -1. All items before it must satisfy it too. */
export function lastIndex<Item>(items: readonly Item[], isFound: (item: Item) => boolean): number {
  let [low, high] = [-1, items.length - 1];
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    const item = items[middle];
    if (item !== undefined && isFound(item)) low = middle;
    else high = middle - 1;
  }
  return low;
}
