/**
 * Counts, filters and sorts the keys of a range at a revision in SQL, which is much faster than reading each of them.
 *
 * The table `kv_keys` has the newest state of each key. If a key has changed since the wanted revision, a recursive
 * query follows its rows in the history back to that revision. Keys whose latest changes are only in memory have
 * outdated rows in the table. The caller names those in `without`, and handles them itself.
 */

import type { Sql, SqlRow } from "../../../support/sql/sql.ts";
import type { RangeOperation } from "../../model/model.ts";
import { stateColumns } from "./history.ts";
import { bytesFromLatin1, type KeyRange, type KeyText, latin1FromBytes } from "../../model/key-text.ts";
import { type KeyState, keyStateOf, type KeyStateRow } from "./key-state.ts";

export type SortField = "key" | "version" | "createRevision" | "modRevision";

export type Filters = Pick<
  RangeOperation,
  "minModRevision" | "maxModRevision" | "minCreateRevision" | "maxCreateRevision"
>;

/** Selects the keys that a reader wants: it filters the keys, sorts them by `field`, and takes the first `most`. */
export interface Selector extends Filters {
  readonly field: SortField;
  readonly descending: boolean;
  /** 0 for all. */
  readonly most: number;
}

/** A part of the table of keys at a revision. */
export interface TablePart {
  /** The SQL for its rows (`KeyIndex.firstPart`). */
  readonly rows: string;
  readonly range: KeyRange;
  readonly revision: number;
  /**
   * The values of `position` in the table's rows to leave out. Those rows are outdated, because the newest states of
   * their keys are only in memory.
   */
  readonly without: readonly number[];
}

interface Tally {
  /** The number of keys that existed at the revision. */
  readonly count: number;
  /** The number of rows in the table. */
  readonly rows: number;
  /** The number of keys that have changed since the revision. */
  readonly changed: number;
  /** The number of keys whose earlier rows had to be read to count them. */
  readonly unknown: number;
}

interface TallyRow extends SqlRow {
  row_count: number;
  existed: number;
  changed: number;
  unknown: number;
}

export const columnOf = {
  key: "key",
  version: "version",
  createRevision: "create_revision",
  modRevision: "mod_revision",
} as const;

/** In all statements, ?1 and ?2 are the bounds of the range, ?3 is the revision, and ?4 is `without`. */
const within = "k.key >= ?1 AND k.key < ?2";
const isIncluded = `${within} AND k.position NOT IN (SELECT value FROM json_each(?4))`;
/** A key that was created before the revision and exists has existed ever since. */
const hasExisted = "k.version > 0 AND k.create_revision <= ?3";

/** Follows the rows of keys back to the revision, like `History.statesAt`. */
const walkFrom = (rows: string, condition: string): string => `WITH RECURSIVE walk (position) AS (
    SELECT k.position FROM ${rows} AS k WHERE ${isIncluded} ${condition}
    UNION ALL
    SELECT CASE
        WHEN (SELECT j.revision FROM kv_revisions AS j WHERE j.position = r.jump) > ?3 THEN r.jump
        ELSE r.previous
      END
      FROM walk AS w CROSS JOIN kv_revisions AS r ON r.position = w.position
      WHERE r.revision > ?3 AND r.previous > 0
  )`;
const walked = `FROM walk AS w CROSS JOIN kv_revisions AS r ON r.position = w.position
  WHERE r.revision <= ?3 AND r.version > 0`;

const endStatement = (rows: string): string =>
  `SELECT key FROM ${rows} WHERE key >= ? AND key < ? ORDER BY key LIMIT 1 OFFSET ?`;
const tallyStatement = (
  rows: string,
): string => `SELECT count(*) AS row_count, ifnull(sum(${hasExisted}), 0) AS existed,
  ifnull(sum(k.mod_revision > ?3), 0) AS changed,
  ifnull(sum(k.mod_revision > ?3 AND NOT (${hasExisted})), 0) AS unknown FROM ${rows} AS k WHERE ${isIncluded}`;
const unknownStatement = (rows: string): string =>
  `${walkFrom(rows, `AND k.mod_revision > ?3 AND NOT (${hasExisted})`)} SELECT count(*) AS count ${walked}`;
const selectStatement = (rows: string): string => `${walkFrom(rows, "AND k.mod_revision > ?3")}, state AS (
    SELECT k.key, k.position, k.jump, k.create_revision, k.mod_revision, k.version, k.lease, k.value_bytes
      FROM kv_keys AS k WHERE ${isIncluded} AND k.mod_revision <= ?3 AND k.version > 0
    UNION ALL
    SELECT ${stateColumns} ${walked}
  )
  SELECT * FROM state WHERE mod_revision >= ?5 AND mod_revision <= ?6 AND create_revision >= ?7 AND create_revision <= ?8`;

const rowsStatement = (rows: string): string => `${walkFrom(rows, "UNION ALL SELECT value FROM json_each(?5)")}
  SELECT json_group_array(json_array(position, bytes)) AS found FROM (
    SELECT r.position AS position, length(r.key) + length(r.value) AS bytes ${walked} ORDER BY r.key
  )`;

/** A row of the history, and the size of its key and value. */
export type StoredRow = readonly [position: number, bytes: number];

/**
 * Reads the table of keys as it was at a revision. It must not be used while a large deletion still has rows to write
 * (`PendingDeletions`).
 */
export class KeyTable {
  private readonly sql: Sql;

  constructor(sql: Sql) {
    this.sql = sql;
  }

  /** The part of a range that has at most this many rows. */
  firstPart(source: string, { from, to }: KeyRange, rows: number): KeyRange {
    const bindings = [bytesFromLatin1(from), bytesFromLatin1(to), rows];
    const [end] = this.sql.exec<{ key: ArrayBuffer }>(endStatement(source), ...bindings).toArray();
    return { from, to: end === undefined ? to : latin1FromBytes(end.key) };
  }

  tally(part: TablePart): Tally {
    const bindings = bindingsOf(part);
    const [row] = this.sql.exec<TallyRow>(tallyStatement(part.rows), ...bindings).toArray();
    if (row === undefined) throw new Error("a count returned no row");
    const [found] =
      row.unknown === 0 ? [] : this.sql.exec<{ count: number }>(unknownStatement(part.rows), ...bindings).toArray();
    return {
      count: row.existed + (found?.count ?? 0),
      rows: row.row_count,
      changed: row.changed,
      unknown: row.unknown,
    };
  }

  /** The rows of all keys in their order, also of those whose newest rows are at these positions. */
  rows(part: TablePart, recent: readonly number[]): StoredRow[] {
    const bindings = [...bindingsOf(part), JSON.stringify(recent)];
    const [row] = this.sql.exec<{ found: string }>(rowsStatement(part.rows), ...bindings).toArray();
    return JSON.parse(row?.found ?? "[]") as StoredRow[];
  }

  /** In the order of the selector. */
  select(part: TablePart, selector: Selector): KeyState[] {
    const { most } = selector;
    return this.sql
      .exec<KeyStateRow>(
        `${selectStatement(part.rows)} ORDER BY ${orderBy(selector)} LIMIT ?9`,
        ...bindingsOf(part),
        selector.minModRevision,
        selector.maxModRevision || Number.MAX_SAFE_INTEGER,
        selector.minCreateRevision,
        selector.maxCreateRevision || Number.MAX_SAFE_INTEGER,
        most === 0 ? -1 : most,
      )
      .toArray()
      .map((row) => keyStateOf(row));
  }
}

export function orderBy({ field, descending }: Selector): string {
  const direction = descending ? "DESC" : "ASC";
  return field === "key" ? `key ${direction}` : `${columnOf[field]} ${direction}, key`;
}

/** The order of a selector. Equal states are in key order. */
export function compareStates({
  field,
  descending,
}: Pick<Selector, "field" | "descending">): (one: KeyState, other: KeyState) => number {
  const direction = descending ? -1 : 1;
  const compareKeys = (one: KeyState, other: KeyState): number => (one.key < other.key ? -1 : 1);
  if (field === "key") return (one, other) => direction * compareKeys(one, other);
  return (one, other) => direction * (one[field] - other[field]) || compareKeys(one, other);
}

export function passes({ modRevision, createRevision }: KeyState, filters: Filters): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = filters;
  return (
    (minModRevision === 0 || modRevision >= minModRevision) &&
    (maxModRevision === 0 || modRevision <= maxModRevision) &&
    (minCreateRevision === 0 || createRevision >= minCreateRevision) &&
    (maxCreateRevision === 0 || createRevision <= maxCreateRevision)
  );
}

function bindingsOf({ range, revision, without }: TablePart): [Uint8Array, Uint8Array, number, string] {
  return [bytesFromLatin1(range.from), bytesFromLatin1(range.to), revision, JSON.stringify(without)];
}

/** Keys for `unhex` and `json_each`. */
export function hexList(keys: readonly KeyText[]): string {
  return JSON.stringify(keys.map((key) => hexOf(key)));
}

function hexOf(key: KeyText): string {
  let hex = "";
  for (let at = 0; at < key.length; at += 1) hex += hexDigits[key.charCodeAt(at)] ?? "";
  return hex;
}

const hexDigits = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, "0"));
