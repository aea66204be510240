/**
 * Reads the rows of a table from one key to another, a few at a time.
 *
 * When an object is exported, or moves between a plain and a replicated class, its tables are copied in pages, each
 * with the rows of one range of keys. Rows can be huge, so their sizes are measured in SQL before any is read. A range
 * excludes its first key (`after`) and includes its last (`upTo`), and null leaves that end open.
 */

import { compareKey, quoted, type TableShape } from "./table-shape.ts";
import { affinityOf, type Exact, joined, type ReadColumn, readExact } from "./exact.ts";
import type { Value } from "./insert-rows.ts";
import { tokensOf } from "./tokens.ts";
import type { Sql } from "./sql.ts";

type Row = readonly Exact[];

/** The most bytes that are read at a time. A single row can exceed this, and a row has 2 MB at most. */
export const sliceBytes = 200_000;
export const sliceRows = 5000;

/** Returns the columns `wanted` of the first rows of a range, and the size of these rows with all their columns. */
export function readFirstRows(
  sql: Sql,
  table: TableShape,
  after: Row | null,
  upTo: Row | null,
  wanted: readonly ReadColumn[],
): { readonly rows: Exact[][]; readonly bytes: number; readonly hasMore: boolean } {
  const { name, columns } = table;
  const { condition, values } = rangeOf(table, after, upTo);
  const source = `FROM ${quoted(name)} ${condition} ORDER BY ${orderOf(table)} LIMIT ?`;
  // Few large rows fill a slice, so the measured range grows in steps.
  for (let most = 20; ; most = Math.min(16 * most, sliceRows)) {
    const sizes = readSizes(sql, `SELECT ${sizeOfRow(columns)} ${source}`, [...values, most + 1]);
    const { count, bytes } = fittingRows(sizes.slice(0, sliceRows), sliceBytes);
    if (count > most) continue;
    return { rows: readExact(sql, wanted, source, [...values, count]), bytes, hasMore: count < sizes.length };
  }
}

/** The result column for `readSizes`: about how many bytes these columns take on a page. */
export function sizeOfRow(columns: readonly string[], prefix = ""): string {
  const lengths = columns.map((column) => `ifnull(octet_length(${prefix}${quoted(column)}), 0)`);
  return `${joined(lengths, "+")} + ${5 * columns.length} AS raft_bytes`;
}

/** Measures rows before they are read. SQLite returns the sizes as one text, because many rows would take longer. */
export function readSizes(sql: Sql, select: string, values: readonly Value[]): readonly number[] {
  const list = `SELECT json_group_array(raft_bytes) AS sizes FROM (${select})`;
  return JSON.parse(sql.exec<{ sizes: string }>(list, ...values).toArray()[0]?.sizes ?? "[]") as readonly number[];
}

/** Returns how many of the first rows fit into `maxBytes`, and their size. The first one always counts. */
export function fittingRows(
  sizes: readonly number[],
  maxBytes: number,
): { readonly count: number; readonly bytes: number } {
  let [count, bytes] = [0, 0];
  for (const size of sizes) {
    if (count > 0 && bytes + size > maxBytes) break;
    count += 1;
    bytes += size;
  }
  return { count, bytes };
}

/**
 * Returns the key for `ORDER BY`. Each column is named with its table, because a bare name there first means a column
 * of the result.
 */
export function orderOf({ name, key, collations }: TableShape): string {
  return key.map((column, at) => `${quoted(name)}.${quoted(column)}${collations[at] ?? ""}`).join(", ");
}

/**
 * Throws an error if a row has a null in its key, because such a row would be in no range. Only a key from `orderedBy`
 * can have one, and for other keys SQLite reads no rows here.
 */
export function refuseNullKeys(sql: Sql, { name, key }: TableShape): void {
  for (const column of key) {
    const select = `SELECT 1 FROM ${quoted(name)} WHERE ${quoted(column)} IS NULL LIMIT 1`;
    if (sql.exec(select).toArray().length > 0) throw nullKey(name, column);
  }
}

export function nullKey(table: string, column: string): Error {
  return new Error(`A row of ${table} has NULL in ${column}, which the other object uses as a key. Give it a value.`);
}

/** The same table, ordered by these columns. They compare as in its primary key, or else by their bytes. */
export function orderedBy(sql: Sql, shape: TableShape, key: readonly string[]): TableShape {
  if (key.join() === shape.key.join()) return shape;
  const select = `SELECT c.name, c.coll FROM pragma_index_list(?) AS i, pragma_index_xinfo(i.name) AS c
    WHERE i.origin = 'pk' AND c.key = 1`;
  const parts = sql.exec<{ name: string; coll: string }>(select, shape.name).toArray();
  const collationOf = (column: string): string => parts.find(({ name }) => name === column)?.coll ?? "BINARY";
  return { ...shape, key, collations: key.map((column) => ` COLLATE ${quoted(collationOf(column))}`) };
}

/** Describes how each of these columns converts values, and how it orders them if it belongs to the key. */
export function typesOf(
  sql: Sql,
  { name, key, collations, definition }: TableShape,
  columns: readonly string[],
): readonly string[] {
  const select = "SELECT name, type FROM pragma_table_xinfo(?)";
  const isStrict = tokensOf(definition).some((token) => token.key === "strict" && token.depth === 0);
  const declared = sql.exec<{ name: string; type: string }>(select, name).toArray();
  return columns.map((column) => {
    const { type = "INTEGER" } = declared.find((one) => one.name === column) ?? {};
    const collation = (collations[key.indexOf(column)] ?? "").replaceAll('"', "").toUpperCase();
    return affinityName(type, isStrict) + collation.replace(" COLLATE BINARY", "");
  });
}

/** SQLite's documentation of datatypes, section 3.1. `INTEGER` and `NUMERIC` store the same. */
function affinityName(type: string, isStrict: boolean): string {
  const affinity = /^ANY$/i.test(type) && !isStrict ? "numeric" : affinityOf(type);
  if (affinity === "other") return /CHAR|CLOB|TEXT/i.test(type) ? "TEXT" : "REAL";
  return affinity === "numeric" ? "INTEGER or NUMERIC" : "untyped or BLOB";
}

/** The condition for the keys behind `after`, up to `upTo`. */
export function rangeOf(
  shape: TableShape,
  after: Row | null,
  upTo: Row | null,
): { readonly condition: string; readonly values: readonly Value[] } {
  const values: Value[] = [];
  const conditions = [
    ...(after === null ? [] : [compareKey(shape, ">", after, values)]),
    ...(upTo === null ? [] : [compareKey(shape, "<=", upTo, values)]),
  ];
  return { condition: conditions.length === 0 ? "" : `WHERE ${conditions.join(" AND ")}`, values };
}
