/**
 * Finds the foreign keys by which SQLite searches children while a node deletes or inserts their parents.
 *
 * For each row that it deletes, SQLite looks for the rows that refer to it, its "children". If their column has no
 * index, each look reads the whole table, so replacing 10,000 parents can take longer than the platform allows. So the
 * code that stores many rows first creates temporary indexes on the foreign keys that this file selects.
 */

import type { ForeignKey } from "../../support/sql/definitions.ts";
import { keysTo } from "../../support/sql/key-searches.ts";
import { quoted } from "../../support/sql/table-shape.ts";
import { folded } from "../../support/sql/tokens.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { convertedKeys, readKeyTypes } from "./converted-keys.ts";
import type { WatchedSchema, WatchedTable } from "./watched-schema.ts";

/** From this many rows on, building an index costs less than reading the table of the children once for each row. */
export const minIndexedRows = 100;

/**
 * Returns the foreign keys that refer to these parents, and that need a temporary index. It leaves out the keys of a
 * child table that is empty and does not change. It returns none if an index would make SQLite convert the keys of a
 * changing table (`converted-keys.ts`).
 */
export function keysToIndex(
  sql: Sql,
  parents: readonly WatchedTable[],
  schema: WatchedSchema,
  changing = parents,
): readonly ForeignKey[] {
  const mayHaveRows = (table: string): boolean =>
    changing.some(({ name }) => name === table) ||
    sql.exec(`SELECT 1 FROM ${quoted(table)} LIMIT 1`).toArray().length > 0;
  const keys = parents
    .flatMap(({ name }) => keysTo(sql, folded(name), schema))
    .filter(({ child }) => mayHaveRows(child));
  const indexed = keys.map(({ child }) => ({ name: child, keyTypes: readKeyTypes(sql, child, true, true) }));
  return changing.some((table) => convertedKeys(table, indexed).length > 0) ? [] : keys;
}
