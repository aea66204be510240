/**
 * Checks deferred foreign keys at the end of a call, and like SQLite tolerates the violations that were there before.
 *
 * SQLite checks a deferred foreign key when its transaction commits. That never happens to the call of a class, which the
 * leader undoes before it proposes the changes, and it is too late for the command of a state machine. So the library
 * counts the "orphans", the rows whose parent is missing, and fails a call that has added any.
 */

import { quoted } from "./table-shape.ts";
import type { Sql } from "./sql.ts";

/** How many rows lack their parents, for the tables that have such rows. */
export type Orphans = ReadonlyMap<string, number>;

export const noOrphans: Orphans = new Map();

export function countOrphans(sql: Sql, tables: Iterable<string>): Orphans {
  const select = "SELECT count(*) AS count FROM pragma_foreign_key_check(?)";
  const countIn = (table: string): number => sql.exec<{ count: number }>(select, table).toArray()[0]?.count ?? 0;
  return new Map(Array.from(tables, (table) => [table, countIn(table)] as const).filter(([, count]) => count > 0));
}

export function refuseNewOrphans(before: Orphans, after: Orphans): void {
  for (const [table, count] of after) {
    if (count <= (before.get(table) ?? 0)) continue;
    throw new Error(`FOREIGN KEY constraint failed in ${quoted(table)}: SQLITE_CONSTRAINT`);
  }
}
