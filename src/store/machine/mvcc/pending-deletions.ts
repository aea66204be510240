/**
 * Stores the large deletions whose rows are not all written yet, and finds the keys that they delete.
 *
 * A deletion needs a row in the history for each key, and to write a million rows in one command would stop the node.
 * So a large deletion only stores its range or lease, and reserves a position for each key. It is then pending: its
 * keys count as deleted at once, and later timer commands write the rows in steps (`LargeDeletions`).
 *
 * The number of pending deletions is bounded, because they could otherwise begin faster than their rows are written. In
 * a full store the leader puts `reclaim` commands between the steps, so each step frees what the previous one has
 * deleted.
 */

import type { Sql, SqlRow } from "../../../support/sql/sql.ts";
import { type LeaseId, noLease } from "../../model/model.ts";
import { type DeletedRange, DeletedRanges } from "./deleted-ranges.ts";
import { DeletionFinder, lastIndex } from "./deletion-finder.ts";
import { exists, type KeyState, keyStateOf, type KeyStateRow } from "./key-state.ts";
import {
  bytesFromLatin1,
  isWithin,
  type KeyRange,
  type KeyText,
  latin1FromBytes,
  successor,
} from "../../model/key-text.ts";
import { pendingVersion } from "../schema.ts";

/** The keys that a deletion deletes: those of a range, or of a lease. */
export interface DeletionTarget {
  /** For the deletion of a lease, this range covers all keys. */
  readonly range: KeyRange;
  readonly lease: LeaseId | null;
}

/**
 * A deletion of all existing keys of a target whose newest row is before `firstPosition`. Each of those keys has a
 * reserved position, in the order of the keys. A key that is put again gets a row after the reserved positions, so the
 * deletion no longer matches it. As steps write the rows, `firstPosition` and the start of the range move past them.
 */
export interface PendingDeletion extends DeletionTarget {
  readonly revision: number;
  readonly timeMs: number;
  readonly firstPosition: number;
  readonly lastPosition: number;
  /**
   * The unwritten keys and their reserved positions are divided into blocks, and these are the starts of the blocks. A
   * start is computed only when a reader needs it, because computing all of them takes as long as counting the keys. A
   * start stays valid after later writes. But once a row is written, its key and its position can lie in different
   * blocks.
   */
  readonly starts: BlockStart[];
}

/** The first position and the first possible key of a block. */
interface BlockStart {
  readonly position: number;
  readonly key: KeyText;
}

export interface DeletionBlock {
  readonly deletion: PendingDeletion;
  readonly firstPosition: number;
  readonly lastPosition: number;
  readonly keys: KeyRange;
}

/** A deleted key whose row in the history is not written yet, and the position that is reserved for that row. */
export interface UnwrittenRow {
  readonly position: number;
  /** The key's newest row. */
  readonly before: KeyState;
}

interface DeletionRow extends SqlRow {
  first_position: number;
  last_position: number;
  revision: number;
  time_ms: number;
  lease: string | null;
  first_key: ArrayBuffer;
  end_key: ArrayBuffer;
}

/** A part of a range, and an SQL condition for the rows `k` of `kv_keys` in it whose keys exist. */
export interface ExistingPart {
  readonly range: KeyRange;
  readonly existing: string;
}

const columns = `k.key AS key, k.position AS position, k.jump AS jump, k.create_revision AS create_revision,
  k.mod_revision AS mod_revision, k.version AS version, k.lease AS lease, k.value_bytes AS value_bytes`;
/** A row `k` of `kv_keys` whose lease no pending deletion `d` has ended since the row was written. */
const keepsLease = (condition: string): string => `(k.lease = '${noLease}' OR NOT EXISTS (
  SELECT 1 FROM kv_deletions AS d WHERE d.lease = k.lease AND d.first_position > k.position ${condition}))`;
/**
 * The condition for a row `k` of `kv_keys` that the deletion at position ?1 has deleted. If several deletions match a
 * key, the first one has deleted it. So this leaves out the rows before position ?4, which earlier deletions of ranges
 * have deleted, and the keys of leases that have ended earlier.
 */
const isUnwritten = `k.version > 0 AND k.position < ?1 AND k.position >= ?4 AND ${keepsLease("AND d.first_position < ?1")}`;
const ofRange = `FROM kv_keys AS k WHERE k.key >= ?2 AND k.key < ?3 AND ${isUnwritten}`;
/** With the cross join, SQLite reads the keys of the lease first, in their order. */
const ofLease = `FROM kv_lease_keys AS l CROSS JOIN kv_keys AS k ON k.key = l.key
  WHERE l.lease = ?5 AND l.key >= ?2 AND l.key < ?3 AND k.lease = l.lease AND ${isUnwritten}`;

const wrongNumber = "a pending deletion has different numbers of keys and reserved positions";

/**
 * The pending deletions, in memory and in `kv_deletions`. Neither the length of a statement nor its work for a key
 * depends on their number.
 */
export class PendingDeletions {
  private readonly sql: Sql;
  private readonly blockRows: number;
  /** In the order of their positions. */
  private readonly pending: PendingDeletion[] = [];
  private readonly ranges = new DeletedRanges();
  /** Finds the deletion that matches a key. Null after a change of the deletions, until it is needed again. */
  private finder: DeletionFinder<PendingDeletion> | null = null;
  /** How many of the deletions are those of leases. */
  private ofLeases = 0;
  /** For a deletion, the earlier ones that overlap it. */
  private readonly earlier = new WeakMap<PendingDeletion, DeletedRanges>();

  /** @param blockRows how many unwritten rows readers find at a time */
  constructor(sql: Sql, blockRows: number) {
    this.sql = sql;
    this.blockRows = blockRows;
    for (const deletion of this.read()) this.keep(deletion);
  }

  get isEmpty(): boolean {
    return this.pending.length === 0;
  }

  get count(): number {
    return this.pending.length;
  }

  /** The first deletion with unwritten rows. */
  get first(): PendingDeletion | undefined {
    return this.pending[0];
  }

  /** No row is missing before this position. */
  get firstUnwritten(): number {
    return this.first?.firstPosition ?? Number.POSITIVE_INFINITY;
  }

  /** Adds `by` to the revision of each deletion whose revision is above `after`. */
  shiftRevisions(after: number, by: number): void {
    this.sql.exec("UPDATE kv_deletions SET revision = revision + ?2 WHERE revision > ?1", after, by);
    this.finder = null;
    for (const [at, deletion] of this.pending.entries()) {
      if (deletion.revision > after) this.pending[at] = { ...deletion, revision: deletion.revision + by };
    }
  }

  /** Divides a range where deletions begin and end. */
  *partsOf(range: KeyRange): Generator<ExistingPart, void> {
    for (const part of this.ranges.partsOf(range)) yield this.existingIn(part);
  }

  /** Divides a range at the bounds of all deletions, as the rules before `exactRules` do. An outcome can depend on that. */
  formerPartsOf({ from, to }: KeyRange): KeyRange[] {
    const bounds = this.pending.flatMap(({ range }) => [range.from, range.to]);
    const starts = [...new Set([from, ...bounds.filter((bound) => isWithin(bound, { from, to }))])].sort();
    return starts.map((start, at) => ({ from: start, to: starts[at + 1] ?? to }));
  }

  /** How many deletions of ranges overlap this one. */
  countOverlapping(keys: KeyRange): number {
    return this.pending.filter(({ lease, range }) => lease === null && !isDisjoint(range, keys)).length;
  }

  /** The last of the parts of a range that is not empty. */
  lastPartOf(range: KeyRange): ExistingPart {
    return this.existingIn(this.ranges.lastPartOf(range));
  }

  /** The state of a key, given its newest row. */
  apply(state: KeyState): KeyState {
    const deletion = this.find(state);
    if (deletion === undefined) return state;
    return { ...deletedState(state, deletion), position: state.position, unwritten: state };
  }

  /** The pending deletion that has deleted a key, given the key's newest row. */
  find(state: KeyState): PendingDeletion | undefined {
    if (this.isEmpty || !exists(state)) return undefined;
    this.finder ??= new DeletionFinder(this.pending);
    return this.finder.find(state, state.position < this.ranges.positionAt(state.key));
  }

  /** The first deletion with a reserved position after this one. */
  after(position: number): PendingDeletion | undefined {
    return this.pending.find(({ lastPosition }) => lastPosition > position);
  }

  /** The first block with a reserved position after this one. */
  blockAfter(position: number): DeletionBlock | undefined {
    const deletion = this.after(position);
    return deletion && this.blockOf(deletion, (start) => start.position <= position + 1);
  }

  /** The unwritten rows of a block, in order. */
  rowsOf({ deletion, firstPosition, lastPosition, keys }: DeletionBlock): UnwrittenRow[] {
    const rows = this.numbered(firstPosition, this.statesOf(deletion, keys));
    if ((rows.at(-1)?.position ?? 0) > lastPosition) throw new Error(wrongNumber);
    return rows;
  }

  /** The first unwritten rows of the first deletion, in order. */
  nextRows(most: number): UnwrittenRow[] {
    const { first: deletion } = this;
    if (deletion === undefined) return [];
    return this.numbered(deletion.firstPosition, this.statesOf(deletion, deletion.range, most));
  }

  /** The reserved position of a key, given its newest row. */
  positionOf(deletion: PendingDeletion, { key }: KeyState): number {
    const { firstPosition, keys } = this.blockOf(deletion, (start) => start.key <= key, true);
    const before = this.countIn(deletion, { from: keys.from, to: key });
    return this.unwrittenFrom(firstPosition, before + 1).at(-1) ?? firstPosition;
  }

  add(deletion: Omit<PendingDeletion, "starts">): void {
    const { sql } = this;
    if (this.isEmpty) sql.exec("UPDATE kv_meta SET schema_version = schema_version + ?", pendingVersion);
    this.keep(deletion);
    const { firstPosition, lastPosition, revision, timeMs, lease, range } = deletion;
    sql.exec(
      `INSERT INTO kv_deletions (first_position, last_position, revision, time_ms, lease, first_key, end_key)
        VALUES (?, ?, ?, ?, ?, ?, ?)`,
      firstPosition,
      lastPosition,
      revision,
      timeMs,
      lease,
      bytesFromLatin1(range.from),
      bytesFromLatin1(range.to),
    );
  }

  /** Records that the first deletion has no unwritten rows up to this one. */
  advance({ position, before }: UnwrittenRow): void {
    const { first: deletion } = this;
    if (deletion === undefined) return;
    const [firstPosition, from] = [position + 1, successor(before.key)];
    this.sql.exec(
      "UPDATE kv_deletions SET first_position = ?, first_key = ? WHERE first_position = ?",
      firstPosition,
      bytesFromLatin1(from),
      deletion.firstPosition,
    );
    this.ranges.advance(position, from);
    const starts = deletion.starts.filter((start) => start.position > firstPosition);
    const advanced = { ...deletion, firstPosition, range: { from, to: deletion.range.to } };
    this.pending[0] = { ...advanced, starts: [startOf(advanced), ...starts] };
    this.finder = null;
  }

  /** Removes the first deletion, whose rows are all written now. */
  removeFirst(): void {
    const { first: deletion } = this;
    if (deletion === undefined) return;
    const { firstPosition, lastPosition } = deletion;
    const statement = "SELECT count(*) AS count FROM kv_revisions WHERE position >= ? AND position <= ?";
    const [written] = this.sql.exec<{ count: number }>(statement, firstPosition, lastPosition).toArray();
    if (written?.count !== lastPosition - firstPosition + 1) throw new Error(wrongNumber);
    this.pending.shift();
    this.finder = null;
    if (deletion.lease === null) this.ranges.removeUpTo(lastPosition);
    else this.ofLeases -= 1;
    this.sql.exec("DELETE FROM kv_deletions WHERE first_position = ?", firstPosition);
    if (this.isEmpty) this.sql.exec("UPDATE kv_meta SET schema_version = schema_version - ?", pendingVersion);
  }

  private keep(deletion: Omit<PendingDeletion, "starts">): void {
    this.pending.push({ ...deletion, starts: [startOf(deletion)] });
    this.finder = null;
    if (deletion.lease === null) this.ranges.add(deletion.range, deletion.firstPosition);
    else this.ofLeases += 1;
  }

  private existingIn({ from, to, position }: DeletedRange): ExistingPart {
    const conditions = ["k.version > 0"];
    if (position > 0) conditions.push(`k.position >= ${position}`);
    if (this.ofLeases > 0) conditions.push(keepsLease(""));
    return { range: { from, to }, existing: conditions.join(" AND ") };
  }

  /**
   * The last block whose start satisfies `isFound`. All blocks before it must satisfy it too.
   * @param mayHaveGrown whether to divide the block again if keys have been added to it
   */
  private blockOf(
    deletion: PendingDeletion,
    isFound: (start: BlockStart) => boolean,
    mayHaveGrown = false,
  ): DeletionBlock {
    const { starts } = deletion;
    for (let at = Math.max(lastIndex(starts, isFound), 0); ; at += 1) {
      const start = starts[at];
      if (start === undefined) throw new Error("a pending deletion has no such block");
      let end = starts[at + 1] ?? { position: deletion.lastPosition + 1, key: deletion.range.to };
      const isLarge =
        end.position - start.position > this.blockRows ||
        (mayHaveGrown && this.keyAfter(deletion, start, end, 2 * this.blockRows) !== undefined);
      if (isLarge) {
        end = this.startBetween(deletion, start, end);
        starts.splice(at + 1, 0, end);
        if (isFound(end)) continue;
      }
      const keys = { from: start.key, to: end.key };
      return { deletion, firstPosition: start.position, lastPosition: end.position - 1, keys };
    }
  }

  /** Where a block must end to have at most `blockRows` positions, and as many keys, of the deletion or not. */
  private startBetween(deletion: PendingDeletion, start: BlockStart, end: BlockStart): BlockStart {
    const position = Math.min(start.position + this.blockRows, end.position);
    const unwritten = this.unwrittenBetween(start.position, position);
    const key = this.keyAfter(deletion, start, end, this.blockRows) ?? end.key;
    const keys = { from: start.key, to: key };
    const count = this.countIn(deletion, keys);
    if (key === end.key && count < unwritten.length) throw new Error(wrongNumber);
    if (count <= unwritten.length) return { position: unwritten[count] ?? position, key };
    return { position, key: this.statesOf(deletion, keys, unwritten.length + 1).at(-1)?.key ?? key };
  }

  /**
   * Returns the key that comes `rows` keys after `start`, if it is before `end`. It counts all keys that a search for
   * the deletion's keys has to read, including those that it does not delete.
   */
  private keyAfter({ lease }: PendingDeletion, start: BlockStart, end: BlockStart, rows: number): KeyText | undefined {
    const source = lease === null ? "kv_keys WHERE" : "kv_lease_keys WHERE lease = ?4 AND";
    const statement = `SELECT key FROM ${source} key >= ?1 AND key < ?2 ORDER BY key LIMIT 1 OFFSET ?3`;
    const bindings = [bytesFromLatin1(start.key), bytesFromLatin1(end.key), rows, ...(lease === null ? [] : [lease])];
    const [row] = this.sql.exec<{ key: ArrayBuffer }>(statement, ...bindings).toArray();
    return row && latin1FromBytes(row.key);
  }

  /** The newest rows of the first keys in a range that have no row of the deletion. */
  private statesOf(deletion: PendingDeletion, keys: KeyRange, most = Number.MAX_SAFE_INTEGER): KeyState[] {
    const states: KeyState[] = [];
    for (const part of this.partsBefore(deletion, keys)) {
      const end = `ORDER BY ${keyColumn(deletion)} LIMIT ${most - states.length}`;
      for (const row of this.select<KeyStateRow>(`SELECT ${columns}`, deletion, part, end)) {
        states.push(keyStateOf(row));
      }
      if (states.length === most) break;
    }
    return states;
  }

  private countIn(deletion: PendingDeletion, keys: KeyRange): number {
    let count = 0;
    for (const part of this.partsBefore(deletion, keys)) {
      count += this.select<{ count: number }>("SELECT count(*) AS count", deletion, part, "")[0]?.count ?? 0;
    }
    return count;
  }

  /** Divides a range where deletions before this one begin and end. Those that have finished since do no harm. */
  private partsBefore(deletion: PendingDeletion, keys: KeyRange): Iterable<DeletedRange> {
    let earlier = this.earlier.get(deletion);
    if (earlier === undefined) {
      earlier = new DeletedRanges();
      for (const { firstPosition, lease, range } of this.pending) {
        if (firstPosition >= deletion.firstPosition) break;
        if (lease === null && !isDisjoint(range, deletion.range)) earlier.add(range, firstPosition);
      }
      this.earlier.set(deletion, earlier);
    }
    return earlier.partsOf(keys);
  }

  /** Gives the keys their reserved positions, from this one on. */
  private numbered(firstPosition: number, states: readonly KeyState[]): UnwrittenRow[] {
    const positions = this.unwrittenFrom(firstPosition, states.length);
    return states.map((before, at) => ({ position: positions[at] ?? 0, before }));
  }

  /** The first positions without a row, from this one on. A key that was put again has its row already. */
  private unwrittenFrom(firstPosition: number, count: number): number[] {
    const positions = this.unwrittenBetween(firstPosition, firstPosition + count);
    for (let from = firstPosition + count; positions.length < count; from += this.blockRows) {
      positions.push(...this.unwrittenBetween(from, from + this.blockRows));
    }
    return positions.slice(0, count);
  }

  private unwrittenBetween(from: number, to: number): number[] {
    if (from === to) return [];
    const statement = "SELECT position FROM kv_revisions WHERE position >= ? AND position < ?";
    const rows = this.sql.exec<{ position: number }>(statement, from, to).toArray();
    const written = new Set(rows.map(({ position }) => position));
    return Array.from({ length: to - from }, (_, at) => from + at).filter((position) => !written.has(position));
  }

  /** Selects from the keys in a range that a deletion deletes, and whose rows are not written. */
  private select<Row extends SqlRow>(
    selection: string,
    { firstPosition, lease }: PendingDeletion,
    { from, to, position }: DeletedRange,
    order: string,
  ): Row[] {
    const bounds = [firstPosition, bytesFromLatin1(from), bytesFromLatin1(to), position];
    const source = lease === null ? ofRange : ofLease;
    return this.sql
      .exec<Row>(`${selection} ${source} ${order}`, ...bounds, ...(lease === null ? [] : [lease]))
      .toArray();
  }

  private read(): Omit<PendingDeletion, "starts">[] {
    const rows = this.sql.exec<DeletionRow>("SELECT * FROM kv_deletions ORDER BY first_position").toArray();
    return rows.map((row) => ({
      revision: row.revision,
      timeMs: row.time_ms,
      firstPosition: row.first_position,
      lastPosition: row.last_position,
      range: { from: latin1FromBytes(row.first_key), to: latin1FromBytes(row.end_key) },
      lease: row.lease,
    }));
  }
}

/** The state of a deleted key, given its state before. */
export function deletedState({ key }: KeyState, { revision }: PendingDeletion): Omit<KeyState, "position"> {
  return { key, jump: 0, createRevision: 0, modRevision: revision, version: 0, lease: noLease, valueBytes: 0 };
}

export function isDisjoint(one: KeyRange, other: KeyRange): boolean {
  return one.to <= other.from || other.to <= one.from;
}

function startOf({ firstPosition, range }: Pick<PendingDeletion, "firstPosition" | "range">): BlockStart {
  return { position: firstPosition, key: range.from };
}

/** By which SQLite finds the keys of a deletion in their order. */
function keyColumn({ lease }: PendingDeletion): string {
  return lease === null ? "k.key" : "l.key";
}
