/**
 * Replicates the values that a constructor has stored without the log, as it could in 0.2.0.
 *
 * In 0.2.0, `ctx.storage.put` in a constructor wrote to the node's own key-value storage, and was not replicated. Later
 * releases keep such values in a replicated table, where the class would no longer find the old ones. So each node
 * copies its old values into `earlierValuesTable` when it starts, and reads them from there. The first write or
 * migration then takes the leader's copy into the replicated table, through the log.
 */

import { hasTable } from "../../support/sql/definitions.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { readMark, writeMark } from "../base/marks.ts";
import { encodeForPut } from "../codec/values.ts";

/**
 * A migrator can have stored its list of finished migrations among these values, and would run them all again without
 * it. So snapshots carry this table together with the class's tables. Digests leave it out, because each node ran its
 * own constructor, and can have stored other values.
 */
export const earlierValuesTable = "replicated_earlier_values";
const mark = "earlier values";
/** The node's own values at its last start. They differ if 0.2.0 has run again since. */
const seenTable = "raft_watch_values";
const columns = "(key TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID";

interface Owner {
  readonly earlierValues?: () => Iterable<[string, unknown]>;
  failed(what: string, error: unknown): void;
}

/**
 * Copies the node's old values into `earlierValuesTable`. Call it when a node starts. Values that a snapshot has
 * brought take precedence over those that the node had before.
 *
 * @param sql is not recorded
 */
export function keepEarlierValues(sql: Sql, object: Owner): void {
  if (readMark(sql, mark) !== undefined) return;
  const own = ownRows(object);
  if (own.length === 0) return;
  const isKept = hasTable(sql, earlierValuesTable);
  sql.exec(`CREATE TABLE IF NOT EXISTS replicated_earlier_values ${columns}`);
  sql.exec(`CREATE TABLE IF NOT EXISTS ${seenTable} ${columns}`);
  for (const row of own) {
    const seen = sql.exec(`SELECT 1 FROM ${seenTable} WHERE key = ? AND value = ?`, ...row).toArray();
    if (isKept && seen.length > 0) continue;
    sql.exec(`INSERT OR REPLACE INTO ${earlierValuesTable} VALUES (?, ?)`, ...row);
    sql.exec(`INSERT OR REPLACE INTO ${seenTable} VALUES (?, ?)`, ...row);
  }
}

export function hasEarlierValues(sql: Sql): boolean {
  return hasTable(sql, earlierValuesTable) && readMark(sql, mark) === undefined;
}

/**
 * Returns the old values once in the life of an object, and an empty list afterwards.
 *
 * @param sql is recorded
 */
export function takeEarlierValues(sql: Sql): readonly { readonly key: string; readonly value: ArrayBuffer }[] {
  if (!hasEarlierValues(sql)) return [];
  writeMark(sql, mark, 1);
  return sql.exec<{ key: string; value: ArrayBuffer }>(`SELECT key, value FROM ${earlierValuesTable}`).toArray();
}

/**
 * Drops `earlierValuesTable`. Call it in a migration, because only a migration can drop a table.
 *
 * @param sql is recorded
 */
export function dropEarlierValues(sql: Sql): void {
  if (!hasTable(sql, earlierValuesTable)) return;
  sql.exec(`DROP TABLE IF EXISTS ${earlierValuesTable}`);
  writeMark(sql, mark, 1);
}

/**
 * Returns the old values of this node, encoded. It reads them all at once, because an unfinished listing would keep
 * SQLite from dropping any table.
 */
function ownRows(object: Owner): readonly (readonly [string, Uint8Array])[] {
  return [...(object.earlierValues?.() ?? [])].flatMap(([key, value]) => {
    try {
      return [[key, encodeForPut(value)] as const];
    } catch (error) {
      object.failed(`the copy of the stored value ${JSON.stringify(key)}`, error);
      return [];
    }
  });
}
