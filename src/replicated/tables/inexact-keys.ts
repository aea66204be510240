/** Finds keys that JavaScript may not read exactly. */

import { quoted } from "../../node/snapshot/table-shape.ts";
import type { Sql } from "../../state-machine.ts";
import type { WatchedSchema } from "./watched-schema.ts";

const selectKeys = `SELECT name FROM pragma_table_info(?1) WHERE pk > 0 UNION
  SELECT c.name FROM pragma_index_list(?1) AS i, pragma_index_info(i.name) AS c WHERE i."unique" AND c.name IS NOT NULL`;

/** Whether a column of a primary key or of a unique index has a number beyond 2^53, or a text with half a character. */
export function hasInexactKeys(sql: Sql, { tables }: WatchedSchema): boolean {
  const hasInexact = (table: string, column: string): boolean => {
    const isLarge = `typeof(${column}) IN ('integer', 'real') AND (${column} < ? OR ${column} > ?)`;
    // GLOB reads a lone surrogate as the replacement character.
    const isBroken = `typeof(${column}) = 'text' AND ${column} GLOB '*[\uFFFD]*'`;
    const select = `SELECT 1 FROM ${table} WHERE (${isLarge}) OR (${isBroken}) LIMIT 1`;
    return sql.exec(select, Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER).toArray().length > 0;
  };
  return tables.some((table) => {
    const keys = sql.exec<{ name: string }>(selectKeys, table.name).toArray();
    return keys.some(({ name }) => hasInexact(quoted(table.name), quoted(name)));
  });
}
