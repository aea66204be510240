/** Reads the program to which SQLite compiles a statement. */

import type { Sql, SqlRow, SqlValue } from "./sql.ts";

let explained = 0;

/** The programs of its triggers follow its own. Returns null for an invalid statement, which fails with its own error. */
export function explain(sql: Sql, text: string, values: readonly (SqlValue | Uint8Array)[]): readonly SqlRow[] | null {
  // SQLite does not compile a cached `EXPLAIN` again when the schema has changed. So each has a text of its own.
  explained += 1;
  try {
    return sql.exec(`EXPLAIN /* ${explained} */ ${text}`, ...values).toArray();
  } catch {
    return null;
  }
}
