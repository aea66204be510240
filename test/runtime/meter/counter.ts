/** The work that each kind of object does for a call. */

import type { Sql } from "../../../src/support/sql/sql.ts";

export function createCounter(sql: Sql): void {
  sql.exec("CREATE TABLE IF NOT EXISTS counter (id INTEGER PRIMARY KEY, total INTEGER NOT NULL)");
  sql.exec("INSERT OR IGNORE INTO counter VALUES (0, 0)");
}

export function addOne(sql: Sql): number {
  sql.exec("UPDATE counter SET total = total + 1 WHERE id = 0");
  return totalOf(sql);
}

export function totalOf(sql: Sql): number {
  return sql.exec<{ total: number }>("SELECT total FROM counter WHERE id = 0").toArray()[0]?.total ?? 0;
}
