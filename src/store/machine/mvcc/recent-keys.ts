/**
 * Knows the keys whose latest changes are not in the table of keys yet.
 *
 * A put writes only a row of the history. `KeyIndex` keeps the key's new state here, in memory, and later merges many
 * such keys into the table `kv_keys`. Nothing is lost at a restart: the table includes all rows of the history up to
 * `mergedPosition`, and the later rows are read again.
 */

import type { AppendedRows } from "../../../support/sql/insert-rows.ts";
import { stateColumns } from "./history.ts";
import { firstKey, type KeyRange, type KeyText, latin1FromBytes, wholeKeyRange } from "../../model/key-text.ts";
import type { LeaseId } from "../../model/model.ts";
import { exists, type KeyState } from "./key-state.ts";
import type { Meta } from "../schema.ts";
import { indexRowBytes } from "../sizes.ts";

/** The heap that one key in memory takes, without its characters. */
const heapBytesPerKey = 240;
/**
 * An idle node does not merge while fewer rows of the history than this are unmerged, because they are cheap to read at
 * its next start.
 */
const fewRows = 192;
/** A merge is cheap if it rewrites at most one row of the table for so many rows of the history. */
const rowsPerRewrite = 8;
/** How many rows of the history one statement reads. Each key has up to 2 KiB, and a result 2 MB at most. */
const rowsTogether = 512;
/** Returns the keys in one piece, and the other columns as one text, because a row for each takes much longer. */
const changesStatement = `SELECT CAST(group_concat(key, '') AS BLOB) AS keys,
    json_group_array(json_array(length(key), position, jump, create_revision, mod_revision, version, lease, value_bytes))
      AS others
  FROM (SELECT ${stateColumns} FROM kv_revisions AS r WHERE r.position > ? ORDER BY r.position LIMIT ${rowsTogether})`;

/** A key that is no longer in memory, and belongs in the table. */
export interface LeavingKey {
  readonly state: KeyState;
  /** True if the table has no row of the key. */
  readonly isNew: boolean;
}

type ChangesRow = { keys: ArrayBuffer | null; others: string };
/** The length of the key, and the columns after the key in their order. */
type OtherColumns = [number, number, number, number, number, number, LeaseId, number];

/**
 * The keys are only in memory, and can be rebuilt from the history. A node that starts reads them when it first needs
 * them, so that it can take part in an election before that.
 *
 * After a start, the node does not know which of these keys also have an outdated row in the table. Such rows are
 * scattered all over the table, so the node looks them up only for the keys of a range that is read. That lookup is
 * called locating a key.
 */
export class RecentKeys {
  private readonly sql: AppendedRows;
  private readonly meta: Meta;
  private readonly findRows: (keys: readonly KeyText[]) => readonly KeyState[];
  private readonly keys = new Memtable();
  private isRead = false;
  /** The keys whose rows in the table are not known yet. */
  private readonly unlocated = new Set<KeyText>();
  /** The sum of the lengths of the keys. */
  private length = 0;
  /** The size on the disk of the rows that are, or may be, missing from the table. */
  private newRowBytes = 0;
  /**
   * The size on the disk of the rows that a merge moves to the other table, because their keys were deleted or created
   * again.
   */
  private changedRowBytes = 0;
  /** The deleted keys that exist, or may exist, in the table. */
  private readonly hiding = new Set<KeyText>();
  /** How many of the keys are known to have a row in the table. */
  private rewrites = 0;
  /** The last position that this node has read at its start. */
  private rereadPosition = 0;

  /** @param findRows returns the rows that the tables have of some keys */
  constructor(sql: AppendedRows, meta: Meta, findRows: (keys: readonly KeyText[]) => readonly KeyState[]) {
    this.findRows = findRows;
    this.sql = sql;
    this.meta = meta;
  }

  get size(): number {
    return this.memory.size;
  }

  get bytes(): number {
    this.read();
    return this.length;
  }

  /** 0 until the keys are read. */
  get heapBytes(): number {
    return this.keys.size * heapBytesPerKey + this.length;
  }

  /** An upper bound for the bytes that a merge of all keys adds to the table. */
  get rowBytes(): number {
    this.read();
    return this.newRowBytes;
  }

  /**
   * An upper bound for the bytes that a merge adds by moving rows between `kv_keys` and `kv_deleted`. A move takes
   * space because the removed row rarely frees its page.
   */
  get movedBytes(): number {
    return this.changedRowBytes;
  }

  /** The number of keys that are deleted in memory, while the table still shows them as existing, or may do so. */
  get hiddenRows(): number {
    return this.hiding.size;
  }

  /**
   * Whether an idle node should merge all keys, which saves reading their rows at its next start. A written row costs
   * as much as a thousand read ones, and a group that only pauses stays in memory. So an expensive merge waits until a
   * start has really had to read the rows.
   */
  get isWorthMerging(): boolean {
    const { lastPosition, mergedPosition } = this.meta;
    const rows = lastPosition - mergedPosition;
    if (this.keys.size === 0 || rows < fewRows) return false;
    return rows >= rowsPerRewrite * this.rewrites || this.rereadPosition - mergedPosition >= fewRows;
  }

  /** The lowest of the keys' newest positions. Undefined if there are no keys. */
  get oldestPosition(): number | undefined {
    return this.memory.oldestPosition;
  }

  /** Reads the changes since the last merge, unless they are in memory. Must not be called first within a command. */
  read(): void {
    if (this.isRead) return;
    const states: KeyState[] = [];
    let next: readonly KeyState[];
    do {
      next = this.changesAfter(states.at(-1)?.position ?? this.meta.mergedPosition);
      states.push(...next);
    } while (next.length === rowsTogether);
    // This is set only after the reads. If they throw during a prediction, the next command must still read the keys.
    this.isRead = true;
    this.rereadPosition = this.meta.lastPosition;
    this.keys.load(states);
    for (const recent of this.keys.range(wholeKeyRange)) {
      this.unlocated.add(recent.state.key);
      this.tally(recent, 1);
    }
  }

  /** The newest state of a key; undefined if it is not in memory. */
  get(key: KeyText): KeyState | undefined {
    return this.memory.get(key)?.state;
  }

  /** In the order of the keys. */
  range(range: KeyRange): KeyState[] {
    return this.memory.range(range).map(({ state }) => state);
  }

  count(range: KeyRange): number {
    return this.memory.count(range);
  }

  /** Like `range`, with what the table has of these keys. */
  placedRange(range: KeyRange): RecentKey[] {
    const keys = this.memory.range(range);
    const unlocated = this.unlocated.size === 0 ? [] : keys.filter(({ state }) => this.unlocated.has(state.key));
    if (unlocated.length === 0) return keys;
    this.locate(unlocated);
    return this.memory.range(range);
  }

  /** Keeps the newest state of a key. The rest describes its row in the table, unless the memory knows it. */
  set(state: KeyState, isIndexed: boolean, rowPosition: number): void {
    const { memory } = this;
    const known = memory.get(state.key);
    const recent = { isIndexed, rowPosition, ...known, state };
    if (known !== undefined) this.tally(known, -1);
    memory.set(recent);
    this.tally(recent, 1);
    if (state.version === 0 && (recent.isIndexed || this.unlocated.has(state.key))) this.hiding.add(state.key);
  }

  /** Removes and returns the keys of `hiddenRows`. */
  takeHiding(): LeavingKey[] {
    return this.leave(this.memory.take([...this.hiding]));
  }

  takeUpTo(position: number): LeavingKey[] {
    return this.leave(this.memory.takeUpTo(position));
  }

  takeNeighbours(count: number, position: number): LeavingKey[] {
    return this.leave(this.memory.takeNeighbours(count, position));
  }

  /** The next states in the history, in the order of their positions. */
  private changesAfter(position: number): KeyState[] {
    const [row] = this.sql.exec<ChangesRow>(changesStatement, position).toArray();
    const keys = new Uint8Array(row?.keys ?? new ArrayBuffer(0));
    let end = 0;
    return (JSON.parse(row?.others ?? "[]") as OtherColumns[]).map(([length, newest, jump, ...others]) => {
      const [createRevision, modRevision, version, lease, valueBytes] = others;
      const key = latin1FromBytes(keys.subarray(end, (end += length)));
      return { key, position: newest, jump, createRevision, modRevision, version, lease, valueBytes };
    });
  }

  private leave(taken: readonly RecentKey[]): LeavingKey[] {
    return taken.map((recent) => {
      const { state, rowPosition } = recent;
      this.tally(recent, -1);
      const isUnlocated = this.unlocated.delete(state.key);
      return { state, isNew: rowPosition === 0 && !isUnlocated };
    });
  }

  /** Adds a key to the sums, or removes it with the factor -1. */
  private tally({ state, isIndexed, rowPosition }: RecentKey, factor: 1 | -1): void {
    const bytes = factor * indexRowBytes(state.key.length);
    this.length += factor * state.key.length;
    if (rowPosition === 0) this.newRowBytes += bytes;
    else this.rewrites += factor;
    if (rowPosition > 0 && isIndexed !== exists(state)) this.changedRowBytes += bytes;
    if (factor < 0) this.hiding.delete(state.key);
  }

  private get memory(): Memtable {
    this.read();
    return this.keys;
  }

  private locate(keys: readonly RecentKey[]): void {
    const rows = new Map(this.findRows(keys.map(({ state }) => state.key)).map((row) => [row.key, row]));
    for (const known of keys) {
      const { state } = known;
      const located = {
        state,
        isIndexed: exists(rows.get(state.key)),
        rowPosition: rows.get(state.key)?.position ?? 0,
      };
      this.unlocated.delete(state.key);
      this.tally(known, -1);
      this.keys.locate(located);
      this.tally(located, 1);
      if (located.isIndexed && state.version === 0) this.hiding.add(state.key);
    }
  }
}

export interface RecentKey {
  readonly state: KeyState;
  /** True if the key exists in the table of keys. */
  readonly isIndexed: boolean;
  /** The position in the key's row in the table, which is out of date. 0 without a row. */
  readonly rowPosition: number;
}

/** Holds the recent keys in two orders: by key, and by position. */
export class Memtable {
  /** In the order of their newest positions: a key that changes again moves to the end. */
  private readonly keys = new Map<KeyText, RecentKey>();
  private sorted: KeyText[] = [];
  /** The key at which `takeNeighbours` continues. */
  private next = firstKey;
  /** Null if it must be looked up. */
  private oldest: number | undefined | null = undefined;

  get size(): number {
    return this.keys.size;
  }

  /** Takes the keys of a new memory, in the order of their positions. What the table has of them is not known yet. */
  load(states: readonly KeyState[]): void {
    for (const state of states) {
      // A later position moves the key to the end.
      this.keys.delete(state.key);
      this.keys.set(state.key, { state, isIndexed: false, rowPosition: 0 });
    }
    this.sorted = [...this.keys.keys()].sort();
    this.oldest = null;
  }

  get(key: KeyText): RecentKey | undefined {
    return this.keys.get(key);
  }

  /** Its position must be higher than all others. */
  set(recent: RecentKey): void {
    const { key, position } = recent.state;
    const before = this.keys.get(key);
    if (before === undefined) this.sorted.splice(this.indexOf(key), 0, key);
    else this.keys.delete(key);
    this.keys.set(key, recent);
    if (before !== undefined && before.state.position === this.oldest) this.oldest = null;
    else if (this.oldest === undefined) this.oldest = position;
  }

  /** Sets what the table has of a key. The order of the keys stays the same. */
  locate(recent: RecentKey): void {
    this.keys.set(recent.state.key, recent);
  }

  take(keys: readonly KeyText[]): RecentKey[] {
    return this.remove(keys.flatMap((key) => this.keys.get(key) ?? []));
  }

  /** The lowest of the keys' newest positions. Undefined if there are no keys. */
  get oldestPosition(): number | undefined {
    if (this.oldest === null) this.oldest = this.keys.values().next().value?.state.position;
    return this.oldest;
  }

  /** Removes and returns the keys whose newest position is not after `position`, in the order of the keys. */
  takeUpTo(position: number): RecentKey[] {
    if ((this.oldestPosition ?? Number.POSITIVE_INFINITY) > position) return [];
    const recent = this.sorted.flatMap((key) => this.keys.get(key) ?? []);
    return this.remove(recent.filter(({ state }) => state.position <= position));
  }

  /**
   * Removes and returns neighbours, in the order of the keys: up to `count` of them, after those of the last call. Keys
   * whose newest position is after `position` stay.
   */
  takeNeighbours(count: number, position: number): RecentKey[] {
    const taken: RecentKey[] = [];
    let at = this.indexOf(this.next);
    for (; at < this.sorted.length && taken.length < count; at += 1) {
      const recent = this.keys.get(this.sorted[at] ?? firstKey);
      if (recent !== undefined && recent.state.position <= position) taken.push(recent);
    }
    this.next = this.sorted[at] ?? firstKey;
    return this.remove(taken);
  }

  /** In the order of the keys. */
  range({ from, to }: KeyRange): RecentKey[] {
    const found: RecentKey[] = [];
    for (let at = this.indexOf(from); at < this.sorted.length; at += 1) {
      const key = this.sorted[at];
      if (key === undefined || key >= to) break;
      const recent = this.keys.get(key);
      if (recent !== undefined) found.push(recent);
    }
    return found;
  }

  count({ from, to }: KeyRange): number {
    return Math.max(0, this.indexOf(to) - this.indexOf(from));
  }

  private remove(taken: RecentKey[]): RecentKey[] {
    if (taken.length === 0) return taken;
    for (const { state } of taken) this.keys.delete(state.key);
    this.sorted = this.sorted.filter((key) => this.keys.has(key));
    this.oldest = null;
    return taken;
  }

  /** The position of the first key that is not before this one. */
  private indexOf(key: KeyText): number {
    let [low, high] = [0, this.sorted.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.sorted[middle] ?? "") < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
