/**
 * Refuses the rows of a move or a restore that a table would not store as they are, on every node.
 *
 * The rows come from another object, whose table can differ from that of the replicated class. If a column is `TEXT`
 * there and `INTEGER` here, the key `'007'` would silently become 7. If the source lacks a column whose default is
 * `random()`, each node would store another value. So `importPages` calls these checks for each page of rows, on the
 * leader, and the copy fails with an error that says what to change.
 */

import { equalBytes } from "../../support/bytes/compare.ts";
import { listed, quoted, toRead } from "../../support/sql/table-shape.ts";
import { type Exact, RawText, readExact } from "../../support/sql/exact.ts";
import { folded, tokensOf } from "../../support/sql/tokens.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { failureOf } from "../base/replicated-class.ts";
import { makesJson } from "../../support/sql/statement.ts";
import { asLargeAsSnapshotRow, type WatchedTable } from "../tables/watched-schema.ts";
import { nullKey, orderedBy, orderOf, rangeOf, refuseNullKeys, typesOf } from "../../support/sql/key-ranges.ts";

type Row = readonly Exact[];

export interface SourceColumns {
  /** The columns by which the rows are ordered. */
  readonly key: readonly string[];
  readonly columns: readonly string[];
  /** The types of the columns, as `typesOf` returns them. A page that only empties its table has none. */
  readonly types?: readonly string[];
  /** The columns that the source computes. The rows have no values for them. */
  readonly generated?: readonly string[];
}

export interface Range {
  readonly key: readonly string[];
  readonly after: Row | null;
  readonly upTo: Row | null;
}

/**
 * Throws an error unless the table has the source's column types, and the defaults of its other columns are the same on
 * every node. The log has the rows as they were sent, so every node must store just those values, and find them in the
 * same order.
 */
export function requireSameValues(
  sql: Sql,
  page: SourceColumns,
  table: WatchedTable,
  columns: readonly string[],
): void {
  const missing = table.columns.slice(table.hasHiddenKey ? 1 : 0).filter((column) => !columns.includes(column));
  const generated = missing.find((column) => page.generated?.map(folded).includes(folded(column)) === true);
  if (generated !== undefined) {
    throw new Error(
      `The column ${generated} of ${table.name} is generated in the source, and not in the replicated class. Declare it the same way.`,
    );
  }
  const varying = missing.find((column) => table.varyingDefaults.includes(column) || passesJson(sql, table, column));
  if (varying !== undefined) {
    throw new Error(
      `The rows for ${table.name} lack the column ${varying}, whose default could differ from node to node. Add it to the source first.`,
    );
  }
  const own = typesOf(sql, orderedBy(sql, table, page.key), page.columns);
  const at = page.types?.findIndex((type, position) => type !== own[position]) ?? -1;
  if (at < 0) return;
  throw new Error(
    `The column ${page.columns[at]} of ${table.name} is ${own[at]} in the replicated class, and ${page.types?.[at]} in the source. ` +
      "Declare it the same way, and change it later in onMigrate().",
  );
}

/** Whether the table could treat the default of a column differently from the stored text, which a snapshot has. */
function passesJson(sql: Sql, { name, tellsJson }: WatchedTable, column: string): boolean {
  if (!tellsJson) return false;
  const select = "SELECT dflt_value AS text FROM pragma_table_xinfo(?) WHERE name = ?";
  return makesJson(tokensOf(sql.exec<{ text: string | null }>(select, name, column).toArray()[0]?.text ?? ""));
}

/** Reads a range back, and throws an error unless it has just the rows that were sent. */
export function requireStored(
  sql: Sql,
  table: WatchedTable,
  { key, after, upTo }: Range,
  columns: readonly string[],
  rows: readonly Row[],
): void {
  const ordered = orderedBy(sql, table, key);
  if (after === null) refuseNullKeys(sql, ordered);
  if (!table.key.every((column) => columns.includes(column))) refuseDrawnRowids(sql, table);
  const { condition, values } = rangeOf(ordered, after, upTo);
  const source = `FROM ${quoted(table.name)} ${condition} ORDER BY ${orderOf(ordered)}`;
  const stored = readExact(sql, toRead(table, columns), source, values);
  const changed = columns.find(
    (_, at) => stored.length !== rows.length || rows.some((row, position) => !isSame(row[at], stored[position]?.[at])),
  );
  if (changed === undefined) return;
  throw new Error(
    `The table ${table.name} of the replicated class would store other values in ${changed} than the source has. Declare it the same way.`,
  );
}

function isSame(sent: Exact = null, stored: Exact = null): boolean {
  const [one, other] = [comparable(sent), comparable(stored)];
  return one instanceof Uint8Array && other instanceof Uint8Array ? equalBytes(one, other) : one === other;
}

/**
 * Normalizes a value for comparison. `readExact` can return the same small integer as a `bigint` from one column, and
 * as a number from another.
 */
function comparable(value: Exact): Exact {
  if (typeof value === "bigint") return Number.isSafeInteger(Number(value)) ? Number(value) : value;
  if (value === null || typeof value !== "object") return value;
  return value instanceof RawText ? value.bytes : new Uint8Array(value);
}

function refuseDrawnRowids(sql: Sql, { name, key }: WatchedTable): void {
  const select = `SELECT 1 FROM ${quoted(name)} WHERE ${listed(key.slice(0, 1))} = ${2n ** 63n - 1n} LIMIT 1`;
  if (sql.exec(select).toArray().length === 0) return;
  throw new Error(
    `The table ${name} of the replicated class has the highest rowid, so each node would draw other ones.`,
  );
}

/** An `INTEGER PRIMARY KEY` would replace a null with a number. */
export function requireKeys({ name, key }: WatchedTable, columns: readonly string[], rows: readonly Row[]): void {
  const found = columns.find((column, at) => key.includes(column) && rows.some((row) => row[at] === null));
  if (found !== undefined) throw nullKey(name, found);
}

/** A plain object can store slightly larger rows than a snapshot can copy. */
export function refuseLargeRows(sql: Sql, table: WatchedTable, { key, after, upTo }: Range): void {
  const { condition, values } = rangeOf(orderedBy(sql, table, key), after, upTo);
  const select = `SELECT max(length(${asLargeAsSnapshotRow(table)})) FROM ${quoted(table.name)} ${condition}`;
  try {
    sql.exec(select, ...values).toArray();
  } catch (error) {
    throw failureOf(error) === "SQLITE_TOOBIG" ? tooLarge(table, error) : error;
  }
}

/** Returns the end of an `INSERT` that skips each row with a conflict. It fails for any row that is too large, skipped or not. */
export function tryingRows(table: WatchedTable): string {
  const column = listed(table.columns.slice(-1));
  return ` ON CONFLICT DO UPDATE SET ${column} = ${column} WHERE length(${asLargeAsSnapshotRow(table, "excluded.")}) < 0
    RETURNING length(${asLargeAsSnapshotRow(table)}) AS bytes`;
}

export function tooLarge({ name }: WatchedTable, cause: unknown): Error {
  return new Error(`A row of ${name} is too large to be copied to other nodes. Shorten it in the source.`, { cause });
}

/**
 * Throws an error if a table that the export lacks has rows. A restore does not empty such a table, because the class
 * can depend on rows that its own setup has inserted there.
 */
export function refuseRemainingRows(sql: Sql, tables: readonly WatchedTable[], exported: readonly string[]): void {
  const hasRows = (name: string): boolean => sql.exec(`SELECT 1 FROM ${quoted(name)} LIMIT 1`).toArray().length > 0;
  const found = tables.find(({ name }) => !exported.includes(name) && hasRows(name));
  if (found === undefined) return;
  throw new Error(`The export has no table ${found.name}, so its present rows would remain. Delete them first.`);
}
