/**
 * Deletes what `ANALYZE` has stored in 0.2.0, because a node that got a snapshot lacks it and would choose other plans.
 *
 * Later releases ignore `ANALYZE`. Some statements go to the log as text, and every node must then visit their rows in
 * the same order. So `ClassMachine` calls this after the last entry that 0.2.0 can have written.
 */

import type { Sql } from "../../support/sql/sql.ts";
import type { Runner } from "../base/steps.ts";

/** Call it outside of a transaction that is undone. */
export function forgetStatistics(sql: Sql, runner: Runner): void {
  const select = "SELECT name FROM sqlite_schema WHERE name GLOB 'sqlite_stat[14]'";
  const tables = sql.exec<{ name: string }>(select).toArray();
  if (!tables.map(({ name }) => sql.exec(`DELETE FROM ${name}`).rowsWritten).some((count) => count > 0)) return;
  // SQLite keeps them in memory until it reads the schema again, as it does when it undoes a definition.
  runner.undone(() => sql.exec("CREATE VIEW raft_watch_abort AS SELECT 1"));
}
