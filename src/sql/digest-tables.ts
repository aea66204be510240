/** Computes the digest of a state machine's tables, a part at a time. */

import type { DigestPart, Sql, SqlRow, SqlValue } from "../state-machine.ts";
import { joined } from "./exact.ts";
import { RowHash } from "./row-hash.ts";

/** Adds what else belongs to some rows of a table. */
export type AddRelated = (hash: RowHash, table: string, rows: readonly SqlRow[]) => void;

/**
 * Where a part begins. Without `skipped`, after the row with this key. Otherwise `key` is only the beginning of a long
 * key, and the part begins after so many rows from there.
 */
interface Position {
  readonly table: string;
  readonly key: readonly SqlValue[];
  readonly skipped: number;
}

export interface Shape {
  readonly table: string;
  readonly key: readonly string[];
  readonly columns: readonly string[];
  /** Computes a number from what else must be equal in a row. */
  readonly details?: string;
}

/** So many bytes take as long as a short row. */
const bytesPerRow = 512;
/** Of a table, and of the result of a statement (Durable Objects docs, "Limits"). */
const maxColumns = 100;
/** A position travels in a header, so it has only so many characters or bytes of a key. */
const maxKeyLength = 128;
const selectColumns = "SELECT name, pk FROM pragma_table_xinfo(?) WHERE hidden = 0 ORDER BY pk, name";

/**
 * Implements `StateMachine.digest` for tables whose rows are equal on all nodes. Its version follows from their columns, so
 * nodes are not compared while a deploy changes those.
 */
export function digestTables(sql: Sql, tables: readonly string[], from: string, work: number): DigestPart {
  return digestRows(sql, tables, from, work, () => {});
}

/** The same with further values for the rows. */
export function digestRows(
  sql: Sql,
  tables: readonly string[],
  from: string,
  maxWork: number,
  addRelated: AddRelated,
): DigestPart {
  return digestShapes(sql, readShapes(sql, tables), from, maxWork, addRelated);
}

/** The same for a caller that knows when its tables change. To read their columns takes longer than the rows of small ones. */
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
    const position = table === start.table ? start : { table, key: [], skipped: 0 };
    if (work >= maxWork) return end(encodePosition(position));
    const read = readRows(sql, shape, position, maxWork - work);
    hash.add(table);
    for (const row of read.rows) for (const column of shape.columns) hash.add(row[fieldOf(column)] ?? null);
    for (const detail of read.details) hash.add(detail);
    addRelated(hash, table, read.rows);
    work += read.work;
    const last = read.rows.at(-1);
    if (last === undefined || read.isLast) continue;
    const next = positionAfter(sql, shape, last);
    // Many integers above 2^53 are read as the same number, so the key alone would not advance.
    const isStuck =
      next.skipped === 0 && encodePosition({ ...next, skipped: position.skipped }) === encodePosition(position);
    return end(encodePosition(isStuck ? { ...next, skipped: position.skipped + read.rows.length } : next));
  }
  return end("");
}

export function versionOf(shapes: readonly Shape[]): string {
  const version = new RowHash();
  version.add(JSON.stringify(shapes));
  return version.value;
}

/** In the order of their names. A table without a primary key has no order that all nodes share, and is left out. */
export function readShapes(sql: Sql, tables: readonly string[]): readonly Shape[] {
  const shapes = tables.toSorted().map((table) => {
    const found = sql.exec<{ name: string; pk: number }>(selectColumns, table).toArray();
    const key = found.filter(({ pk }) => pk > 0).map(({ name }) => name);
    return { table, key, columns: found.map(({ name }) => name) };
  });
  return shapes.filter(({ key }) => key.length > 0);
}

/**
 * The same for a table whose nodes also agree on which numbers are integers, and on the rowids, which can then be its key.
 *
 * @param rowid its name, if it is not a column
 */
export function readExactShape(sql: Sql, table: string, rowid: string | undefined): Shape | undefined {
  const found = sql.exec<{ name: string; pk: number }>(selectColumns, table).toArray();
  const key = found.filter(({ pk }) => pk > 0).map(({ name }) => name);
  const columns = found.map(({ name }) => name);
  const types = columns.map((column, at) => `(typeof(${quoted(column)}) = 'integer') * ${(at + 1) ** 3}`);
  const details = joined(rowid === undefined ? types : [...types, `${quoted(rowid)} % 1000000007`], "+");
  if (key.length > 0) return { table, key, columns, details };
  if (rowid === undefined) return undefined;
  return { table, key: [rowid], columns: [rowid, ...columns].slice(0, maxColumns), details };
}

/** Reads at least one row. The sizes come first, because a cursor that is not read to its end keeps the table locked. */
function readRows(
  sql: Sql,
  { table, key, columns, details }: Shape,
  { key: values, skipped }: Position,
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
  const begins = values.length === 0 ? "1" : compared(key, skipped === 0 ? ">" : ">=", values);
  const source = `FROM ${quoted(table)} WHERE ${begins} ORDER BY ${listed(key)} LIMIT ? OFFSET ?`;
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
  return { rows, details: found.slice(0, count), work, isLast: count === sizes.length && count < limit };
}

/** The platform assigns the fields of a row, which drops `__proto__` (workerd, 2026-12). For SQLite both names are one column. */
function fieldOf(column: string): string {
  return column === "__proto__" ? "__PROTO__" : column;
}

/** A number has no size here: a snapshot may turn 1 into 1.0, and all nodes must end a part at the same row. */
function sizeOf(column: string): string {
  return `iif(typeof(${quoted(column)}) IN ('text', 'blob'), octet_length(${quoted(column)}), 0)`;
}

function positionAfter(sql: Sql, { table, key }: Shape, row: SqlRow): Position {
  const values = key.map((column) => row[fieldOf(column)] ?? null);
  const beginning = beginningOf(values);
  if (beginning === null) return { table, key: values, skipped: 0 };
  const between = `${compared(key, ">=", beginning)} AND ${compared(key, "<=", values)}`;
  const statement = `SELECT count(*) AS count FROM ${quoted(table)} WHERE ${between}`;
  const [counted] = sql.exec<{ count: number }>(statement, ...beginning, ...values).toArray();
  return { table, key: beginning, skipped: counted?.count ?? 0 };
}

/** The beginning of a long key. Null for a short one. */
function beginningOf(values: readonly SqlValue[]): readonly SqlValue[] | null {
  let left = maxKeyLength;
  for (const [at, value] of values.entries()) {
    if (value === null || typeof value === "number") continue;
    const length = typeof value === "string" ? value.length : value.byteLength;
    if (length > left) return [...values.slice(0, at), value.slice(0, left)];
    left -= length;
  }
  return null;
}

/** Compares the first columns of a key with as many parameters. */
function compared(key: readonly string[], operator: string, { length }: readonly SqlValue[]): string {
  return `(${listed(key.slice(0, length))}) ${operator} (${Array.from({ length }, () => "?").join(", ")})`;
}

function listed(columns: readonly string[]): string {
  return columns.map(quoted).join(", ");
}

function quoted(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

function encodePosition({ table, key, skipped }: Position): string {
  const values = key.map((value) => (value instanceof ArrayBuffer ? [...new Uint8Array(value)] : value));
  return JSON.stringify([table, values, skipped]);
}

function decodePosition(text: string): Position {
  if (text === "") return { table: "", key: [], skipped: 0 };
  const [table, values, skipped] = JSON.parse(text) as [string, (number[] | number | string | null)[], number];
  return { table, key: values.map((value) => (Array.isArray(value) ? new Uint8Array(value).buffer : value)), skipped };
}
