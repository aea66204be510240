/** Brings the values that a constructor has put past the log, as it could in 75fb1e0, to all nodes. */

import type { Sql } from "../../state-machine.ts";
import { readMark, writeMark } from "../marks.ts";
import { isStorageFailure, type ReplicatedClass } from "../replicated-class.ts";
import { createValues, encodeForPut, valuesTable } from "./stored-values.ts";

/**
 * A migrator can have its journal among these values, and would begin again without it. So snapshots carry them with the tables
 * that they describe. Digests leave them out, because each node can have drawn its own.
 */
export const earlierValuesTable = "replicated_earlier_values";
const mark = "earlier values";

/** Call it when a node starts. The values of a snapshot take precedence over its own. @param sql is not recorded */
export function keepEarlierValues(sql: Sql, object: ReplicatedClass): void {
  let isKept: boolean | undefined;
  for (const [key, value] of object.earlierValues?.() ?? []) {
    isKept ??= exists(sql) || readMark(sql, mark) !== undefined;
    if (isKept) return;
    sql.exec(
      "CREATE TABLE IF NOT EXISTS replicated_earlier_values (key TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID",
    );
    try {
      sql.exec(`INSERT INTO ${earlierValuesTable} VALUES (?, ?)`, key, encodeForPut(value));
    } catch (error) {
      if (isStorageFailure(error)) throw error;
      object.failed(`the copy of the stored value ${JSON.stringify(key)}`, error);
    }
  }
}

/** Call it before the code of a migration. @param sql is recorded */
export function takeOverEarlierValues(sql: Sql): void {
  if (!exists(sql)) return;
  const rows = sql.exec<{ key: string; value: ArrayBuffer }>(`SELECT key, value FROM ${earlierValuesTable}`).toArray();
  createValues(sql);
  for (const { key, value } of rows) sql.exec(`INSERT OR IGNORE INTO ${valuesTable} VALUES (?, ?)`, key, value);
  sql.exec(`DROP TABLE IF EXISTS ${earlierValuesTable}`);
  writeMark(sql, mark, 1);
}

function exists(sql: Sql): boolean {
  return sql.exec("SELECT 1 FROM pragma_table_info(?) LIMIT 1", earlierValuesTable).toArray().length > 0;
}
