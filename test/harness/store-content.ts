/** Reads the state of a key-value store in order, so that nodes can be compared byte for byte. */

import type { Sql, SqlRow } from "../../src/support/sql/sql.ts";
import { stateColumns } from "../../src/store/machine/mvcc/history.ts";
import { storeTables } from "../../src/store/machine/schema.ts";

/**
 * Nodes merge the index at different times, so this reads it as a node that starts does. SQLite takes the other columns
 * from the row with the greatest position.
 */
export const indexStatement = `SELECT key, max(position) AS position, jump, create_revision, mod_revision, version, lease,
    value_bytes FROM (
    SELECT key, position, jump, create_revision, mod_revision, version, lease, value_bytes FROM kv_keys
    UNION ALL SELECT * FROM kv_deleted
    UNION ALL SELECT ${stateColumns} FROM kv_revisions AS r
      WHERE r.position > (SELECT merged_position FROM kv_meta)
  ) GROUP BY key`;

/** Returns the rows of a table, without what depends on the time of a merge. Do not write while it runs. */
export function* stateRows(sql: Sql, table: (typeof storeTables)[number]): Generator<SqlRow> {
  // The first is read with `kv_keys`, and the second is a cache.
  if (table === "kv_deleted" || table === "kv_usages") return;
  // A primary key has two columns at most, and they come first.
  const statement = table === "kv_keys" ? indexStatement : `SELECT * FROM ${table} ORDER BY 1, 2`;
  for (const row of sql.exec(statement)) {
    delete row["merged_position"];
    yield row;
  }
}

/** Returns one line for each row, with blobs in hexadecimal. Do not write while it runs. */
export function* content(sql: Sql): Generator<string> {
  for (const table of storeTables) {
    for (const row of stateRows(sql, table)) {
      const values = Object.values(row).map((value) => (value instanceof ArrayBuffer ? hexadecimal(value) : value));
      yield JSON.stringify([table, ...values]);
    }
  }
}

function hexadecimal(buffer: ArrayBuffer): string {
  return Array.from(new Uint8Array(buffer), (byte) => byte.toString(16).padStart(2, "0")).join("");
}
