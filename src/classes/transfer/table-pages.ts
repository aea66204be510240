/**
 * Reads a table as pages, each with the rows from one key to another.
 *
 * Moves and exports send tables in this form. A page covers the keys after `after`, up to and including `upTo`, and
 * null stands for an end of the table. Its receiver replaces all rows of that range, so a page also shows which rows
 * are gone.
 */

import { countingTables, readSequences } from "../../support/sql/definitions.ts";
import { encodePage } from "../../support/sql/page-codec.ts";
import { readSchema, type TableShape, toRead } from "../../support/sql/table-shape.ts";
import type { Exact } from "../../support/sql/exact.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { readFirstRows, refuseNullKeys, typesOf } from "../../support/sql/key-ranges.ts";
import type { TablePage } from "./table-import.ts";

export type Row = readonly Exact[];
export type TransferPage = Omit<TablePage, "copy">;

/** Returns the first page of a range. `last` is the key of its last row if the range has more. */
export function readPage(
  sql: Sql,
  table: TableShape,
  after: Row | null,
  upTo: Row | null,
): { readonly page: TransferPage; readonly last: Row | null } {
  const { name, key, columns } = table;
  if (after === null) refuseNullKeys(sql, table);
  const { rows, hasMore } = readFirstRows(sql, table, after, upTo, toRead(table, columns));
  const last = hasMore ? (rows.at(-1)?.slice(0, key.length) ?? null) : null;
  const page = { ...pageOf(table, after, last ?? upTo, rows), ...columnsOf(sql, table) };
  if ((last ?? upTo) !== null || countingTables(readSchema(sql, name)).length === 0) return { page, last };
  return { page: { ...page, sequence: readSequences(sql, [name]).get(name) ?? null }, last };
}

/** What the receiver of a page compares with its own table. */
export function columnsOf(sql: Sql, table: TableShape): Pick<TransferPage, "types" | "generated"> {
  const generated = [...table.affinities.keys()].filter((column) => !table.columns.includes(column));
  return { types: typesOf(sql, table, table.columns), generated };
}

export function pageOf(
  { name, key, columns }: Pick<TableShape, "name" | "key" | "columns">,
  after: Row | null,
  upTo: Row | null,
  rows: readonly Row[],
): TransferPage {
  const bounds = [after, upTo].map((bound) => ({ table: "", columns: key, rows: bound === null ? [] : [bound] }));
  return { table: name, key, columns, exact: encodePage([...bounds, { table: "", columns, rows }], 0) };
}

/** Two hashes of 32 bits (FNV-1a), which begin with different numbers. */
export function digestOf({ exact: bytes, sequence, schema }: TransferPage): string {
  let [one, other] = [0x811c_9dc5, 0x0f1e_2d3c];
  for (const byte of bytes) {
    one = Math.imul(one ^ byte, 0x0100_0193);
    other = Math.imul(other ^ byte, 0x85eb_ca6b) ^ (other >>> 15);
  }
  return `${bytes.length} ${one >>> 0} ${other >>> 0} ${sequence}${schema === undefined ? "" : JSON.stringify(schema)}`;
}
