/**
 * Reads and writes SQLite's values without the losses of JavaScript's numbers and strings.
 *
 * Snapshots and copies must reproduce each row exactly, but the platform's SQL API does not. It rounds integers beyond
 * 2^53, stores every number as a real unless the column converts it, and replaces invalid UTF-8. So `readExact` first
 * reads rows in the plain way, and looks for signs of such a loss. Only then does it read them again, with each value
 * cast to a lossless form. `insertExact` casts them back.
 */

import type { Sql } from "./sql.ts";
import { insertRows, type RowTarget, type Value } from "./insert-rows.ts";

/** A text that is not valid UTF-8, such as one that was cut inside an emoji. */
export class RawText {
  readonly bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }
}

/**
 * A value of a column. The platform binds each JavaScript number as a real. So an integer is a number only if that is
 * exact and its column converts whole reals back to integers. Any other integer is a `bigint`.
 */
export type Exact = Value | bigint | RawText;

/**
 * What a column does with integers. `numeric` converts whole reals to them, `other` (text or real) never stores any,
 * and `none` stores whatever it gets.
 */
export type Affinity = "numeric" | "other" | "none";

export interface ReadColumn {
  /** As SQL names it. */
  readonly name: string;
  readonly affinity: Affinity;
}

/** The most columns of a result, and the most parameters of a statement (Durable Objects docs, "Limits"). */
export const maxValues = 100;
/**
 * A row of this size is inserted by a statement of its own. If a table has triggers, SQLite passes the rows of one
 * statement through a temporary table, where they are larger and can exceed 2 MB. It does not do that for a single row.
 * The size counts characters, each of which can have three bytes.
 */
const largeRowSize = 600_000;
/** JavaScript decodes invalid UTF-8 as this character. */
const replacement = "\uFFFD";
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const textMarker = "t".charCodeAt(0);

/** SQLite's documentation of datatypes, section 3.1. `ANY` converts nothing in a strict table. */
export function affinityOf(type: string): Affinity {
  if (/INT/i.test(type)) return "numeric";
  if (/CHAR|CLOB|TEXT/i.test(type)) return "other";
  if (/BLOB|^ANY$|^$/i.test(type)) return "none";
  return /REAL|FLOA|DOUB/i.test(type) ? "other" : "numeric";
}

/**
 * Returns the rows of `SELECT columns source`. The statement can run several times, so its order must be certain.
 *
 * @param source the statement from its `FROM` on
 */
export function readExact(
  sql: Sql,
  columns: readonly ReadColumn[],
  source: string,
  values: readonly Value[] = [],
): Exact[][] {
  if (columns.length > maxValues) {
    const rest = readExact(sql, columns.slice(maxValues), source, values);
    return readExact(sql, columns.slice(0, maxValues), source, values).map((row, at) => row.concat(rest[at] ?? []));
  }
  // Nearly all values are exact when they are read in the plain way, and the lossless form (`markedForm`) takes twice
  // as long.
  const plain = [...select(sql, columns.map(plainForm), source, values)];
  if (!plain.some((row) => row.some((value) => typeof value === "string" && value.includes(replacement)))) return plain;
  plain.length = 0;
  return [...streamExact(sql, columns, source, values)];
}

/** Like `readExact`, but yields one row at a time. Read all rows, because only that ends the statement. */
export function* streamExact(
  sql: Sql,
  columns: readonly ReadColumn[],
  source: string,
  values: readonly Value[] = [],
): Generator<Exact[], undefined> {
  const rest = columns.length > maxValues ? readExact(sql, columns.slice(maxValues), source, values).values() : null;
  for (const row of select(sql, columns.slice(0, maxValues).map(markedForm), source, values)) {
    yield row.map((value, at) => unmarked(value, columns[at]?.affinity)).concat(rest?.next().value ?? []);
  }
}

function* select(sql: Sql, forms: readonly string[], source: string, values: readonly Value[]): Generator<Value[]> {
  // A name in `ORDER BY` or `GROUP BY` could mean a column of the result in place of the table's.
  let prefix = "c";
  while (new RegExp(`${prefix}\\d`, "i").test(source)) prefix += "c";
  const names = forms.map((_, at) => `${prefix}${at}`);
  const list = forms.map((form, at) => `${form} AS ${names[at]}`).join(", ");
  for (const row of sql.exec(`SELECT ${list} ${source}`, ...values)) yield names.map((name) => row[name] ?? null);
}

/** Returns the SQL for a value, and adds its parameter to `values`. */
export function placeholderOf(value: Exact, values: Value[]): string {
  // The plus removes the affinity of the cast, with which a comparison would convert the other side.
  if (typeof value === "bigint") {
    values.push(String(value));
    return "+CAST(? AS INTEGER)";
  }
  values.push(value instanceof RawText ? value.bytes : value);
  return value instanceof RawText ? "+CAST(? AS TEXT)" : "?";
}

/** Like `insertRows`. A row can have one more value than a table has columns, if its first one is the rowid. */
export function insertExact(sql: Sql, target: RowTarget, rows: readonly (readonly Exact[])[]): void {
  let from = 0;
  for (const [at, row] of rows.entries()) {
    if (row.reduce<number>((size, value) => size + sizeOf(value), 0) < largeRowSize) continue;
    insertTogether(sql, target, rows.slice(from, at));
    insertTogether(sql, target, [row]);
    from = at + 1;
  }
  insertTogether(sql, target, rows.slice(from));
}

function insertTogether(sql: Sql, target: RowTarget, rows: readonly (readonly Exact[])[]): void {
  const { insertion, table, columns } = target;
  const isPlain = (row: readonly Exact[]): row is readonly Value[] =>
    row.length < maxValues && row.every((value) => typeof value !== "bigint" && !(value instanceof RawText));
  if (rows.every(isPlain)) return insertRows(sql, target, rows);
  const most = Math.max(1, Math.floor(maxValues / columns.length));
  for (let at = 0; at < rows.length; at += most) {
    const values: Value[] = [];
    const lists = rows.slice(at, at + most).map((row) => {
      const isRowid = (column: number): boolean => column === 0 && row.length > maxValues;
      return `(${row.map((value, column) => (isRowid(column) ? String(value as bigint | number) : placeholderOf(value, values))).join(", ")})`;
    });
    sql.exec(`${insertion} INTO ${table} (${columns.join(", ")}) VALUES ${lists.join(", ")}`, ...values);
  }
}

/** About how many bytes a value takes. */
export function sizeOf(value: Exact): number {
  if (typeof value === "string") return value.length;
  if (value === null || typeof value !== "object") return 8;
  return value instanceof RawText ? value.bytes.length : value.byteLength;
}

/** Joins terms with an operator. A plain chain of 100 would exceed the platform's depth of expressions. */
export function joined(terms: readonly string[], operator: string): string {
  const most = 12;
  if (terms.length <= most) return terms.join(` ${operator} `);
  const groups = Array.from({ length: Math.ceil(terms.length / most) }, (_, at) =>
    terms.slice(at * most, (at + 1) * most),
  );
  return joined(
    groups.map((group) => `(${joined(group, operator)})`),
    operator,
  );
}

/** Has the replacement character in place of an integer that would be inexact. */
function plainForm({ name, affinity }: ReadColumn): string {
  if (affinity === "other") return name;
  const isLarge =
    affinity === "none" ? "" : ` AND ${name} NOT BETWEEN ${Number.MIN_SAFE_INTEGER} AND ${Number.MAX_SAFE_INTEGER}`;
  return `CASE WHEN typeof(${name}) = 'integer'${isLarge} THEN '${replacement}' ELSE ${name} END`;
}

/** Integers as texts, and texts and blobs as bytes after a letter that tells them apart. */
function markedForm({ name }: ReadColumn): string {
  return `CASE typeof(${name}) WHEN 'integer' THEN CAST(${name} AS TEXT) WHEN 'text' THEN CAST('t' || ${name} AS BLOB)
    WHEN 'blob' THEN CAST('b' || ${name} AS BLOB) ELSE ${name} END`;
}

function unmarked(value: Value, affinity: Affinity | undefined): Exact {
  if (value === null || typeof value === "number") return value;
  if (typeof value === "string") {
    return affinity === "numeric" && Number.isSafeInteger(Number(value)) ? Number(value) : BigInt(value);
  }
  const marked = new Uint8Array(value);
  const bytes = marked.slice(1);
  if (marked[0] !== textMarker) return bytes;
  try {
    return decoder.decode(bytes);
  } catch {
    return new RawText(bytes);
  }
}
