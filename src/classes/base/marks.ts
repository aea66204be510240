/**
 * Keeps named numbers that only few objects need.
 *
 * The library stores small facts about an object here, such as "its schedules are paused until this time" or "it is
 * unchanged since its last backup". Such a fact is a "mark": a row with a name and an integer, in a table that is
 * replicated like the object's own. So a new fact needs no new column on all nodes. Some marks have their data in the
 * name, after a prefix, and are read with `marksAfter`.
 */

import { hasTable } from "../../support/sql/definitions.ts";
import type { Sql } from "../../support/sql/sql.ts";

export function readMark(sql: Sql, name: string): number | undefined {
  if (!exists(sql)) return undefined;
  return sql.exec<{ value: number }>("SELECT value FROM replicated_marks WHERE name = ?", name).toArray()[0]?.value;
}

/** Returns the rest of each name that begins with `prefix`. */
export function marksAfter(sql: Sql, prefix: string): readonly string[] {
  if (!exists(sql)) return [];
  // UTF-8 never has the byte 255, so it sorts after every name with this prefix.
  const select = "SELECT name FROM replicated_marks WHERE name >= ?1 AND name < ?1 || CAST(x'ff' AS TEXT)";
  const found = sql.exec<{ name: string }>(select, prefix);
  return found.toArray().map(({ name }) => name.slice(prefix.length));
}

/** Sets a mark. The first one creates the table through the log. */
export function writeMark(sql: Sql, name: string, value: number): void {
  if (!exists(sql)) {
    sql.exec(
      "CREATE TABLE IF NOT EXISTS replicated_marks (name TEXT PRIMARY KEY, value INTEGER NOT NULL) WITHOUT ROWID",
    );
  }
  sql.exec("INSERT OR REPLACE INTO replicated_marks VALUES (?, ?)", name, value);
}

export function deleteMarks(sql: Sql, prefix: string): void {
  if (exists(sql)) sql.exec("DELETE FROM replicated_marks WHERE instr(name, ?) = 1", prefix);
}

export function namesMarks({ statement }: { readonly statement: string }): boolean {
  return statement.includes("replicated_marks");
}

/** Whether a restore has replaced only a part of the rows. No code of the class may see them. */
export function isHalfRestored(sql: Sql): boolean {
  return latestCopy(sql) < 0;
}

export const residenceMark = "residence";

/**
 * Returns the "residence", which counts the steps by which an ordinary Durable Object has moved its data here and back.
 * It is 0 without any move, odd while the ordinary object serves, and even while this one does.
 */
export function residenceIn(sql: Sql): number {
  return readMark(sql, residenceMark) ?? 0;
}

/**
 * Whether the ordinary Durable Object serves, because its data is still moving here or has moved back. The rows here
 * are then not valid, so no method may run.
 */
export function isVacant(sql: Sql): boolean {
  return residenceIn(sql) % 2 === 1;
}

/** Returns the number of the latest move or restore, or 0 without any. It is negative while a restore is incomplete. */
export function latestCopy(sql: Sql): number {
  return sql.exec<{ copy: number }>("SELECT copy FROM replicated_imports").toArray()[0]?.copy ?? 0;
}

function exists(sql: Sql): boolean {
  return hasTable(sql, "replicated_marks");
}
