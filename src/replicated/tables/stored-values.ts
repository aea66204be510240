/** Keeps the keys and values of `ctx.storage.put` in a table, so that every node has them. */

import { compareBytes } from "../../bytes/compare.ts";
import type { Sql } from "../../state-machine.ts";
import { decodeValue, encodeStored } from "../values.ts";

export const valuesTable = "replicated_values";

/** The log creates the table when it is first needed, because nodes of earlier releases don't. */
export function createValues(sql: Sql): void {
  sql.exec("CREATE TABLE IF NOT EXISTS replicated_values (key TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID");
}

/** Like the platform, a clone keeps the fields of an object and drops its class. It can take far more memory than its original. */
function encodeForPut(value: unknown): Uint8Array {
  try {
    return encodeStored(value, "The value contains");
  } catch {
    return encodeStored(structuredClone(value), "The value contains");
  }
}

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

  constructor(sql: Sql) {
    this.sql = sql;
  }

  get(key: string): unknown {
    const select = "SELECT value FROM replicated_values WHERE key = ?";
    const [row] = this.exists ? this.sql.exec<{ value: ArrayBuffer }>(select, key).toArray() : [];
    return row && decodeValue(new Uint8Array(row.value));
  }

  /** Returns the keys that have values, in the order of `list`. */
  getAll(keys: readonly string[]): Map<string, unknown> {
    const encoder = new TextEncoder();
    const sorted = keys.toSorted((one, other) => compareBytes(encoder.encode(one), encoder.encode(other)));
    return new Map(sorted.map((key) => [key, this.get(key)] as const).filter(([, value]) => value !== undefined));
  }

  /** Stores nothing if one of the values can't be stored. */
  put(entries: readonly (readonly [string, unknown])[]): void {
    if (entries.some(([, value]) => value === undefined)) throw new TypeError("put() called with undefined value.");
    const rows = entries.map(([key, value]) => [key, encodeForPut(value)] as const);
    if (!this.exists) createValues(this.sql);
    for (const row of rows) this.sql.exec("INSERT OR REPLACE INTO replicated_values VALUES (?, ?)", ...row);
  }

  /** Returns whether the key had a value. */
  delete(key: string): boolean {
    return (
      this.exists && this.sql.exec("DELETE FROM replicated_values WHERE key = ? RETURNING 1", key).toArray().length > 0
    );
  }

  list(range: Partial<KeyRange>): [string, unknown][] {
    const { start = null, startAfter = null, end = null, prefix = "", reverse = false, limit = null } = range;
    if (!this.exists) return [];
    // No text has the byte 255.
    const select = `SELECT key, value FROM replicated_values
      WHERE key >= max(?1, ?2) AND key <> ifnull(?3, x'') AND key < min(ifnull(?4, x''), ?2 || CAST(x'ff' AS TEXT))
      ORDER BY key ${reverse ? "DESC" : ""} LIMIT ?5`;
    const rows = this.sql.exec<{ key: string; value: ArrayBuffer }>(
      select,
      startAfter ?? start ?? "",
      prefix,
      startAfter,
      end,
      limit ?? -1,
    );
    return rows.toArray().map(({ key, value }) => [key, decodeValue(new Uint8Array(value))]);
  }

  private get exists(): boolean {
    return this.sql.exec("SELECT 1 FROM pragma_table_info('replicated_values') LIMIT 1").toArray().length > 0;
  }
}
