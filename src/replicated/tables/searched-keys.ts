/** Finds the foreign keys by which SQLite searches children while a node deletes or inserts their parents. */

import { type ForeignKey, foreignKeysOf } from "../../node/snapshot/definitions.ts";
import { quoted } from "../../node/snapshot/table-shape.ts";
import { folded } from "../../sql/tokens.ts";
import type { Sql } from "../../state-machine.ts";
import { convertedKeys, readKeyTypes } from "./converted-keys.ts";
import { childrenOf, type WatchedSchema, type WatchedTable } from "./watched-schema.ts";

/** To build an index costs less than to read its table so often. */
export const minIndexedRows = 100;

/** @param table as SQLite compares names */
export function keysTo(sql: Sql, table: string, schema: WatchedSchema): readonly ForeignKey[] {
  return childrenOf(table, schema).flatMap(({ name }) =>
    foreignKeysOf(sql, name).filter(({ parent }) => parent === table),
  );
}

/**
 * The keys to these parents, without those of other tables that are empty. None if an index would convert the keys of a table that
 * changes.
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
