/** Determines how SQLite searches the children of a parent row, and refuses the searches that no index could shorten. */

import { type ForeignKey, foreignKeysOf, withKeyIndexes } from "./definitions.ts";
import { childrenOf, type KeyedSchema } from "./key-actions.ts";
import type { Sql } from "./sql.ts";
import { quoted } from "./table-shape.ts";
import { folded } from "./tokens.ts";

/**
 * The most pairs of parent and child that may be compared without an index. A leader compares each pair several times,
 * and the platform ends it after 30 seconds.
 */
const maxPairs = 25_000_000;
/** Makes each `EXPLAIN` a new text, because the platform could reuse what it has compiled for earlier tables. */
let plans = 0;

/** @param table the case-folded name of the parent table */
export function keysTo(sql: Sql, table: string, schema: KeyedSchema): readonly ForeignKey[] {
  return childrenOf(table, schema).flatMap(({ name }) =>
    foreignKeysOf(sql, name).filter(({ parent }) => parent === table),
  );
}

/** Throws an error if dropping the parent table of these keys would take too long. No cursor may be open. */
export function refuseLongSearches(sql: Sql, keys: readonly ForeignKey[]): void {
  const count = (table: string): number =>
    Number(sql.exec(`SELECT count(*) AS n FROM ${quoted(table)}`).toArray()[0]?.["n"]);
  const slow = keys.find((key) => count(key.parent) * count(key.child) > maxPairs && !canUseIndex(sql, key));
  if (slow === undefined) return;
  throw new RangeError(
    `To drop ${slow.parent} would read all of ${slow.child} for each of its rows, because ${slow.from.join(", ")} has another type or ` +
      `collation than the key that it refers to. Correct that column first. The limit is ${maxPairs} pairs of rows.`,
  );
}

/** Returns the case-folded names of the parent's columns to which a foreign key refers. */
export function parentColumns(sql: Sql, { parent, to }: ForeignKey): readonly string[] {
  const select = "SELECT name FROM pragma_table_xinfo(?) WHERE pk > 0 ORDER BY pk";
  return to.length > 0 ? to : Array.from(sql.exec<{ name: string }>(select, parent), ({ name }) => folded(name));
}

function canUseIndex(sql: Sql, key: ForeignKey): boolean {
  const columns = sql.exec<{ name: string }>("SELECT name FROM pragma_table_xinfo(?)", key.parent).toArray();
  const to = parentColumns(sql, key);
  // SQLite searches nothing for a key that does not fit its parent.
  if (to.length !== key.from.length || to.some((one) => columns.every(({ name }) => folded(name) !== one))) return true;
  const isChild = key.from.map((column, at) => `p.${quoted(to[at] ?? "")} = c.${quoted(column)}`).join(" AND ");
  plans += 1;
  const explain = `EXPLAIN QUERY PLAN SELECT ${plans} FROM ${quoted(key.parent)} AS p CROSS JOIN ${quoted(key.child)} AS c ON ${isChild}`;
  const plan = withKeyIndexes(sql, [key], () => sql.exec<{ detail: string }>(explain).toArray());
  return plan.some(({ detail }) => /^SEARCH c USING (?!AUTOMATIC)/.test(detail));
}
