/**
 * Statements on the table of revisions, which has a row for each put and each delete of a key.
 *
 * The values of keys are stored in this table, `kv_revisions`, and not in the index. Each row has a position, a number
 * that rises with each row, and one revision can have many rows. A row points to the previous row of its key, and with
 * `jump` to a much earlier one (see `jumpTarget`). A read of a past revision starts at the key's newest row, which the
 * index knows, and follows these pointers back. Watches read the rows in the order of their positions.
 */

import type { AppendedRows } from "../../../support/sql/insert-rows.ts";
import type { SqlRow } from "../../../support/sql/sql.ts";
import type { LeaseId } from "../../model/model.ts";
import { type Content, type KeyState, keyStateOf, type KeyStateRow } from "./key-state.ts";
import { bytesFromLatin1, isWithin, type KeyRange, wholeKeyRange } from "../../model/key-text.ts";
import { type DeletionBlock, deletedState, isDisjoint, type PendingDeletions } from "./pending-deletions.ts";

/** A row to append. A delete has version 0 and no content. */
export interface HistoryRow extends Content {
  readonly position: number;
  readonly revision: number;
  readonly timeMs: number;
  readonly previous: number;
  readonly jump: number;
  readonly createRevision: number;
  readonly version: number;
  /** The id of the lease, which its terms can follow (`PastLeases.textOf`). */
  readonly lease: string;
  readonly key: Uint8Array;
}

/**
 * The content of a row. It is a type alias, because under plain `strict` an interface with an optional column can't
 * extend `SqlRow`.
 */
export type ContentRow = {
  position: number;
  content_type: string;
  metadata: string;
  value?: ArrayBuffer;
};

export interface PositionRow extends SqlRow {
  position: number;
  revision: number;
  time_ms: number;
}

/** A row without its content type, metadata and value. `previous` is the position of the key's previous row, or 0. */
export interface Change {
  readonly state: KeyState;
  readonly previous: number;
}

interface ChangeRow extends KeyStateRow {
  previous: number;
}

/** In the order of `History.append`. */
export const historyColumns = [
  "position",
  "revision",
  "time_ms",
  "previous",
  "jump",
  "create_revision",
  "version",
  "lease",
  "key",
  "content_type",
  "metadata",
  "value",
] as const;

const overwriteStatement = `UPDATE kv_revisions SET ${historyColumns.map((name) => `${name} = ?`).join(", ")}
  WHERE position = ?`;

/** The lease id of a row `r`. */
const leaseId = "CAST(CAST(r.lease AS INTEGER) AS TEXT)";

/** The columns of a `KeyStateRow`, of a table named `r`. */
export const stateColumns = `r.key AS key, r.position AS position, r.jump AS jump, r.create_revision AS create_revision,
  r.revision AS mod_revision, r.version AS version, ${leaseId} AS lease, length(r.value) AS value_bytes`;

/** From each position, follows the key's rows back to the newest one that is not after the revision. */
const stateAtStatement = `WITH RECURSIVE walk (origin, position) AS (
    SELECT value, value FROM json_each(?1)
    UNION ALL
    SELECT w.origin, CASE
        WHEN (SELECT j.revision FROM kv_revisions AS j WHERE j.position = r.jump) > ?2 THEN r.jump
        ELSE r.previous
      END
      FROM walk AS w JOIN kv_revisions AS r ON r.position = w.position
      WHERE r.revision > ?2 AND r.previous > 0
  )
  SELECT w.origin AS origin, ${stateColumns}
    FROM walk AS w JOIN kv_revisions AS r ON r.position = w.position WHERE r.revision <= ?2`;

const changesStatement = (condition: string): string => `SELECT r.previous AS previous, ${stateColumns}
  FROM kv_revisions AS r WHERE r.position > ? AND r.position <= ? ${condition} ORDER BY r.position LIMIT ?`;
const allChanges = changesStatement("");
const changesOfRange = changesStatement("AND r.key >= ? AND r.key < ?");

/** With the cross join, SQLite reads the rows in the order of the positions. */
const packedStatement = (
  bytes: string,
): string => `SELECT json_group_array(json_array(r.create_revision, r.revision, r.version, ${leaseId},
    length(r.key), length(r.value), r.content_type, r.metadata)) AS facts,
    CAST(group_concat(${bytes}, '') AS BLOB) AS bytes
  FROM json_each(?) AS e CROSS JOIN kv_revisions AS r ON r.position = e.value`;
const packedItems = packedStatement("r.key || r.value");
const packedKeys = packedStatement("r.key");

/** Of a row: the revisions of creation and change, version, lease, length of key and value, content type, metadata. */
export type RowFacts = [number, number, number, LeaseId, number, number, string, string];

const sizeColumns = "octet_length(key) + octet_length(content_type) + octet_length(metadata) + length(value)";
/** The approximate size of a row without its key, value, content type and metadata. */
export const rowFrameBytes = 48;
/** The size of the smallest row, whose key has one byte. */
export const minRowBytes = rowFrameBytes + 1;

const maxSearchedRows = 16;

/** Readers see the rows of a pending deletion as if they were written. */
export class History {
  private readonly sql: AppendedRows;
  private readonly pending: PendingDeletions;

  constructor(sql: AppendedRows, pending: PendingDeletions) {
    this.sql = sql;
    this.pending = pending;
  }

  /** @param dead the position of a row that no reader can reach, and that this one replaces (`DeadRows`) */
  append(row: HistoryRow, dead?: number): void {
    const values = [
      row.position,
      row.revision,
      row.timeMs,
      row.previous,
      row.jump,
      row.createRevision,
      row.version,
      row.lease,
      row.key,
      row.contentType,
      row.metadata,
      row.value,
    ];
    if (dead === undefined) this.sql.append(values);
    // A dead row is older than all that wait to be inserted.
    else this.sql.others.exec(overwriteStatement, ...values, dead);
  }

  /** The contents of rows, in any order. Deleted rows are left out. */
  contents(positions: readonly number[], withValues: boolean): ContentRow[] {
    const columns = withValues ? "position, content_type, metadata, value" : "position, content_type, metadata";
    const [only] = positions;
    if (positions.length === 1 && only !== undefined) {
      return this.sql.exec<ContentRow>(`SELECT ${columns} FROM kv_revisions WHERE position = ?`, only).toArray();
    }
    const statement = `SELECT ${columns} FROM kv_revisions WHERE position IN (SELECT value FROM json_each(?))`;
    return this.sql.exec<ContentRow>(statement, JSON.stringify(positions)).toArray();
  }

  /**
   * All that readers see of some rows, in the order of the positions, with keys and values in one piece. This is much
   * faster than a result with a row for each.
   */
  packed(positions: readonly number[], withValues = true): { facts: readonly RowFacts[]; bytes: Uint8Array } {
    const rows = this.sql.exec<{ facts: string; bytes: ArrayBuffer | null }>(
      withValues ? packedItems : packedKeys,
      JSON.stringify(positions),
    );
    const [row] = rows.toArray();
    const facts = JSON.parse(row?.facts ?? "[]") as RowFacts[];
    return { facts, bytes: new Uint8Array(row?.bytes ?? new ArrayBuffer(0)) };
  }

  /** The content of a key without its value in memory, because one command can copy more values than fit there. */
  unreadContent({ position, valueBytes }: KeyState): Content {
    const [row] = this.contents([position], false);
    if (row === undefined) throw new Error("the row of a key is missing from the history");
    const read = (): Uint8Array => this.content(position).value;
    return {
      contentType: row.content_type,
      metadata: row.metadata,
      valueBytes,
      get value(): Uint8Array {
        return read();
      },
    };
  }

  content(position: number): Content {
    const [row] = this.contents([position], true);
    if (row?.value === undefined) throw new Error("the row of a key is missing from the history");
    return { value: new Uint8Array(row.value), contentType: row.content_type, metadata: row.metadata };
  }

  /**
   * The states of keys at a revision, by the positions of their newest rows. Keys without a row at that time are left
   * out.
   */
  statesAt(positions: readonly number[], revision: number): ReadonlyMap<number, KeyState> {
    const rows = this.sql.exec<KeyStateRow & { origin: number }>(stateAtStatement, JSON.stringify(positions), revision);
    return new Map(rows.toArray().map((row) => [row.origin, keyStateOf(row)]));
  }

  /** Rows after `after`, up to and including `last`, in order. */
  changes(after: number, last: number, limit: number): Change[] {
    return this.changesWithin(wholeKeyRange, after, last, limit);
  }

  /** The same for the keys in a range. */
  changesWithin(range: KeyRange, after: number, last: number, limit: number): Change[] {
    const found: Change[] = [];
    for (let position = after; position < last && found.length < limit;) {
      let block = this.pending.blockAfter(position);
      while (block !== undefined && block.firstPosition <= last && isDisjoint(range, block.keys)) {
        block = this.pending.blockAfter(block.lastPosition);
      }
      const written = Math.min(last, (block?.firstPosition ?? Number.POSITIVE_INFINITY) - 1);
      if (position < written) found.push(...this.writtenChanges(range, position, written, limit - found.length));
      if (block === undefined || block.firstPosition > last) break;
      if (found.length < limit) {
        const changes = this.changesOfBlock(block);
        const isWanted = ({ state }: Change): boolean =>
          state.position > position && state.position <= last && isWithin(state.key, range);
        found.push(...changes.filter(isWanted).slice(0, limit - found.length));
      }
      position = block.lastPosition;
    }
    return found;
  }

  /** The lease of a row as it is stored, and the row's time. */
  leaseAt(position: number): { readonly lease: string; readonly time_ms: number } | undefined {
    const statement = "SELECT lease, time_ms FROM kv_revisions WHERE position = ?";
    return this.sql.exec<{ lease: string; time_ms: number }>(statement, position).toArray()[0];
  }

  /** Whether a written row after a position follows an earlier row of its key. */
  replacesRows(after: number): boolean {
    const statement = "SELECT 1 FROM kv_revisions WHERE position > ? AND previous > 0 LIMIT 1";
    return this.sql.exec(statement, after).toArray().length > 0;
  }

  /**
   * The first written row after a position that follows an earlier row of its key, or null. It reads few rows, and may return the
   * last of those instead.
   */
  firstReplacement(after: number): PositionRow | null {
    const statement = `SELECT position, revision, time_ms, previous FROM kv_revisions
      WHERE position > ? ORDER BY position LIMIT ${maxSearchedRows}`;
    const rows = this.sql.exec<PositionRow & { previous: number }>(statement, after).toArray();
    return rows.find(({ previous }) => previous > 0) ?? rows[maxSearchedRows - 1] ?? null;
  }

  /** The states that these rows contain, by position. Deleted rows are left out. */
  states(positions: readonly number[]): ReadonlyMap<number, KeyState> {
    const statement = `SELECT ${stateColumns} FROM kv_revisions AS r WHERE r.position IN (SELECT value FROM json_each(?))`;
    const rows = this.sql.exec<KeyStateRow>(statement, JSON.stringify(positions)).toArray();
    return new Map(rows.map((row) => [row.position, keyStateOf(row)]));
  }

  /** The position of the first row at this revision or later, or the position after the last row if there is none. */
  firstPosition(revision: number, newest: { readonly revision: number; readonly lastPosition: number }): number {
    if (revision > newest.revision) return newest.lastPosition + 1;
    // Each revision has at least one row. So the search covers few positions if most revisions have exactly one.
    const from = Math.max(1, revision - 1);
    const to = newest.lastPosition - (newest.revision - revision);
    return (
      this.search(from, Math.max(from, to), (row) => row.revision >= revision)?.position ?? newest.lastPosition + 1
    );
  }

  /** The newest revision at a time. 0 for none. */
  revisionAt(timeMs: number, newest: { readonly revision: number; readonly lastPosition: number }): number {
    const later = this.search(1, newest.lastPosition, (row) => row.time_ms > timeMs);
    return later === null ? newest.revision : later.revision - 1;
  }

  /** Returns the revision of the last row before `position`, or 0 if no row precedes it. */
  revisionBefore(position: number): number {
    const statement = "SELECT revision FROM kv_revisions WHERE position < ? ORDER BY position DESC LIMIT 1";
    return this.sql.exec<{ revision: number }>(statement, position).toArray()[0]?.revision ?? 0;
  }

  /** The first row after a position. Null if there is none. */
  after(position: number): PositionRow | null {
    const statement =
      "SELECT position, revision, time_ms FROM kv_revisions WHERE position > ? ORDER BY position LIMIT 1";
    const written = this.sql.exec<PositionRow>(statement, position).toArray()[0] ?? null;
    const deletion = this.pending.after(position);
    const next = Math.max(deletion?.firstPosition ?? Number.POSITIVE_INFINITY, position + 1);
    if (deletion === undefined || (written !== null && written.position <= next)) return written;
    return { position: next, revision: deletion.revision, time_ms: deletion.timeMs };
  }

  /** The sizes of rows as `Meta.sizeBytes` counts them, by position. Deleted rows are left out. */
  sizes(positions: readonly number[]): Map<number, number> {
    const statement = `SELECT json_group_array(json_array(position, ${sizeColumns} + ${rowFrameBytes})) AS sizes
      FROM kv_revisions WHERE position IN (SELECT value FROM json_each(?))`;
    const [row] = this.sql.exec<{ sizes: string }>(statement, JSON.stringify(positions)).toArray();
    return new Map(JSON.parse(row?.sizes ?? "[]") as [number, number][]);
  }

  delete(positions: readonly number[]): number {
    const selected = JSON.stringify(positions);
    const selection = "FROM kv_revisions WHERE position IN (SELECT value FROM json_each(?))";
    const [size] = this.sql
      .exec<{ bytes: number }>(
        `SELECT ifnull(sum(${sizeColumns} + ${rowFrameBytes}), 0) AS bytes ${selection}`,
        selected,
      )
      .toArray();
    this.sql.exec(`DELETE ${selection}`, selected);
    return size?.bytes ?? 0;
  }

  private writtenChanges(range: KeyRange, after: number, last: number, limit: number): Change[] {
    const rows =
      range === wholeKeyRange
        ? this.sql.exec<ChangeRow>(allChanges, after, last, limit)
        : this.sql.exec<ChangeRow>(
            changesOfRange,
            after,
            last,
            bytesFromLatin1(range.from),
            bytesFromLatin1(range.to),
            limit,
          );
    return rows.toArray().map(changeOf);
  }

  private changesOfBlock(block: DeletionBlock): Change[] {
    const { deletion, firstPosition, lastPosition } = block;
    const written = this.writtenChanges(wholeKeyRange, firstPosition - 1, lastPosition, lastPosition);
    const unwritten = this.pending.rowsOf(block).map(({ position, before }) => ({
      state: { ...deletedState(before, deletion), position },
      previous: before.position,
    }));
    return [...written, ...unwritten].sort((one, other) => one.state.position - other.state.position);
  }

  /**
   * Binary search for the first row between two positions that satisfies `isFound`. All rows after it must satisfy it
   * too.
   */
  private search(from: number, to: number, isFound: (row: PositionRow) => boolean): PositionRow | null {
    let [low, high] = [from, to];
    while (low < high) {
      // The sum of two positions can exceed 2^53.
      const middle = low + Math.floor((high - low) / 2);
      const row = this.after(middle - 1);
      if (row === null || isFound(row)) high = middle;
      else low = row.position + 1;
    }
    const found = this.after(low - 1);
    return found !== null && isFound(found) ? found : null;
  }
}

function changeOf(row: ChangeRow): Change {
  return { state: keyStateOf(row), previous: row.previous };
}
