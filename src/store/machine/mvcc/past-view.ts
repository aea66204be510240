/**
 * The keys at a past revision.
 *
 * A query reads ranges and lists through a `PastView`, even at the present revision: a long read pauses between steps,
 * and commands that are applied meanwhile must not change its result.
 */

import type { History } from "./history.ts";
import type { KeyIndex } from "./key-index.ts";
import { type KeyRange, type KeyText, successor } from "../../model/key-text.ts";
import { exists, type KeyState, type KeyView, type ScanOptions } from "./key-state.ts";
import { passes, type Selector, type StoredRow } from "./selection.ts";
import type { Meta } from "../schema.ts";
import { lookUpWork, type Pace, unpaced } from "../steps.ts";

/**
 * The view reads keys in batches, called slices. They grow from the first size to the last, because most readers want
 * few keys.
 */
const firstSlice = 32;
const lastSlice = 256;
/** The most rows of the table of keys that are selected from at a time. */
const partRows = 4096;
/**
 * The unit of work is the time in which the view reads one key. In that time SQLite counts, or selects from, this many
 * rows.
 */
const countedPerUnit = 16;
const selectedPerUnit = 4;

/** The number of keys in a part of a range, and those that were selected. */
export interface SelectedPart {
  readonly count: number;
  readonly states: readonly KeyState[];
}

/**
 * The index has the newest row of every key, including deleted keys that compaction has not removed. From there the
 * view follows the key's rows back. If a row is missing, compaction has deleted it, so the key did not exist at any
 * revision that can still be read.
 *
 * The view stays valid while later commands are applied, until the history is compacted beyond its revision.
 */
export class PastView implements KeyView {
  readonly revision: number;
  private readonly index: KeyIndex;
  private readonly history: History;
  private readonly meta: Meta;
  private readonly pace: Pace;
  private readonly isPresent: () => boolean;
  private later: number | undefined;

  /** @param isPresent returns whether this revision is still the newest one, so that no key is deleted after it */
  constructor(
    { index, history, meta }: { readonly index: KeyIndex; readonly history: History; readonly meta: Meta },
    revision: number,
    pace = unpaced(),
    isPresent: () => boolean = () => false,
  ) {
    this.index = index;
    this.history = history;
    this.meta = meta;
    this.revision = revision;
    this.pace = pace;
    this.isPresent = isPresent;
  }

  /** The position of the first row after the revision. A key whose newest row is an earlier deletion did not exist at the revision. */
  private get firstLater(): number {
    return (this.later ??= this.history.firstPosition(this.revision + 1, this.meta));
  }

  get(key: KeyText): KeyState | undefined {
    this.pace.spend(1);
    const newest = this.index.newest(key);
    return newest === undefined ? undefined : this.lookUp([newest])[0];
  }

  *scan(range: KeyRange, options: ScanOptions = {}): Generator<KeyState, void> {
    for (const slice of this.slices(range, options)) yield* slice;
  }

  /** The keys of a range in order, a few at a time. A slice may be empty, because not all keys existed. */
  *slices(range: KeyRange, { reverse = false }: ScanOptions = {}): Generator<readonly KeyState[], void> {
    let rest = range;
    let scan: Iterator<KeyState> | null = null;
    let withDeleted = false;
    for (let limit = firstSlice; ; limit = Math.min(limit * 2, lastSlice)) {
      if (scan === null || (!withDeleted && !this.isPresent())) {
        withDeleted = !this.isPresent();
        scan = this.index.scan(rest, { reverse, withDeleted, deletedFrom: withDeleted ? this.firstLater : 0 });
      }
      const newest = take(scan, this.pace.together(limit));
      const last = newest.at(-1);
      if (last === undefined) return;
      rest = reverse ? { from: rest.from, to: last.key } : { from: successor(last.key), to: rest.to };
      this.pace.spend(newest.length);
      yield this.lookUp(newest);
    }
  }

  /**
   * Divides a range into parts. For each part it yields the number of keys, and the first keys by the filters and the
   * order of `selector`. The states of a part are in any order. If `selector` is null, it only counts.
   */
  *parts(range: KeyRange, selector: Selector | null): Generator<SelectedPart, void> {
    const { index, revision, pace } = this;
    let rest = range;
    while (rest.from < rest.to && !index.hasUnwritten) {
      const {
        range: part,
        recent,
        replaced,
        rows: source,
      } = index.firstPart(rest, pace.together(partRows), this.firstLater);
      const asked = { rows: source, range: part, revision, without: replaced };
      const { count, rows, changed, unknown } = index.table.tally(asked);
      const others = this.lookUp(recent);
      const states = selector === null ? [] : index.table.select(asked, selector);
      pace.spend(
        recent.length + (selector === null ? rows / countedPerUnit + unknown : rows / selectedPerUnit + changed),
      );
      pace.spend(states.length);
      if (selector !== null) states.push(...others.filter((state) => passes(state, selector)));
      yield { count: count + others.length, states };
      rest = { from: part.to, to: rest.to };
    }
    // The table alone does not show what pending deletions have deleted.
    for (const slice of this.slices(rest)) {
      yield { count: slice.length, states: selector === null ? [] : slice.filter((state) => passes(state, selector)) };
    }
  }

  /** The rows of the history with the keys of a range, in the order of the keys, many at a time. */
  *rows(range: KeyRange): Generator<readonly StoredRow[], void> {
    const { index, revision, pace } = this;
    let rest = range;
    while (rest.from < rest.to && !index.hasUnwritten) {
      const {
        range: part,
        recent,
        replaced,
        rows: source,
      } = index.firstPart(rest, pace.together(partRows), this.firstLater);
      const asked = { rows: source, range: part, revision, without: replaced };
      const rows = index.table.rows(
        asked,
        recent.map(({ position }) => position),
      );
      pace.spend(rows.length);
      yield rows;
      rest = { from: part.to, to: rest.to };
    }
    for (const slice of this.slices(rest)) {
      yield slice.map(({ position, key, valueBytes }) => [position, key.length + valueBytes] as const);
    }
  }

  count(range: KeyRange): number {
    let count = this.presentCount(range);
    if (count !== null) return count;
    count = 0;
    for (const slice of this.slices(range)) count += slice.length;
    return count;
  }

  /** The number of keys in a range if this revision is the newest one: then the database can count them. */
  presentCount(range: KeyRange): number | null {
    return this.isPresent() ? this.index.count(range) : null;
  }

  /** Returns the states at the revision, given the newest states. Leaves out keys that did not exist. */
  private lookUp(states: readonly KeyState[]): KeyState[] {
    const later = states.filter(({ modRevision }) => modRevision > this.revision).map(({ position }) => position);
    const found = later.length === 0 ? null : this.history.statesAt(later, this.revision);
    this.pace.spend(later.length * lookUpWork);
    return states
      .map((state) => (state.modRevision > this.revision ? found?.get(state.position) : state))
      .filter((state) => exists(state));
  }
}

function take(states: Iterator<KeyState>, limit: number): KeyState[] {
  const taken: KeyState[] = [];
  while (taken.length < limit) {
    const next = states.next();
    if (next.done === true) break;
    taken.push(next.value);
  }
  return taken;
}
