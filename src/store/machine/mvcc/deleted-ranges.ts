/**
 * Finds the newest of any number of overlapping deletions that covers a key.
 *
 * While a deletion is pending, a key counts as deleted if it is in the range, and its newest row in the history has a
 * lower position than the deletion.
 */

import type { KeyRange, KeyText } from "../../model/key-text.ts";

/**
 * A range in which a key counts as deleted if its newest row is before `position`. The position is 0 for a range that
 * no deletion covers.
 */
export interface DeletedRange extends KeyRange {
  readonly position: number;
}

/**
 * Maps ranges of keys to the position of the newest deletion that covers them. A later deletion also deletes every key
 * in its range that an earlier one has left, so only the newest deletion matters for a key.
 */
export class DeletedRanges {
  /** In the order of the keys, without overlaps. */
  private ranges: DeletedRange[] = [];

  /** The position must be greater than all earlier ones. */
  add({ from, to }: KeyRange, position: number): void {
    const { ranges } = this;
    const first = this.indexOf(from);
    let end = first;
    while ((ranges[end]?.from ?? to) < to) end += 1;
    const [head, tail] = end > first ? [ranges[first], ranges[end - 1]] : [];
    const before = head !== undefined && head.from < from ? [{ ...head, to: from }] : [];
    const after = tail !== undefined && tail.to > to ? [{ ...tail, from: to }] : [];
    ranges.splice(first, end - first, ...before, { from, to, position }, ...after);
  }

  /** Removes the keys before `key` from the deletions up to `position`, whose rows are written now. */
  advance(position: number, key: KeyText): void {
    this.ranges = this.ranges.flatMap((range) => {
      if (range.position > position || range.from >= key) return [range];
      return range.to > key ? [{ ...range, from: key }] : [];
    });
  }

  removeUpTo(position: number): void {
    this.ranges = this.ranges.filter((range) => range.position > position);
  }

  positionAt(key: KeyText): number {
    const range = this.ranges[this.indexOf(key)];
    return range !== undefined && range.from <= key ? range.position : 0;
  }

  /** Divides a range where deletions begin and end. */
  *partsOf({ from, to }: KeyRange): Generator<DeletedRange, void> {
    for (let start = from; start < to;) {
      const next = this.ranges[this.indexOf(start)];
      const isCovered = next !== undefined && next.from <= start;
      const bound = (isCovered ? next.to : next?.from) ?? to;
      const end = bound < to ? bound : to;
      yield { from: start, to: end, position: isCovered ? next.position : 0 };
      start = end;
    }
  }

  /** Returns the last part that `partsOf` would yield. The range must not be empty. */
  lastPartOf({ from, to }: KeyRange): DeletedRange {
    const index = this.indexOf(to);
    const across = this.ranges[index];
    const last = across !== undefined && across.from < to ? across : this.ranges[index - 1];
    const isCovered = last !== undefined && last.to >= to;
    const bound = (isCovered ? last.from : last?.to) ?? from;
    return { from: bound > from ? bound : from, to, position: isCovered ? last.position : 0 };
  }

  /** The index of the first range that ends after a key. */
  private indexOf(key: KeyText): number {
    let [low, high] = [0, this.ranges.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.ranges[middle]?.to ?? key) > key) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}
