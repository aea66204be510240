/** Reads the tables that 0.2.0 has created without rowids. */

import { orderedBy } from "../../support/sql/key-ranges.ts";
import type { TableShape } from "../../support/sql/table-shape.ts";
import type { Sql } from "../../support/sql/sql.ts";

/** For a table that 0.2.0 has created without rowids. Throws `error` if it has no primary key. */
export function byPrimaryKey(sql: Sql, table: TableShape, error: unknown): TableShape {
  const select = "SELECT name FROM pragma_table_info(?) WHERE pk > 0 ORDER BY pk";
  const key = sql
    .exec<{ name: string }>(select, table.name)
    .toArray()
    .map(({ name }) => name);
  if (key.length === 0) throw error;
  return {
    ...orderedBy(sql, table, key),
    hasHiddenKey: false,
    columns: [...new Set([...key, ...table.columns.slice(1)])],
  };
}
