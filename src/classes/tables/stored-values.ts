/**
 * Keeps the keys and values of `ctx.storage.put` in a table, so that every node has them.
 *
 * The platform stores them in a table that SQL can't read, so neither the log nor a snapshot could copy them. The
 * key-value API of a replicated class therefore uses this class, whose writes are replicated like any other rows. Each
 * value is encoded with the library's own codec.
 */

import { hasTable } from "../../support/sql/definitions.ts";
import { compareBytes } from "../../support/bytes/compare.ts";
import type { Sql, SqlRow } from "../../support/sql/sql.ts";
import { decodeValue, encodeForPut } from "../codec/values.ts";
import { earlierValuesTable, hasEarlierValues, takeEarlierValues } from "../earlier-releases/earlier-values.ts";
import { openIterator } from "../../support/sql/open-iterator.ts";

export const valuesTable = "replicated_values";

/** The first binding of `put` and `remove` is the key. */
export const valueStatements = {
  create: "CREATE TABLE IF NOT EXISTS replicated_values (key TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID",
  put: "INSERT OR REPLACE INTO replicated_values VALUES (?, ?)",
  remove: "DELETE FROM replicated_values WHERE key = ? RETURNING 1",
  removeAll: "DELETE FROM replicated_values",
} as const;

/** Creates the table through the log when it is first needed. */
export function createValues(sql: Sql): void {
  sql.exec(valueStatements.create);
}

const [pageRows, pageBytes] = [1000, 1_000_000];
/**
 * `list` reads this many rows at first, because a class may take only the first entry, as of a queue. Each further page
 * is twice as long.
 */
const firstPageRows = 8;

type ListedRow = { key: string; exact: ArrayBuffer; value: ArrayBuffer };

export interface KeyRange {
  readonly start: string | null;
  readonly startAfter: string | null;
  readonly end: string | null;
  readonly prefix: string;
  readonly reverse: boolean;
  readonly limit: number | null;
}

export class StoredValues {
  private readonly sql: Sql;
  private changes = 0;

  constructor(sql: Sql) {
    this.sql = sql;
  }

  /** Makes open lists read their next values again. Call it when a transaction is undone. */
  changed(): void {
    this.changes += 1;
  }

  get(key: string): unknown {
    return this.find(key)[0];
  }

  /** Returns the keys that have values, in the order of `list`. */
  getAll(keys: readonly string[]): Map<string, unknown> {
    const encoder = new TextEncoder();
    const sorted = keys.toSorted((one, other) => compareBytes(encoder.encode(one), encoder.encode(other)));
    return new Map(sorted.flatMap((key) => this.find(key).map((value) => [key, value] as const)));
  }

  /** Whether `put` would store exactly what is there. */
  holds(entries: readonly (readonly [string, unknown])[]): boolean {
    const select = `SELECT 1 FROM ${valuesTable} WHERE key = ? AND value = ?`;
    const has = ([key, value]: readonly [string, unknown]): boolean =>
      this.sql.exec(select, key, encodeForPut(value)).toArray().length > 0;
    return this.exists && entries.every(has);
  }

  /** Stores nothing if one of the values can't be stored. */
  put(entries: readonly (readonly [string, unknown])[]): void {
    const rows = entries.map(([key, value]) => [key, encodeForPut(value)] as const);
    this.changed();
    if (!this.exists) this.create();
    for (const row of rows) this.sql.exec(valueStatements.put, ...row);
  }

  /** Creates the table on all nodes, and copies into it the values that this node still has in `earlierValuesTable`. */
  create(): void {
    createValues(this.sql);
    for (const { key, value } of takeEarlierValues(this.sql)) {
      this.sql.exec("INSERT OR IGNORE INTO replicated_values VALUES (?, ?)", key, value);
    }
  }

  /** Returns whether the key had a value. */
  delete(key: string): boolean {
    this.changed();
    if (this.source === earlierValuesTable) this.create();
    return this.exists && this.sql.exec(valueStatements.remove, key).toArray().length > 0;
  }

  /**
   * Iterates over a range of keys. Like a cursor, the iterator reads its first entry at once, and sees later changes to
   * the keys that it has not reached yet.
   */
  list(range: Partial<KeyRange>): IterableIterator<[string, unknown]> {
    const entries = this.entries(range);
    const first = [entries.next()];
    return openIterator(() => (first.pop() ?? entries.next()).value);
  }

  /** Returns an empty list if the key is missing, because `undefined` is a value too. */
  private find(key: string): readonly unknown[] {
    const { source } = this;
    if (source === null) return [];
    const rows = this.sql.exec<{ value: ArrayBuffer }>(`SELECT value FROM ${source} WHERE key = ?`, key).toArray();
    return rows.map(({ value }) => decodeValue(new Uint8Array(value)));
  }

  /** Reads a page at a time, because all values may not fit into memory. */
  private *entries(range: Partial<KeyRange>): Generator<[string, unknown], undefined> {
    let last: ArrayBuffer | undefined;
    for (let [left, size] = [range.limit ?? Infinity, firstPageRows]; left > 0;) {
      const [rows, { changes }] = [this.page(range, last, Math.min(left, size)), this];
      if (rows.length === 0) return;
      for (const { key, exact, value } of rows) {
        [last, left] = [exact, left - 1];
        yield [key, decodeValue(new Uint8Array(value))];
        if (this.changes !== changes) break;
      }
      // A loop that writes at each key would otherwise read a whole page for each.
      size = this.changes === changes ? Math.min(2 * size, pageRows) : 1;
    }
  }

  /** @param last the bytes of the key before, whose text may not be valid Unicode */
  private page(range: Partial<KeyRange>, last: ArrayBuffer | undefined, limit: number): ListedRow[] {
    const table = this.source;
    if (table === null) return [];
    const { start, prefix = "", reverse = false } = range;
    const [startAfter = null, end = null] = reverse
      ? [range.startAfter, last ?? range.end]
      : [last ?? range.startAfter, range.end];
    // No text has the byte 255.
    const source = `FROM ${table} WHERE key >= max(CAST(?1 AS TEXT), ?2) AND key <> ifnull(CAST(?3 AS TEXT), x'')
      AND key < min(ifnull(CAST(?4 AS TEXT), x''), ?2 || CAST(x'ff' AS TEXT)) ORDER BY key ${reverse ? "DESC" : ""} LIMIT ?5`;
    const read = <Row extends SqlRow>(columns: string, count: number): Row[] =>
      this.sql
        .exec<Row>(`SELECT ${columns} ${source}`, startAfter ?? start ?? "", prefix, startAfter, end, count)
        .toArray();
    const sizes = read<{ bytes: number }>("length(value) AS bytes", limit);
    let sum = 0;
    const count = sizes.findIndex(({ bytes }) => (sum += bytes) >= pageBytes) + 1 || sizes.length;
    return count === 0 ? [] : read<ListedRow>("key, CAST(key AS BLOB) AS exact, value", count);
  }

  /** Until the first write or migration, a node reads what a constructor has put under 0.2.0. */
  private get source(): string | null {
    if (this.exists) return valuesTable;
    return hasEarlierValues(this.sql) ? earlierValuesTable : null;
  }

  get exists(): boolean {
    return hasTable(this.sql, valuesTable);
  }
}
