/**
 * Gives all nodes the same rowids in the tables that a constructor has created past the log, as it could in 0.2.0.
 *
 * The log finds a changed row by its rowid. But 0.2.0 did not keep rowids equal, so the same row can have another one
 * on each node, and a change would hit the wrong row. So the first migration of a later release calls `shareRowids` on
 * the leader. Its statements number the rows in the order of their primary key, which is the same everywhere, and then
 * map those numbers to the leader's rowids.
 */

import { listed, quoted } from "../../support/sql/table-shape.ts";
import type { Sql } from "../../support/sql/sql.ts";
import type { WatchedSchema } from "../tables/watched-schema.ts";

const rowidsPerStatement = 50_000;
/** The log can't take the rowids of more rows. A table beyond them is numbered in the order of its primary key. */
const maxRowids = 500_000;

interface KeyedTable {
  readonly name: string;
  readonly rowid: string;
  /** Its primary key, and then all columns, because a key can be null. */
  readonly order: readonly string[];
}

/**
 * Runs the statements that give each row, on every node, the rowid that it has on this one. The log finds changed rows
 * by their rowids, and snapshots of 0.2.0 did not carry those.
 *
 * @param sql is recorded
 */
export function shareRowids(sql: Sql, schema: WatchedSchema): void {
  // A table or view of the class can hide the function that takes the rowids.
  let left = schema.entries.some(({ name }) => /^json_each$/i.test(name)) ? 0 : maxRowids;
  for (const { name, rowid, order } of keyedTables(sql, schema)) {
    const [table, sorted] = [quoted(name), `ORDER BY ${listed(order)}`];
    const select = `SELECT ${rowid} AS id FROM ${table} ${sorted} LIMIT ?`;
    const rowids = Array.from(sql.exec<{ id: number }>(select, left + 1), ({ id }) => id);
    const positions = `SELECT ${rowid} AS id, row_number() OVER (${sorted}) AS position FROM ${table}`;
    sql.exec(`UPDATE ${table} AS t SET ${rowid} = -p.position FROM (${positions}) AS p WHERE t.${rowid} = p.id`);
    if (rowids.length > left) {
      sql.exec(`UPDATE ${table} SET ${rowid} = -${rowid}`);
      continue;
    }
    left -= rowids.length;
    for (let at = 0; at < rowids.length; at += rowidsPerStatement) {
      const update = `UPDATE ${table} AS t SET ${rowid} = j.value FROM json_each(?) AS j WHERE t.${rowid} = -j.key - ?`;
      sql.exec(update, JSON.stringify(rowids.slice(at, at + rowidsPerStatement)), at + 1);
    }
  }
}

/** The tables with a primary key beside their rowid. 0.2.0 sent no snapshot of a table without one. */
export function keyedTables(sql: Sql, { tables }: WatchedSchema): readonly KeyedTable[] {
  const select = "SELECT name, pk FROM pragma_table_info(?) ORDER BY pk = 0, pk, cid";
  return tables.flatMap(({ name, key: [rowid = ""], hasHiddenKey }) => {
    const columns = hasHiddenKey ? sql.exec<{ name: string; pk: number }>(select, name).toArray() : [];
    return columns.some(({ pk }) => pk > 0) ? { name, rowid, order: columns.map((column) => column.name) } : [];
  });
}
