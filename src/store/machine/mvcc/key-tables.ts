/**
 * Keeps the rows of the index in two tables: one for the keys that exist, and one for the deleted ones.
 *
 * Stores from before `liveRules` have their deleted keys in `kv_keys` too. The conversion moves those to `kv_deleted`,
 * in steps.
 */

import type { AppendedRows } from "../../../support/sql/insert-rows.ts";
import { bytesFromLatin1, firstKey, type KeyText, latin1FromBytes } from "../../model/key-text.ts";
import type { LeaseId } from "../../model/model.ts";
import { keyTables, liveVersion, type Meta } from "../schema.ts";
import { stateColumns } from "./history.ts";
import { exists, type KeyState, keyStateOf, type KeyStateRow } from "./key-state.ts";
import type { LeavingKey } from "./recent-keys.ts";
import { hexList } from "./selection.ts";

type Table = (typeof keyTables)[number];
/** The row of a key: its index in a list, and the columns after the key. */
type FoundRow = [number, number, number, number, number, number, LeaseId, number];

export const keyColumns = "key, position, jump, create_revision, mod_revision, version, lease, value_bytes";
export const bothTables = withKeys("kv_deleted");

/** The rows of `kv_keys` and of another table. SQLite merges them in the order of the keys. */
export function withKeys(table: string): string {
  return `(SELECT * FROM kv_keys UNION ALL SELECT * FROM ${table})`;
}

/** The rows of `kv_deleted` whose keys were deleted from a position on. It finds them in the history. */
export function deletedSince(position: number): string {
  return `(SELECT d.* FROM kv_revisions AS h CROSS JOIN kv_deleted AS d ON d.key = +h.key AND d.position = +h.position
    WHERE h.position >= ${position} AND h.version = 0)`;
}

const findStatement = `SELECT ${keyColumns} FROM ${bothTables} WHERE key = ? LIMIT 1`;
/** Returns the index of each found key in the list, and its state. */
const findManyIn = (table: Table): string => `SELECT json_group_array(json_array(e.key, k.position, k.jump,
    k.create_revision, k.mod_revision, k.version, k.lease, k.value_bytes)) AS found
  FROM json_each(?) AS e CROSS JOIN ${table} AS k ON k.key = unhex(e.value)`;
/** The newest states of keys, sorted, so that neighbouring rows are written together. */
const newestStates = `SELECT ${stateColumns} FROM kv_revisions AS r
  WHERE r.position IN (SELECT value FROM json_each(?)) ORDER BY r.key`;
/**
 * SQLite prepares to undo a statement that may fail, and copies the pages before it changes them: the first 64 KiB into
 * memory, the others into a temporary file. With `OR FAIL` it copies none.
 */
const addTo = (table: Table): string => `INSERT OR FAIL INTO ${table} (${keyColumns}) ${newestStates}`;
const mergeInto = (table: Table): string => `INSERT INTO ${table} (${keyColumns}) ${newestStates}
  ON CONFLICT (key) DO UPDATE SET position = excluded.position, jump = excluded.jump,
    create_revision = excluded.create_revision, mod_revision = excluded.mod_revision, version = excluded.version,
    lease = excluded.lease, value_bytes = excluded.value_bytes`;
const removeFrom = (table: Table): string => `DELETE FROM ${table}
  WHERE key IN (SELECT r.key FROM json_each(?) AS e CROSS JOIN kv_revisions AS r ON r.position = e.value)`;
/** Given a list of positions, returns each one that is still the newest position of its key in `kv_keys`. */
const unmovedStatement = `SELECT k.position FROM json_each(?) AS e CROSS JOIN kv_revisions AS r ON r.position = e.value
  CROSS JOIN kv_keys AS k ON k.key = r.key AND k.position = r.position`;

/** The most keys that one statement reads. The longest ones then take half of the 2 MB that a text may have. */
const maxNamedKeys = 256;
/**
 * The most rows that one statement replaces. SQLite copies the pages that such a statement changes (see `addTo`), and
 * for this few rows the copies fit into memory.
 */
const mergedTogether = 14;
/** A step of the conversion checks this many rows of the history for each row that it may move. */
const checkedPerMoved = 4;

/** How much one step of the conversion moves. */
export interface MoveLimits {
  readonly rows: number;
  readonly keyBytes: number;
}

/**
 * A deleted key keeps its row in the index until the compaction removes it, because a read of the past finds the key's
 * history through it. If that row were in `kv_keys`, every read of the present would have to pass it. So from
 * `liveRules` on it is in `kv_deleted`. A key has a row in at most one of the tables.
 *
 * Earlier rules have left deleted keys in `kv_keys`, where they stay valid. Timer commands move them, going through the
 * history from its end back to its beginning. Nodes merge their indexes at different times, so one command may move
 * different rows on each. But it reaches the same position of the history on all nodes.
 */
export class KeyTables {
  private readonly sql: AppendedRows;
  private readonly meta: Meta;
  /**
   * A key that was deleted at or before this position can still be in `kv_keys`. Null before `liveRules`, when all
   * deleted keys are there.
   */
  private unmoved: number | null;
  private isStopped: boolean;

  constructor(sql: AppendedRows, meta: Meta) {
    this.sql = sql;
    this.meta = meta;
    const [row] = sql.exec<{ position: number; is_stopped: number }>("SELECT * FROM kv_conversion").toArray();
    this.unmoved = row?.position ?? null;
    this.isStopped = row?.is_stopped === 1;
  }

  /** Whether deleted keys are written to `kv_deleted`. */
  get isApart(): boolean {
    return this.unmoved !== null;
  }

  /** Whether the conversion has begun, and has further steps. */
  get isConverting(): boolean {
    return this.isApart && this.isMixed && !this.isStopped;
  }

  /** Whether `kv_keys` can have deleted keys. This follows from the log, so an outcome may depend on it. */
  get isMixed(): boolean {
    return this.unmoved === null || this.unmoved > this.meta.forgottenPosition;
  }

  /**
   * Starts the conversion. All nodes call it for the same command, because it raises the version of the tables, which
   * is part of the digests that nodes compare.
   */
  beginConversion(): void {
    const { sql, meta } = this;
    this.unmoved = meta.sizeBytes === 0 ? 0 : meta.lastPosition;
    sql.exec("INSERT INTO kv_conversion (id, position, is_stopped) VALUES (1, ?, 0)", this.unmoved);
    sql.exec("UPDATE kv_meta SET schema_version = schema_version + ?", liveVersion);
  }

  /**
   * Stops the conversion for good, in a store that is short of space. A row that moves rarely frees its page, so the
   * conversion can enlarge a store of short values by a third.
   */
  stopConversion(): void {
    this.isStopped = true;
    this.sql.exec("UPDATE kv_conversion SET is_stopped = 1");
  }

  /** Moves the next deleted keys that earlier rules have left in `kv_keys`. */
  convert(most: MoveLimits): void {
    const { sql, meta } = this;
    const statement = `SELECT position, version, length(key) AS bytes FROM kv_revisions
      WHERE position <= ? AND position > ? ORDER BY position DESC LIMIT ?`;
    const limit = checkedPerMoved * most.rows;
    const rows = sql
      .exec<{ position: number; version: number; bytes: number }>(
        statement,
        this.unmoved,
        meta.forgottenPosition,
        limit,
      )
      .toArray();
    const deletions: number[] = [];
    let [keyBytes, next] = [0, rows.length < limit ? 0 : (rows.at(-1)?.position ?? 1) - 1];
    for (const { position, version, bytes } of rows) {
      if (version > 0) continue;
      keyBytes += bytes;
      if (deletions.length === most.rows || keyBytes > most.keyBytes) {
        next = position;
        break;
      }
      deletions.push(position);
    }
    const found = sql.exec<{ position: number }>(unmovedStatement, JSON.stringify(deletions)).toArray();
    const positions = found.map(({ position }) => position);
    this.replaceInParts("kv_deleted", positions);
    this.unmoved = next;
    sql.exec("UPDATE kv_conversion SET position = ?", next);
  }

  greatestKey(): KeyText {
    const [last] = this.sql
      .exec<{ key: ArrayBuffer }>(`SELECT key FROM ${bothTables} ORDER BY key DESC LIMIT 1`)
      .toArray();
    return last === undefined ? firstKey : latin1FromBytes(last.key);
  }

  find(key: KeyText): KeyState | undefined {
    const [row] = this.sql.others.exec<KeyStateRow>(findStatement, bytesFromLatin1(key)).toArray();
    return row && keyStateOf(row);
  }

  /** The states of those keys that have a row. */
  findMany(keys: readonly KeyText[]): KeyState[] {
    const found = this.findIn("kv_keys", keys);
    if (!this.isApart || found.length === keys.length) return found;
    const known = new Set(found.map(({ key }) => key));
    const missing = keys.filter((key) => !known.has(key));
    return [...found, ...this.findIn("kv_deleted", missing)];
  }

  /** Writes the states of keys that leave the memory. */
  merge(keys: readonly LeavingKey[]): void {
    for (const table of keyTables) {
      const own = keys.filter(({ state }) => this.tableOf(exists(state)) === table);
      const positionsOf = (isNew: boolean): number[] =>
        own.filter((key) => key.isNew === isNew).map(({ state }) => state.position);
      const added = positionsOf(true);
      if (added.length > 0) this.sql.exec(addTo(table), JSON.stringify(added));
      this.replaceInParts(table, positionsOf(false));
    }
  }

  /** Writes the deletions in these rows of the history. */
  writeDeletions(positions: readonly number[]): void {
    this.replace(this.tableOf(false), positions);
  }

  /** Removes the row of a deleted key, unless the key has changed since the row at `position`. */
  remove(key: KeyText, position: number): void {
    const tables = keyTables.filter((table) => (table === "kv_keys" ? this.isMixed : this.isApart));
    for (const table of tables) {
      this.sql.exec(`DELETE FROM ${table} WHERE key = ? AND position = ?`, bytesFromLatin1(key), position);
    }
  }

  private tableOf(doesExist: boolean): Table {
    return doesExist || !this.isApart ? "kv_keys" : "kv_deleted";
  }

  private findIn(table: Table, keys: readonly KeyText[]): KeyState[] {
    const states: KeyState[] = [];
    for (let first = 0; first < keys.length; first += maxNamedKeys) {
      const named = keys.slice(first, first + maxNamedKeys);
      const [row] = this.sql.others.exec<{ found: string }>(findManyIn(table), hexList(named)).toArray();
      for (const [at, position, jump, ...others] of JSON.parse(row?.found ?? "[]") as FoundRow[]) {
        const [createRevision, modRevision, version, lease, valueBytes] = others;
        states.push({ key: named[at] ?? "", position, jump, createRevision, modRevision, version, lease, valueBytes });
      }
    }
    return states;
  }

  private replaceInParts(table: Table, positions: readonly number[]): void {
    for (let at = 0; at < positions.length; at += mergedTogether) {
      this.replace(table, positions.slice(at, at + mergedTogether));
    }
  }

  /** The former row of a key can be in either table. Removing it first lets the new one use its page. */
  private replace(table: Table, positions: readonly number[]): void {
    const list = JSON.stringify(positions);
    if (this.isApart) this.sql.exec(removeFrom(table === "kv_keys" ? "kv_deleted" : "kv_keys"), list);
    this.sql.exec(mergeInto(table), list);
  }
}
