/**
 * Indexes the newest state of every key: a table that lags behind, and the later changes in memory.
 *
 * The index maps each key to its newest row in the history. To update the table `kv_keys` at each put would cost a
 * second written row. So a change first stays in memory (`RecentKeys`), and is merged into the table later, with many
 * others. Each read combines the two.
 *
 * Nodes merge at different times, so no outcome of a command may depend on which keys are in memory. The keys of a
 * pending deletion still have their rows in the table, and reads leave those out.
 */

import type { AppendedRows } from "../../../support/sql/insert-rows.ts";
import type { LeaseId } from "../../model/model.ts";
import {
  boundsOf,
  endOfKeys,
  firstKey,
  type KeyRange,
  type KeyText,
  latin1FromBytes,
  successor,
  wholeKeyRange,
} from "../../model/key-text.ts";
import { exists, type KeyState, keyStateOf, type KeyStateRow, type KeyView, type ScanOptions } from "./key-state.ts";
import { bothTables, deletedSince, keyColumns, KeyTables, type MoveLimits, withKeys } from "./key-tables.ts";
import type { ExistingPart, PendingDeletions } from "./pending-deletions.ts";
import { type LeavingKey, type RecentKey, RecentKeys } from "./recent-keys.ts";
import { keyTables, type Meta } from "../schema.ts";
import { KeyTable } from "./selection.ts";

/** `eraRows` and `deletedRows` are rules of the replicated state, so every node of a group needs the same. */
export interface IndexLimits {
  /** The most keys in memory. */
  readonly maxRecentKeys: number;
  /** How many keys are merged into the table at a time. */
  readonly mergedKeys: number;
  /** The most rows of history since the last merge. A node that starts reads them all. */
  readonly maxRecentRows: number;
  /** The length of an era (see `jumpTarget`), about the square root of the expected number of rows. */
  readonly eraRows: number;
  /** The most rows that one command deletes. A larger deletion continues in later commands. */
  readonly deletedRows: number;
}

export const defaultIndexLimits: IndexLimits = {
  maxRecentKeys: 4096,
  mergedKeys: 512,
  maxRecentRows: 16_384,
  eraRows: 1024,
  deletedRows: 512,
};

/** The most bytes of keys in memory. To merge long keys takes much longer. */
const maxRecentBytes = 1024 * 1024;
/**
 * When the memory is full, a merge leaves the most recently changed quarter of the keys in memory, because some of
 * those keys change all the time.
 */
const newestPart = 4;

/**
 * A scan reads rows in batches, called slices, which grow from the first size to the last, because most readers want
 * few rows.
 */
const firstSlice = 32;
const lastSlice = 512;
/** The longest key that `readMany` reads together with others. A longer key takes less time to read alone. */
const maxNamedLength = 256;
/** A range is read in parts, each with at most a quarter of `maxRecentKeys` keys from the memory. */
const partsOfMemory = 4;
/**
 * A range with fewer keys than this is quick to count. If a range has more, but fewer than this many keys lie outside
 * it, `count` counts the keys outside and subtracts them from the total.
 */
const shortRange = 8192;
/** For estimates of work: this many bytes of a key take as long to scan as one more key. */
export const bytesPerKey = 128;
/** The most results that `countRows` caches, and the most characters in the parameters of a cached count. */
const maxCounts = 64;
const maxNameLength = 8192;

/**
 * A key that is deleted only in memory still has its row in the table, which every read of that range has to pass. When
 * there are this many such keys, they are merged at once.
 */
const maxHiddenRows = 16;

/** A part of a range with few keys in memory. */
export interface IndexPart {
  readonly range: KeyRange;
  /** The newest states of the keys in memory. */
  readonly recent: readonly KeyState[];
  /**
   * The `position` of each outdated row that the table may have for a key in `recent`. A statement leaves those rows
   * out by these values.
   */
  readonly replaced: readonly number[];
}

/**
 * When the memory is full, a merge writes a run of neighbouring keys to the table, because those often share a page.
 * The next merge continues after them. Keys that change all the time stay in memory. The table includes all changes up
 * to `mergedPosition`, so a node that starts finds the other changes in the history after that position.
 */
export class KeyIndex implements KeyView {
  private readonly sql: AppendedRows;
  private readonly meta: Meta;
  readonly tables: KeyTables;
  private readonly limits: IndexLimits;
  private readonly pending: PendingDeletions;
  private readonly recent: RecentKeys;
  /** Reads the table alone, without the changes in memory. */
  readonly table: KeyTable;
  /** The greatest key in the table. Writes of ever greater keys need not read the table. */
  private greatest: KeyText;
  /** Rows of the table that were read together. Undefined for a key that is not in the table. */
  private readonly found = new Map<KeyText, KeyState | undefined>();
  private readonly counts = new Map<string, number>();

  constructor(sql: AppendedRows, meta: Meta, limits: IndexLimits, pending: PendingDeletions) {
    this.sql = sql;
    this.meta = meta;
    this.tables = new KeyTables(sql, meta);
    this.limits = limits;
    this.pending = pending;
    this.recent = new RecentKeys(sql, meta, (keys) => this.tables.findMany(keys));
    this.table = new KeyTable(sql);
    this.greatest = this.tables.greatestKey();
  }

  /** Takes a step of the conversion (`KeyTables`). */
  convert(most: MoveLimits): void {
    this.counts.clear();
    this.tables.convert(most);
  }

  get(key: KeyText): KeyState | undefined {
    const state = this.newest(key);
    return exists(state) ? state : undefined;
  }

  /** Includes deleted keys until the compaction removes them. */
  newest(key: KeyText): KeyState | undefined {
    const recent = this.recent.get(key);
    if (recent !== undefined) return recent;
    if (key > this.greatest) return undefined;
    const state = this.found.has(key) ? this.found.get(key) : this.tables.find(key);
    return state && this.pending.apply(state);
  }

  /**
   * Called before commands are applied. Reads the rows of keys together, for later calls of `newest`. This takes a third of
   * the time.
   */
  readMany(keys: readonly Uint8Array[]): void {
    this.found.clear();
    this.recent.read();
    if (keys.length < 2) return;
    for (const key of keys.map(latin1FromBytes)) {
      if (key.length > maxNamedLength || key > this.greatest || this.recent.get(key) !== undefined) continue;
      this.found.set(key, undefined);
    }
    for (const state of this.tables.findMany([...this.found.keys()])) this.found.set(state.key, state);
  }

  /** True while pending deletions still have to write rows. */
  get hasUnwritten(): boolean {
    return !this.pending.isEmpty;
  }

  /** True if a pending deletion has deleted this key, and its row is not written yet. */
  isUnwritten(key: KeyText): boolean {
    return this.hasUnwritten && this.newest(key)?.unwritten !== undefined;
  }

  /** The first part of a range in which one condition finds the rows of the table that no pending deletion has deleted. */
  firstExisting(range: KeyRange): ExistingPart | undefined {
    const [part] = this.pending.partsOf(range);
    return part;
  }

  /** The number of existing keys of a granted lease. */
  countOfLease(lease: LeaseId): number {
    this.mergeAll();
    // Without pending deletions, all keys of the lease exist.
    if (this.pending.isEmpty) return this.countNow("kv_lease_keys WHERE lease = ?", lease);
    let count = 0;
    for (const { range, existing } of this.pending.partsOf(wholeKeyRange)) {
      const rows = `kv_lease_keys AS l CROSS JOIN kv_keys AS k ON k.key = l.key
        WHERE l.lease = ? AND l.key >= ? AND l.key < ? AND k.lease = l.lease AND ${existing}`;
      count += this.countNow(rows, lease, ...boundsOf(range));
    }
    return count;
  }

  /** About how much the tables grow on the disk when the keys in memory are merged. */
  get unmergedBytes(): number {
    return this.recent.rowBytes + (this.tables.isApart ? this.recent.movedBytes : 0);
  }

  /** About how much memory a merge of all keys frees. */
  get cachedBytes(): number {
    return this.recent.heapBytes;
  }

  get isWorthMerging(): boolean {
    return this.recent.isWorthMerging;
  }

  /**
   * Adds `by` to the revisions above `after`, in the history from `position` on and in the index. A forced recovery
   * uses it.
   */
  shiftRevisions(after: number, by: number, position: number): void {
    this.mergeAll();
    this.found.clear();
    this.counts.clear();
    const created = "create_revision = create_revision + iif(create_revision > ?1, ?2, 0)";
    const changed = "SELECT key FROM kv_revisions WHERE position >= ?3";
    const statements = [
      ...keyTables.map(
        (table) =>
          `UPDATE ${table} SET mod_revision = mod_revision + ?2, ${created} WHERE key IN (${changed}) AND mod_revision > ?1`,
      ),
      `UPDATE kv_revisions SET revision = revision + ?2, ${created} WHERE position >= ?3 AND revision > ?1`,
    ];
    for (const statement of statements) this.sql.exec(statement, after, by, position);
  }

  /** Writes the deletions in these rows of the history to the table. None of their keys may be in memory. */
  include(positions: readonly number[]): void {
    this.found.clear();
    this.counts.clear();
    this.tables.writeDeletions(positions);
  }

  /** Records a change whose row is in the history. `before` is the result of `newest` before the change. */
  set(state: KeyState, before: KeyState | undefined): void {
    this.recent.set(state, exists(before), before?.position ?? 0);
    const { recent } = this;
    const { maxRecentKeys, mergedKeys, maxRecentRows } = this.limits;
    if (recent.size > maxRecentKeys || recent.bytes > maxRecentBytes) {
      const newest = Math.floor(recent.size / newestPart);
      this.merge(recent.takeNeighbours(Math.min(mergedKeys, recent.size - newest), state.position - newest));
    }
    if (state.position - (recent.oldestPosition ?? state.position) >= maxRecentRows) {
      this.merge(recent.takeUpTo(state.position - Math.floor(maxRecentRows / 2)));
    }
    if (this.tables.isApart && recent.hiddenRows >= Math.min(maxHiddenRows, maxRecentKeys)) {
      this.merge(recent.takeHiding());
    }
    this.mark();
  }

  /** Writes all changes to the table. */
  mergeAll(): void {
    this.mergeUpTo(this.meta.lastPosition);
  }

  /** Writes the keys that have not changed since a position to the table. */
  mergeUpTo(position: number): void {
    this.merge(this.recent.takeUpTo(position));
    this.mark();
  }

  /** Removes a deleted key, unless it has changed since the row at `position`. */
  delete(key: KeyText, position: number): void {
    this.found.delete(key);
    this.counts.clear();
    this.tables.remove(key, position);
  }

  *scan(range: KeyRange, options: ScanOptions = {}): Generator<KeyState, void> {
    let rest = range;
    for (let limit = firstSlice; rest.from < rest.to; limit = Math.min(limit * 2, lastSlice)) {
      const { states, covered } = this.slice(rest, options, limit);
      for (const state of states) if (options.withDeleted === true || exists(state)) yield state;
      rest = options.reverse === true ? { from: rest.from, to: covered.from } : { from: covered.to, to: rest.to };
    }
  }

  /**
   * The first part of a range, with about `rows` rows at most. `rows` of the result is the SQL for a table that has all keys of the
   * part that exist, or that were deleted from a position on.
   */
  firstPart(range: KeyRange, rows: number, deletedFrom: number): IndexPart & { readonly rows: string } {
    const isRecent = this.isRecent(deletedFrom);
    const first = this.table.firstPart(isRecent ? "kv_keys" : bothTables, range, rows);
    const part = this.partOf(first, this.recent.placedRange(first));
    const deleted = isRecent ? this.deletedIn(part.range, deletedFrom) : "kv_deleted";
    return { ...part, rows: deleted === null ? "kv_keys" : withKeys(deleted) };
  }

  /** Divides a range into parts with few keys in memory, in each of which one condition finds the existing keys. */
  *presentParts(range: KeyRange): Generator<IndexPart & Pick<ExistingPart, "existing">, void> {
    for (const { range: within, existing } of this.pending.partsOf(range)) {
      for (const part of this.partsInMemory(within)) yield { ...part, existing };
    }
  }

  /**
   * How many keys a scan of a range passes, at most `most`. A long key counts as several. In a scan of the past, a
   * deleted key counts until the compaction removes it. In a scan of the present, it counts only while `kv_keys` can
   * still have deleted keys.
   */
  countKnown(range: KeyRange, most: number, isPast = false): number {
    const withDeleted = isPast || this.tables.isMixed;
    const statement = `SELECT total(1 + bytes / ${bytesPerKey}) AS count FROM (SELECT length(key) AS bytes
      FROM ${withDeleted ? bothTables : "kv_keys"}
      WHERE key >= ? AND key < ? AND position NOT IN (SELECT value FROM json_each(?)) LIMIT ?)`;
    let count = 0;
    for (const { range: part, recent, replaced } of this.partsInMemory(range)) {
      count += this.countBy(statement, [...boundsOf(part), JSON.stringify(replaced), most - count]);
      for (const state of recent) {
        if (withDeleted || exists(state)) count += 1 + Math.floor(state.key.length / bytesPerKey);
      }
      if (count >= most) return most;
    }
    return count;
  }

  /** The first part of a range, given its keys in memory from `first` on. */
  private partOf({ from, to }: KeyRange, keys: readonly RecentKey[], first = 0): IndexPart {
    const next = first + Math.ceil(this.limits.maxRecentKeys / partsOfMemory);
    const within = keys.slice(first, next);
    const replaced = within.map(({ rowPosition }) => rowPosition).filter((position) => position > 0);
    return { range: { from, to: keys[next]?.state.key ?? to }, recent: within.map(({ state }) => state), replaced };
  }

  private *partsInMemory(range: KeyRange): Generator<IndexPart, void> {
    const keys = this.recent.placedRange(range);
    for (let [{ from }, at] = [range, 0]; from < range.to;) {
      const part = this.partOf({ from, to: range.to }, keys, at);
      yield part;
      at += part.recent.length;
      from = part.range.to;
    }
  }

  count(range: KeyRange): number {
    if (range.from >= range.to) return 0;
    // Keys are not empty, so a range from a single zero byte includes all of them.
    if (range.from <= "\0" && range.to === endOfKeys) return this.meta.keys;
    const others = [
      { from: firstKey, to: range.from },
      { from: range.to, to: endOfKeys },
    ];
    const isMost = !this.isShort([range]) && this.isShort(others);
    return isMost
      ? others.reduce((sum, part) => sum - this.countWithin(part), this.meta.keys)
      : this.countWithin(range);
  }

  /** Whether ranges have so few keys that counting them takes no time. */
  private isShort(ranges: readonly KeyRange[]): boolean {
    return ranges.every((range) => this.countUpTo(range, shortRange) < shortRange);
  }

  private countWithin(range: KeyRange): number {
    let inTable = 0;
    for (const { range: part, existing } of this.pending.partsOf(range)) {
      inTable += this.countRows(`kv_keys AS k WHERE key >= ? AND key < ? AND ${existing}`, ...boundsOf(part));
    }
    return this.recent
      .placedRange(range)
      .reduce((sum, { state, isIndexed }) => sum + Number(exists(state)) - Number(isIndexed), inTable);
  }

  /** An estimate of `countKnown` that excludes the keys in memory, so it differs between nodes. */
  countUpTo(range: KeyRange, most: number): number {
    return this.countRows("(SELECT 1 FROM kv_keys WHERE key >= ? AND key < ? LIMIT ?)", ...boundsOf(range), most);
  }

  /** The number of keys of a range that are in memory, which differs between nodes. */
  countRecent(range: KeyRange): number {
    return this.recent.count(range);
  }

  /** An estimate of the size of the values in a range: of the keys in memory, and of the first `rows` of the table. */
  valueBytesUpTo(range: KeyRange, rows: number): number {
    const statement = `SELECT total(value_bytes) AS bytes
      FROM (SELECT value_bytes FROM kv_keys WHERE key >= ? AND key < ? LIMIT ?)`;
    const [row] = this.sql.others.exec<{ bytes: number }>(statement, ...boundsOf(range), rows).toArray();
    return this.recent.range(range).reduce((sum, { valueBytes }) => sum + valueBytes, row?.bytes ?? 0);
  }

  /**
   * Counts rows that depend on the table alone. Remembers the number until the table changes, because commands that
   * arrive together often count or compare the same keys.
   */
  countRows(rows: string, ...bindings: (Uint8Array | string | number)[]): number {
    return this.countBy(`SELECT count(*) AS count FROM ${rows}`, bindings);
  }

  private countBy(statement: string, bindings: readonly (Uint8Array | string | number)[]): number {
    const count = (): number => this.sql.exec<{ count: number }>(statement, ...bindings).toArray()[0]?.count ?? 0;
    const length = bindings.reduce<number>((sum, value) => sum + (typeof value === "number" ? 1 : value.length), 0);
    // A pending deletion changes the number of existing keys without a change of the table.
    if (!this.pending.isEmpty || length > maxNameLength) return count();
    const values = bindings.map((value) => (value instanceof Uint8Array ? [latin1FromBytes(value)] : value));
    const name = JSON.stringify([statement, values]);
    const known = this.counts.get(name) ?? count();
    if (this.counts.size >= maxCounts) this.counts.clear();
    this.counts.set(name, known);
    return known;
  }

  private countNow(rows: string, ...bindings: (Uint8Array | string | number)[]): number {
    const [row] = this.sql.exec<{ count: number }>(`SELECT count(*) AS count FROM ${rows}`, ...bindings).toArray();
    return row?.count ?? 0;
  }

  /** The first states of a range, in the direction of the scan, and the part of the range that they cover. */
  private slice(
    rest: KeyRange,
    { reverse = false, withDeleted = false, deletedFrom = 0 }: ScanOptions,
    limit: number,
  ): { states: KeyState[]; covered: KeyRange } {
    const [part] = withDeleted ? [] : reverse ? [this.pending.lastPartOf(rest)] : this.pending.partsOf(rest);
    const range = part?.range ?? rest;
    const condition = part === undefined ? "" : `AND ${part.existing}`;
    const select = (source: string, within: KeyRange, most: number): KeyState[] => {
      const statement = `SELECT ${keyColumns} FROM ${source} AS k WHERE key >= ? AND key < ? ${condition}
        ORDER BY key ${reverse ? "DESC" : "ASC"} LIMIT ?`;
      const rows = this.sql.exec<KeyStateRow>(statement, ...boundsOf(within), most).toArray();
      return rows.map((row) => this.pending.apply(keyStateOf(row)));
    };
    const isRecent = this.isRecent(deletedFrom);
    const rows = select(withDeleted && !isRecent ? bothTables : "kv_keys", range, limit);
    const last = rows.length < limit ? undefined : rows.at(-1);
    const covered = last === undefined ? range : coveredUpTo(last.key, range, reverse);
    const deleted = withDeleted && isRecent ? this.deletedIn(covered, deletedFrom) : null;
    const stored = deleted === null ? rows : merged(rows, select(deleted, covered, -1), reverse);
    const recent = this.recent.range(covered);
    return { states: merged(stored, reverse ? recent.toReversed() : recent, reverse), covered };
  }

  /** Whether so few keys have been deleted from a position on that a read can hold them all. */
  private isRecent(position: number): boolean {
    return position > 0 && this.meta.lastPosition - position < this.limits.maxRecentKeys;
  }

  /**
   * Returns the SQL for a table with the keys of a range that were deleted from a recent position on, or null if there are none. It
   * passes either all deleted keys of the range, or the history from there, whichever has fewer rows.
   */
  private deletedIn(range: KeyRange, position: number): string | null {
    const later = this.meta.lastPosition + 1 - position;
    if (!this.tables.isApart || later <= 0) return null;
    const count = this.countRows(
      "(SELECT 1 FROM kv_deleted WHERE key >= ? AND key < ? LIMIT ?)",
      ...boundsOf(range),
      later,
    );
    if (count === 0) return null;
    return count < later ? "kv_deleted" : deletedSince(position);
  }

  private merge(keys: readonly LeavingKey[]): void {
    if (keys.length === 0) return;
    this.counts.clear();
    this.tables.merge(keys);
    for (const { state } of keys) {
      if (state.key > this.greatest) this.greatest = state.key;
      this.found.delete(state.key);
    }
  }

  private mark(): void {
    this.meta.mergedPosition = (this.recent.oldestPosition ?? this.meta.lastPosition + 1) - 1;
  }
}

function coveredUpTo(key: KeyText, range: KeyRange, reverse: boolean): KeyRange {
  return reverse ? { from: key, to: range.to } : { from: range.from, to: successor(key) };
}

/** Merges two sorted lists. If both have a key, `above` wins. */
function merged(below: readonly KeyState[], above: readonly KeyState[], reverse: boolean): KeyState[] {
  if (above.length === 0) return [...below];
  const result: KeyState[] = [];
  let at = 0;
  for (const state of above) {
    for (let next = below[at]; next !== undefined; next = below[at]) {
      const isBefore = reverse ? next.key > state.key : next.key < state.key;
      if (!isBefore && next.key !== state.key) break;
      if (isBefore) result.push(next);
      at += 1;
    }
    result.push(state);
  }
  for (const next of below.slice(at)) result.push(next);
  return result;
}
