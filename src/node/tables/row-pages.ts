/** Turns an operator's request for rows into a scan, and its result into a page with a cursor. */

import { decodeBase64Url, encodeBase64Url } from "../../support/bytes/base64.ts";
import { Checksum } from "../../support/bytes/checksum.ts";
import { encodeText, unlessMalformed } from "../../support/bytes/records.ts";
import type { Cell, RowFilter, RowsPage, RowsRequest } from "../protocol/tables.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { type Exact, joined, RawText, sizeOf as bytesOf } from "../../support/sql/exact.ts";
import { decodePage, encodePage, type RowBlock } from "../../support/sql/page-codec.ts";
import { compared, InvalidScan, maxExaminedRows, maxSkip, type Scan, type ScanPosition, scanRows } from "./row-scan.ts";
import { findColumn, type ShownColumn, type ShownTable, tableFinder } from "./shown-tables.ts";

type Plan = Pick<Scan, "source" | "order" | "within" | "filter">;

/** A single row can exceed these. */
const maxPageBytes = 256 * 1024;
const maxCopyBytes = 1_000_000;
const minGeneratedBytes = 65_536;
const maxCursorKeyBytes = 512;
const newDecoder = (): TextDecoder => new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const decoder = newDecoder();

export function readRowsPage(sql: Sql, request: RowsRequest): RowsPage {
  const { filter, after, limit, valueBytes } = request;
  const table = tableFinder(sql)(request.table);
  // Stored columns are bounded by the size of a row, but generated ones are not.
  const shareBytes = Math.max(minGeneratedBytes, Math.floor(valueBytes / table.columns.length));
  const cutOf = ({ isGenerated }: ShownColumn): number => Math.min(valueBytes, isGenerated ? shareBytes : Infinity);
  const plan = filter === undefined ? table.accesses[0] : planFor(table, filter);
  const { rows, examined, next } = scanRows(sql, {
    ...plan,
    wanted: table.columns.map((column) => ({ name: markedCell(column.name, cutOf(column)), affinity: "other" })),
    storedBytes: sizeOf(table.columns.filter(({ isGenerated }) => !isGenerated)),
    wantedBytes: sizeOf(table.columns, valueBytes),
    after: decodeCursor(plan, after),
    limit,
    maxBytes: limit > 1000 ? maxCopyBytes : maxPageBytes,
    maxKeyBytes: maxCursorKeyBytes,
  });
  const columns = table.columns.map(({ title }) => title);
  const cells = rows.map((row) => row.map(cellOf));
  return { table: table.name, columns, rows: cells, examined, next: encodeCursor(plan, next) };
}

/**
 * Returns the next rows with their whole values, and without generated columns. It goes on with the following tables
 * while the answer is short. `next` belongs to the last block.
 */
export function copyRows(
  sql: Sql,
  names: readonly string[],
  after?: string,
): { blocks: readonly RowBlock[]; next: string | null } {
  const [find, blocks] = [tableFinder(sql), [] as RowBlock[]];
  const left = { rows: maxExaminedRows, bytes: maxCopyBytes };
  for (const name of names) {
    const { block, next } = copyTable(sql, find(name), blocks.length === 0 ? after : undefined, left);
    blocks.push(block);
    left.rows -= Math.max(1, block.rows.length);
    for (const row of block.rows) for (const value of row) left.bytes -= bytesOf(value);
    if (next !== null || left.rows <= 0 || left.bytes <= 0) return { blocks, next };
  }
  return { blocks, next: null };
}

function copyTable(
  sql: Sql,
  table: ShownTable,
  after: string | undefined,
  left: { readonly rows: number; readonly bytes: number },
): { block: RowBlock; next: string | null } {
  const [plan] = table.accesses;
  const wanted = table.columns.filter(({ isGenerated }) => !isGenerated);
  const { rows, next } = scanRows(sql, {
    ...plan,
    wanted,
    storedBytes: sizeOf(wanted),
    wantedBytes: sizeOf(wanted),
    after: decodeCursor(plan, after),
    limit: left.rows,
    maxBytes: left.bytes,
    maxKeyBytes: Infinity,
  });
  return {
    block: { table: table.name, columns: wanted.map(({ title }) => title), rows },
    next: encodeCursor(plan, next),
  };
}

function sizeOf(columns: readonly ShownColumn[], maxBytes?: number): string {
  const lengths = columns.map(({ name }) => `ifnull(octet_length(${name}), 0)`);
  const counted = maxBytes === undefined ? lengths : lengths.map((length) => `min(${length}, ${maxBytes})`);
  return `${joined(counted, "+")} + ${5 * columns.length}`;
}

/** Texts compare by their bytes, so that the result does not depend on which index exists. */
function planFor(table: ShownTable, { column: title, operator, value: text }: RowFilter): Plan {
  const column = findColumn(table, title);
  const isText = /CHAR|CLOB|TEXT/i.test(column.type) && column.affinity === "other";
  // In SQL, `true` and `false` are 1 and 0. A search for a part takes them as words.
  const flag = operator === "~" ? -1 : ["false", "true"].indexOf(text.toLowerCase());
  const value = parseValue(flag < 0 ? text : String(flag), isText);
  const [byKey] = table.accesses;
  if (operator === "~") {
    const bytes = value instanceof Uint8Array ? value : encodeText(typeof value === "string" ? value : text);
    return { ...byKey, filter: { text: `instr(CAST(${column.name} AS BLOB), ?) > 0`, values: [bytes] } };
  }
  const sign = operator === "=" ? "IS" : operator === "!=" ? "IS NOT" : operator;
  const filter = compared({ name: column.name, collation: " COLLATE BINARY" }, sign, value);
  const access = table.accesses.find(({ order: [first] }) => {
    return first?.name === column.name && (operator === "=" || /^$|"BINARY"/i.test(first.collation));
  });
  const [first, ...rest] = access?.order ?? [];
  if (access === undefined || first === undefined || operator === "!=") return { ...byKey, filter };
  if (operator === "=") {
    return { ...access, order: rest, filter, within: { ...compared(first, sign, value), side: "fixed" } };
  }
  const side = operator.startsWith(">") === first.isDescending ? "end" : "start";
  return { ...access, filter, within: { ...compared(first, sign, value), side } };
}

/** @param isText whether the column has only texts, so that `007` is not a number */
function parseValue(text: string, isText: boolean): Exact {
  if (/^null$/i.test(text)) return null;
  if (/^'(?:[^']|'')*'$/.test(text)) return text.slice(1, -1).replaceAll("''", "'");
  if (/^x'(?:[\da-f]{2})*'$/i.test(text)) return Uint8Array.fromHex(text.slice(2, -1));
  if (isText || !/^-?\d+(?:\.\d+)?(?:e[-+]?\d+)?$/i.test(text)) return text;
  return /^-?\d+$/.test(text) && BigInt.asIntN(64, BigInt(text)) === BigInt(text) ? BigInt(text) : Number(text);
}

/**
 * SQL for a blob that has the first letter of a value's type, its size, a space, and its first bytes. A value that JSON
 * can hold stays as it is, because a blob takes several times as long to read.
 */
function markedCell(name: string, maxBytes: number): string {
  const start = `substr(CAST(${name} AS BLOB), 1, iif(typeof(${name}) = 'integer', 20, ${maxBytes}))`;
  const marked = `CAST(substr(typeof(${name}), 1, 1) || octet_length(${name}) || ' ' || ifnull(${start}, '') AS BLOB)`;
  const isPlain = `CASE typeof(${name}) WHEN 'text' THEN octet_length(${name}) <= ${maxBytes} WHEN 'blob' THEN 0
    WHEN 'integer' THEN ${name} BETWEEN ${Number.MIN_SAFE_INTEGER} AND ${Number.MAX_SAFE_INTEGER} ELSE 1 END`;
  return `iif(${isPlain}, ${name}, ${marked})`;
}

function cellOf(marked: Exact): Cell {
  // JSON has no infinity, and would make a large real look like an exact integer.
  if (typeof marked === "number" && Math.abs(marked) > Number.MAX_SAFE_INTEGER) {
    return { type: "real", text: marked.toExponential().replace("Infinity", "9e999") };
  }
  if (typeof marked === "bigint") return Number(marked);
  if (marked === null || typeof marked !== "object") return marked;
  if (marked instanceof RawText) return { type: "raw_text", text: marked.bytes.toHex() };
  const all = new Uint8Array(marked);
  const space = all.indexOf(" ".charCodeAt(0));
  const [head, bytes] = [String.fromCharCode(...all.subarray(0, space)), all.subarray(space + 1)];
  const size = Number(head.slice(1));
  const cut = size > bytes.length && { size_bytes: size };
  if (head.startsWith("b")) return { type: "blob", text: bytes.toHex(), ...cut };
  const text = textOf(bytes, cut !== false);
  if (text === undefined) return { type: "raw_text", text: bytes.toHex(), ...cut };
  return { type: head.startsWith("i") ? "integer" : "text", text, ...cut };
}

/** @param isCut whether the last character may be incomplete */
function textOf(bytes: Uint8Array, isCut: boolean): string | undefined {
  try {
    // A decoder keeps the incomplete character for its next call.
    return isCut ? newDecoder().decode(bytes, { stream: true }) : decoder.decode(bytes);
  } catch {
    return undefined;
  }
}

/** A position means nothing in another order, so a cursor has the checksum of its plan. */
function checksumOf({ source, order, filter }: Plan): number {
  const checksum = new Checksum();
  checksum.add(encodeText(JSON.stringify([source, order, filter])));
  return checksum.value;
}

function encodeCursor(plan: Plan, position: ScanPosition | null): string | null {
  if (position === null) return null;
  const row = [checksumOf(plan), position.isCut ? -position.skip : position.skip, ...position.key];
  return encodeBase64Url(encodePage([{ table: "", columns: row.map(() => ""), rows: [row] }], 0));
}

function decodeCursor(plan: Plan, cursor: string | undefined): ScanPosition | null {
  if (cursor === undefined) return null;
  const bytes = decodeBase64Url(cursor) ?? new Uint8Array();
  const [checksum, signed, ...key] = unlessMalformed(() => decodePage(bytes))?.[0]?.rows[0] ?? [];
  const [skip, isCut] = [Math.abs(Number(signed)), Number(signed) < 0];
  const fits = skip === 0 ? key.length === plan.order.length : key.length <= plan.order.length;
  if (checksum === checksumOf(plan) && Number.isInteger(skip) && skip <= maxSkip && fits) return { key, skip, isCut };
  throw new InvalidScan("after must come from an earlier page with the same table, filter and indexes.");
}
