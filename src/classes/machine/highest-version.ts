/**
 * Remembers the highest version of its tables for which a node has had the code.
 *
 * A node whose class is older than its tables has either been rolled back, or has not got the deploy yet. If it has
 * once had the newer code, it knows that this is a rollback (`ClassState.needsEveryVoter`).
 */

import { hasTable } from "../../support/sql/definitions.ts";
import type { Sql } from "../../support/sql/sql.ts";

/** This table is not replicated. A node creates it when it first has version 2 or a later one. */
const table = "raft_watch_version";

/** Records the present version, and returns the highest one. @param sql is not recorded */
export function highestVersion(sql: Sql, present: number): number {
  const rows = hasTable(sql, table) ? sql.exec<{ version: number }>(`SELECT version FROM ${table}`).toArray() : [];
  const highest = rows[0]?.version ?? 1;
  if (present <= highest) return highest;
  sql.exec(`CREATE TABLE IF NOT EXISTS ${table} (id INTEGER PRIMARY KEY, version INTEGER NOT NULL)`);
  sql.exec(`INSERT OR REPLACE INTO ${table} VALUES (1, ?)`, present);
  return present;
}
