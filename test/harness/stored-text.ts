/** Searches all values of a database for a text. */

import type { Sql } from "../../src/support/sql/sql.ts";

/** Returns the tables that have it, with `sqlite_schema` for a view. */
export function tablesWith(sql: Sql, text: string): string[] {
  const has = (value: unknown): boolean =>
    (value instanceof ArrayBuffer ? new TextDecoder().decode(value) : String(value)).includes(text);
  const tables = sql.exec<{ name: string }>("SELECT name FROM sqlite_schema WHERE type = 'table'").toArray();
  return ["sqlite_schema", ...tables.map(({ name }) => name)].filter((table) =>
    sql
      .exec(`SELECT * FROM "${table}"`)
      .toArray()
      .some((row) => Object.values(row).some(has)),
  );
}
