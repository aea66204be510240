/**
 * Computes the digest of a state machine's tables, a part at a time.
 *
 * Nodes detect a wrong replica by comparing hashes of their tables (`StateMachine.digest`). To hash everything at once
 * would block a large node. So each call reads only about `work` rows, in the order of the tables' names and keys, and
 * returns the position at which the next part begins. Nodes with equal rows must end the part at the same row. A shape
 * lists the key and the columns of one table that go into the hash.
 */

import type { Sql, SqlRow } from "./sql.ts";
import { machineTables } from "./definitions.ts";
import { continuing } from "./digest-pass.ts";
import {
  decodePosition,
  encodePosition,
  isExact,
  type DigestPosition,
  readKey,
  rowsFrom,
  startOf,
} from "./digest-position.ts";
import { joined } from "./exact.ts";
import { keptResultsTable } from "./reserved-names.ts";
import { RowHash } from "./row-hash.ts";
import { quoted, readSchema, readShape } from "./table-shape.ts";

/** The digest of one part of a state (`StateMachine.digest`). The texts travel in a header, so keep them short. */
export interface DigestPart {
  /** Only digests of the same version are compared. Change it when equal states get other digests. */
  readonly version: string;
  readonly value: string;
  /** Where the next part begins. Empty after the last one. */
  readonly next: string;
  /** About how many short rows could have been read in the same time. */
  readonly work: number;
}

/**
 * Lets a state machine add further values to the hash that belong to these rows, such as their entries in its own
 * index.
 */
export type AddRelated = (hash: RowHash, table: string, rows: readonly SqlRow[]) => void;

export interface Shape {
  readonly table: string;
  readonly key: readonly string[];
  readonly columns: readonly string[];
  /**
   * An SQL expression whose number is hashed with each row. It covers what JavaScript can't see, such as whether a
   * value is an integer.
   */
  readonly details?: string;
  /**
   * Whether the sizes of texts are hashed too. JavaScript reads invalid UTF-8 as replacement characters, so only the
   * size distinguishes it from a longer text that really has those characters.
   */
  readonly hasSizes?: true;
}

/** Hashing this many bytes counts as the work of one short row. */
const bytesPerRow = 512;
/** The most columns of a table, and of the result of a statement (Durable Objects docs, "Limits"). */
const maxColumns = 100;
const selectColumns = "SELECT name, pk FROM pragma_table_xinfo(?) WHERE hidden = 0 ORDER BY pk, name";

/**
 * Returns the digest of a part of these tables, for a `StateMachine.digest` that adds something to it. Its version follows from
 * their columns, so nodes are not compared while a deploy changes those.
 *
 * @param tables undefined for all ordinary tables, as in `StateMachine.tables`
 */
export function digestTables(sql: Sql, tables: readonly string[] | undefined, from: string, work: number): DigestPart {
  const names = tables ?? machineTables(sql).filter((name) => name !== keptResultsTable);
  return digestShapes(sql, readAllShapes(sql, names), from, work);
}

/** Like `digestTables` for tables with primary keys, but `addRelated` can add further values to the hash. */
export function digestRows(
  sql: Sql,
  tables: readonly string[],
  from: string,
  maxWork: number,
  addRelated: AddRelated,
): DigestPart {
  return digestShapes(sql, readShapes(sql, tables), from, maxWork, addRelated);
}

/**
 * Like `digestRows`, for a caller that caches the shapes, because it knows when its tables change. For small tables,
 * reading the columns takes longer than reading the rows.
 */
export function digestShapes(
  sql: Sql,
  shapes: readonly Shape[],
  from: string,
  maxWork: number,
  addRelated: AddRelated = () => {},
): DigestPart {
  const hash = new RowHash();
  const start = decodePosition(from);
  const end = (next: string): DigestPart => ({ version: versionOf(shapes), value: hash.value, next, work });
  let work = 0;
  for (const shape of shapes.filter(({ table }) => table >= start.table)) {
    const { table } = shape;
    const position = table === start.table ? start : startOf(table);
    if (work >= maxWork) return end(encodePosition(position));
    const read = readRows(sql, shape, position, maxWork - work);
    hash.add(table);
    for (const row of read.rows) for (const column of shape.columns) hash.add(row[fieldOf(column)] ?? null);
    for (const detail of read.details) hash.add(detail);
    addRelated(hash, table, read.rows);
    work += read.work;
    const last = read.rows.at(-1);
    if (last === undefined || read.isLast) continue;
    const [count, key] = [read.rows.length, shape.key.map((column) => last[fieldOf(column)])];
    const lastKey = key.every(isExact) ? key : readKey(sql, shape.key, position, count - 1);
    const following = shapes[shapes.indexOf(shape) + 1];
    const next = continuing(sql, shape.key, position, count, lastKey) ?? (following && startOf(following.table));
    return end(next === undefined ? "" : encodePosition(next));
  }
  return end("");
}

export function versionOf(shapes: readonly Shape[]): string {
  const version = new RowHash();
  version.add(JSON.stringify(shapes));
  return version.value;
}

/** Returns the shapes of these tables, sorted by name. A table without a primary key is ordered by its rowid. */
export function readAllShapes(sql: Sql, tables: readonly string[]): readonly Shape[] {
  return tables.toSorted().flatMap((table) => {
    const [keyed] = readShapes(sql, [table]);
    if (keyed !== undefined) return keyed;
    if (!readSchema(sql, table).some(({ type }) => type === "table")) return [];
    const { key, columns } = readShape(sql, table);
    return { table, key, columns: [...key, ...columns.slice(1).toSorted()].slice(0, maxColumns) };
  });
}

/** Like `readAllShapes`, but leaves out the tables without a primary key. */
export function readShapes(sql: Sql, tables: readonly string[]): readonly Shape[] {
  const shapes = tables.toSorted().map((table) => {
    const found = sql.exec<{ name: string; pk: number }>(selectColumns, table).toArray();
    const key = found.filter(({ pk }) => pk > 0).map(({ name }) => name);
    return { table, key, columns: found.map(({ name }) => name) };
  });
  return shapes.filter(({ key }) => key.length > 0);
}

/**
 * Like `readShapes`, for one table on which the nodes also agree about the rowids, and about which numbers are
 * integers. The rowid is then the key.
 *
 * @param rowid the name of the rowid, if it is not a column
 */
export function readExactShape(sql: Sql, table: string, rowid: string | undefined): Shape | undefined {
  const found = sql.exec<{ name: string; pk: number }>(selectColumns, table).toArray();
  const key = found.filter(({ pk }) => pk > 0).map(({ name }) => name);
  const columns = found.map(({ name }) => name);
  // The remainder covers the bits of a large integer that JavaScript rounds away.
  const integers = columns
    .map(quoted)
    .map((column, at) => `iif(typeof(${column}) = 'integer', ${column} % 4093 + 4093, 0) * ${(at + 1) ** 3}`);
  const details = joined(rowid === undefined ? integers : [...integers, `${quoted(rowid)} % 1000000007`], "+");
  if (rowid === undefined) return key.length > 0 ? { table, key, columns, details, hasSizes: true } : undefined;
  return { table, key: [rowid], columns: [rowid, ...columns].slice(-maxColumns), details, hasSizes: true };
}

/** Reads at least one row. The sizes come first, because a cursor that is not read to its end keeps the table locked. */
function readRows(
  sql: Sql,
  { table, key, columns, details, hasSizes }: Shape,
  position: DigestPosition,
  maxWork: number,
): {
  readonly rows: readonly SqlRow[];
  readonly details: readonly number[];
  readonly work: number;
  readonly isLast: boolean;
} {
  // Most tables of a small state are empty, and the statement that measures takes long to compile.
  if (sql.exec(`SELECT 1 FROM ${quoted(table)} LIMIT 1`).toArray().length === 0) {
    return { rows: [], details: [], work: 0, isLast: true };
  }
  const { skipped } = position;
  const { source, values } = rowsFrom(key, position);
  const limit = Math.ceil(maxWork);
  const measure = `SELECT json_group_array(size) AS sizes, json_group_array(detail) AS details
    FROM (SELECT ${joined(columns.map(sizeOf), "+")} AS size, ${details ?? 0} AS detail ${source})`;
  const [measured] = sql.exec<{ sizes: string; details: string }>(measure, ...values, limit, skipped).toArray();
  const sizes = JSON.parse(measured?.sizes ?? "[]") as readonly number[];
  let [count, work] = [0, 0];
  for (; count < sizes.length && work < maxWork; count += 1) work += 1 + (sizes[count] ?? 0) / bytesPerRow;
  const fields = columns.map((column) => `${quoted(column)} AS ${quoted(fieldOf(column))}`).join(", ");
  const rows = count === 0 ? [] : sql.exec(`SELECT ${fields} ${source}`, ...values, count, skipped).toArray();
  const found = details === undefined ? [] : (JSON.parse(measured?.details ?? "[]") as readonly number[]);
  const numbers = [...found.slice(0, count), ...(hasSizes === true ? sizes.slice(0, count) : [])];
  return { rows, details: numbers, work, isLast: count === sizes.length && count < limit };
}

/** The platform assigns the fields of a row, which drops `__proto__` (workerd, 2026-12). For SQLite both names are one column. */
function fieldOf(column: string): string {
  return column === "__proto__" ? "__PROTO__" : column;
}

/** A number has no size here: a snapshot may turn 1 into 1.0, and all nodes must end a part at the same row. */
function sizeOf(column: string): string {
  return `iif(typeof(${quoted(column)}) IN ('text', 'blob'), octet_length(${quoted(column)}), 0)`;
}
