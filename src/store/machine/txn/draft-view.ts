/**
 * The keys as an operation in a transaction sees them: the store's, with the changes of earlier operations.
 *
 * A transaction is planned completely before it writes, but a range in it must see the puts and deletes that precede
 * it. The planner records those in a `DraftView`, which lays them over the index without changing it.
 */

import { isWithin, type KeyRange, type KeyText, successor } from "../../model/key-text.ts";
import type { KeyState, KeyView, ScanOptions } from "../mvcc/key-state.ts";
import type { SelectedPart } from "../mvcc/past-view.ts";
import type { PresentKeys } from "./present-keys.ts";
import type { Selector } from "../mvcc/selection.ts";
import type { StoreParts } from "../store-parts.ts";
import type { Usages } from "../space/usage.ts";

/**
 * The view need not handle a key that is put twice, or put after its deletion, because `refuseTxn` refuses such
 * transactions.
 */
export class DraftView implements KeyView {
  private readonly below: KeyView;
  private readonly usages: Usages;
  private readonly puts = new Map<KeyText, KeyState>();
  private readonly deletions: KeyRange[] = [];
  private readonly counts = new Map<string, number>();

  constructor({ index, usages }: Pick<StoreParts, "index" | "usages">) {
    this.below = index;
    this.usages = usages;
  }

  put(state: KeyState): void {
    this.puts.set(state.key, state);
  }

  delete(range: KeyRange): void {
    for (const key of this.puts.keys()) if (isWithin(key, range)) this.puts.delete(key);
    this.deletions.push(range);
  }

  get(key: KeyText): KeyState | undefined {
    return this.puts.get(key) ?? (this.isDeleted(key) ? undefined : this.below.get(key));
  }

  *scan(range: KeyRange, { reverse = false }: ScanOptions = {}): Generator<KeyState, void> {
    const put = [...this.puts.values()].filter(({ key }) => isWithin(key, range));
    put.sort((one, other) => (one.key < other.key === reverse ? 1 : -1));
    for (const state of this.scanKept(range, reverse)) {
      for (let next = put[0]; next !== undefined && next.key < state.key !== reverse; next = put[0]) {
        if (next.key === state.key) break;
        yield next;
        put.shift();
      }
      if (put[0]?.key === state.key) {
        const replacing = put.shift();
        if (replacing !== undefined) yield replacing;
      } else yield state;
    }
    yield* put;
  }

  /** Counts without reading the keys, because a transaction may delete many. */
  count(range: KeyRange): number {
    const { puts, below } = this;
    let count = this.countBelow(range);
    for (const deleted of this.deletedWithin(range)) count -= this.countBelow(deleted);
    for (const key of puts.keys()) {
      if (isWithin(key, range) && (this.isDeleted(key) || below.get(key) === undefined)) count += 1;
    }
    return count;
  }

  /** Counts the keys of a range and selects the first ones by a selector, like `PastView.parts`. */
  *parts(
    present: Pick<PresentKeys, "select">,
    range: KeyRange,
    selector: Selector | null,
  ): Generator<SelectedPart, void> {
    yield { count: this.count(range), states: [] };
    if (selector === null) return;
    const drafts = [...this.puts.values()];
    for (const kept of this.keptWithin(range)) {
      const within = drafts.filter(({ key }) => isWithin(key, kept));
      for (const states of present.select(kept, selector, within)) yield { count: 0, states };
    }
  }

  /** Divides a range into what earlier operations have left as it was, and the keys that they have put. */
  *pieces({ from, to }: KeyRange): Generator<KeyRange | KeyState, void> {
    const puts = [...this.puts.values()].filter(({ key }) => isWithin(key, { from, to }));
    const changes = [
      ...this.deletedWithin({ from, to }).map((range) => ({ range, state: null })),
      ...puts.map((state) => ({ range: { from: state.key, to: successor(state.key) }, state })),
    ].sort((one, other) => (one.range.from < other.range.from ? -1 : 1));
    let start = from;
    for (const { range, state } of changes) {
      if (start < range.from) yield { from: start, to: range.from };
      if (state !== null) yield state;
      if (range.to > start) start = range.to;
    }
    if (start < to) yield { from: start, to };
  }

  /**
   * Counts the keys of a range in the store itself. The count is cached, because the store does not change while a
   * transaction is planned.
   */
  private countBelow(range: KeyRange): number {
    const name = JSON.stringify([range.from, range.to]);
    return this.counts.getOrInsertComputed(name, () => this.usages.count(range));
  }

  private *scanKept(range: KeyRange, reverse: boolean): Generator<KeyState, void> {
    const kept = this.keptWithin(range);
    for (const part of reverse ? kept.toReversed() : kept) yield* this.below.scan(part, { reverse });
  }

  /** The parts of a range between the deleted ones, in order. They may be empty. */
  private keptWithin({ from, to }: KeyRange): KeyRange[] {
    const deleted = this.deletedWithin({ from, to });
    return [from, ...deleted.map((part) => part.to)].map((start, at) => ({ from: start, to: deleted[at]?.from ?? to }));
  }

  /** The deleted parts of a range, in order. They do not overlap. */
  private deletedWithin({ from, to }: KeyRange): KeyRange[] {
    const parts: KeyRange[] = [];
    let end = from;
    for (const deletion of this.deletions.toSorted((one, other) => (one.from < other.from ? -1 : 1))) {
      const start = deletion.from > end ? deletion.from : end;
      const stop = deletion.to < to ? deletion.to : to;
      if (start >= stop) continue;
      parts.push({ from: start, to: stop });
      end = stop;
    }
    return parts;
  }

  private isDeleted(key: KeyText): boolean {
    return this.deletions.some((range) => isWithin(key, range));
  }
}
