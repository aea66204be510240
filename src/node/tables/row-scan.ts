/**
 * Reads the next rows of a table in the order of an index, and stops at a bound, whether or not they pass a filter.
 *
 * SQLite can't limit the rows that a statement examines. So each statement here reads one range of an index, and its
 * filter is opaque to the planner. The rows are measured first, and no later statement reads beyond those that fit.
 *
 * A comparison of row values would not follow an index with descending columns or nulls. So the rows after a key
 * `(a, b)` are several ranges: first the same `a` with a later `b`, then a later `a`.
 */

import type { Sql } from "../../support/sql/sql.ts";
import { encodeText } from "../../support/bytes/records.ts";
import { type Exact, joined, placeholderOf, RawText, type ReadColumn, readExact } from "../../support/sql/exact.ts";
import type { Value } from "../../support/sql/insert-rows.ts";
import { fittingRows, readSizes } from "../../support/sql/key-ranges.ts";

/** The request can't be served as it is. The message is meant for the operator. */
export class InvalidScan extends Error {}

/** A piece of SQL with its parameters. */
export interface Condition {
  readonly text: string;
  readonly values: readonly Value[];
}

/** A column of an index. */
export interface OrderPart extends ReadColumn {
  /** The `COLLATE` clause. */
  readonly collation: string;
  readonly isDescending: boolean;
  readonly mayBeNull: boolean;
}

/** Where a scan continues. */
export interface ScanPosition {
  /** The key of the last row that was examined, or only its beginning. */
  readonly key: readonly Exact[];
  /** 0 for a whole key. Otherwise how many rows from that beginning on were examined. */
  readonly skip: number;
  /** Whether the last value of `key` is cut. */
  readonly isCut: boolean;
}

export interface Scan {
  /** The tables after `FROM`, with the index to use. */
  readonly source: string;
  /** The columns of the index, without one that `within` fixes. */
  readonly order: readonly OrderPart[];
  /** Narrows the index: it either fixes the column before `order`, or bounds the first one at the scan's start or end. */
  readonly within?: (Condition & { readonly side: "fixed" | "start" | "end" }) | undefined;
  readonly filter?: Condition | undefined;
  readonly wanted: readonly ReadColumn[];
  /** SQL for the bytes that a row stores, and for those of `wanted`. */
  readonly storedBytes: string;
  readonly wantedBytes: string;
  readonly after: ScanPosition | null;
  readonly limit: number;
  readonly maxBytes: number;
  /** A position has only the beginning of a longer key. */
  readonly maxKeyBytes: number;
}

export interface Scanned {
  readonly rows: readonly (readonly Exact[])[];
  readonly examined: number;
  /** Null after the last row. */
  readonly next: ScanPosition | null;
}

/** What one scan examines at most. */
export const maxExaminedRows = 5000;
const maxExaminedBytes = 8_000_000;
/** How many rows may share the beginning of a long key. */
export const maxSkip = 1000;

interface Range {
  readonly conditions: readonly Condition[];
  /** The columns that the conditions leave open. */
  readonly order: readonly OrderPart[];
  readonly skip: number;
}

export function scanRows(sql: Sql, scan: Scan): Scanned {
  const { filter = { text: "1", values: [] } } = scan;
  const rows: Exact[][] = [];
  let [examined, storedBytes, wantedBytes] = [0, 0, 0];
  let last: Range | undefined;
  for (const range of rangesOf(scan)) {
    const most = scan.filter === undefined ? scan.limit - examined : maxExaminedRows - examined;
    const stored = numbersOf(sql, scan, range, { text: scan.storedBytes, values: [] }, most + 1);
    const { count } = fittingRows(stored.slice(0, most), maxExaminedBytes - storedBytes);
    const size = { text: `CASE WHEN ${filter.text} THEN ${scan.wantedBytes} ELSE -1 END`, values: filter.values };
    const sizes = numbersOf(sql, scan, range, size, count);
    let [taken, found] = [0, 0];
    for (const bytes of sizes) {
      const present = rows.length + found;
      if (present === scan.limit || storedBytes > maxExaminedBytes) break;
      if (present > 0 && bytes > 0 && wantedBytes + bytes > scan.maxBytes) break;
      storedBytes += stored[taken] ?? 0;
      taken += 1;
      if (bytes >= 0) [found, wantedBytes] = [found + 1, wantedBytes + bytes];
    }
    if (found > 0) rows.push(...readMatches(sql, scan, range, filter, found));
    examined += taken;
    if (taken > 0) last = { ...range, skip: range.skip + taken - 1 };
    if (taken < stored.length && last !== undefined) return { rows, examined, next: positionAt(sql, scan, last) };
  }
  return { rows, examined, next: null };
}

/** Returns the statement for the first rows of a range, from its `FROM` on. */
function sourceOf({ source }: Scan, { conditions, order, skip }: Range, limit: number): Condition {
  const where = joined(["1", ...conditions.map(({ text }) => text)], "AND");
  const terms = order.map(({ name, collation, isDescending }) => name + collation + (isDescending ? " DESC" : ""));
  const sorting = terms.length === 0 ? "" : ` ORDER BY ${terms.join(", ")}`;
  const values = [...conditions.flatMap((one) => one.values), limit, skip];
  return { text: `FROM ${source} WHERE ${where}${sorting} LIMIT ? OFFSET ?`, values };
}

/** Computes a number for each of the first rows. */
function numbersOf(sql: Sql, scan: Scan, range: Range, number: Condition, limit: number): readonly number[] {
  if (limit === 0) return [];
  const { text, values } = sourceOf(scan, range, limit);
  return readSizes(sql, `SELECT ${number.text} AS raft_bytes ${text}`, [...number.values, ...values]);
}

/** The range has at least `count` such rows within the bound, so the statement ends there. */
function readMatches(sql: Sql, scan: Scan, range: Range, filter: Condition, count: number): Exact[][] {
  const skipped = numbersOf(sql, scan, { ...range, skip: 0 }, opaque(filter), range.skip);
  const skip = skipped.filter((passes) => passes === 1).length;
  const { text, values } = sourceOf(scan, { ...range, conditions: [...range.conditions, opaque(filter)], skip }, count);
  return readExact(sql, scan.wanted, text, values);
}

function opaque({ text, values }: Condition): Condition {
  return { text: `CASE WHEN ${text} THEN 1 ELSE 0 END`, values };
}

function rangesOf({ order, within, after }: Scan): readonly Range[] {
  if (after === null) return [{ conditions: within === undefined ? [] : [within], order, skip: 0 }];
  const { key, skip, isCut } = after;
  const rangeAt = (at: number, further: readonly Condition[], skipped = 0): Range => {
    const same = order.slice(0, at).map((part, position) => compared(part, "IS", key[position] ?? null));
    // With two bounds on one side of a column, SQLite could seek by the wider one.
    const isNarrowed = within?.side === "fixed" || (at === 0 && (within?.side === "end" || further.length === 0));
    const conditions = [...(within && isNarrowed ? [within] : []), ...same, ...further];
    return { conditions, order: order.slice(at), skip: skipped };
  };
  const ranges = order.slice(0, key.length).map((part, at) => {
    const value = key[at] ?? null;
    if (isCut && at === key.length - 1) return [rangeAt(at, [compared(part, ">=", value)], skip)];
    if (value === null) return part.isDescending ? [] : [rangeAt(at, [{ text: `${part.name} NOT NULL`, values: [] }])];
    const later = rangeAt(at, [compared(part, part.isDescending ? "<" : ">", value)]);
    const isBounded = at === 0 && within !== undefined && within.side !== "fixed";
    const endsWithNulls = part.isDescending && part.mayBeNull && !isBounded;
    return endsWithNulls ? [later, rangeAt(at, [compared(part, "IS", null)])] : [later];
  });
  return [...(skip > 0 && !isCut ? [rangeAt(key.length, [], skip)] : []), ...ranges.toReversed().flat()];
}

export function compared(
  { name, collation }: Pick<OrderPart, "name" | "collation">,
  operator: string,
  value: Exact,
): Condition {
  const values: Value[] = [];
  return { text: `${name} ${operator} ${placeholderOf(value, values)}${collation}`, values };
}

/** Returns the position after the first row of this range. A position must fit into a URL, and a key can have 2 MB. */
function positionAt(sql: Sql, scan: Scan, range: Range): ScanPosition {
  const { text, values } = sourceOf(scan, range, 1);
  const [key = []] = readExact(sql, scan.order, text, values);
  const parts = key.map(bytesOf);
  let left = scan.maxKeyBytes;
  const at = parts.findIndex((bytes) => (left -= bytes.length) < 0);
  if (at < 0) return { key, skip: 0, isCut: false };
  const start = (parts[at] ?? new Uint8Array()).slice(0, left);
  const isText = typeof key[at] === "string" || key[at] instanceof RawText;
  // In a descending column, the beginning of a value comes after that value.
  const isCut = scan.order[at]?.isDescending === false;
  const shared = { key: [...key.slice(0, at), ...(isCut ? [isText ? new RawText(start) : start] : [])], isCut };
  const [sharing = range] = rangesOf({ ...scan, after: { ...shared, skip: 1 } });
  const same = scan.order.map((part, position) => compared(part, "IS", key[position] ?? null));
  const isLast = {
    text: joined(
      same.map((one) => one.text),
      "AND",
    ),
    values: same.flatMap((one) => one.values),
  };
  const skip = numbersOf(sql, scan, { ...sharing, skip: 0 }, opaque(isLast), maxSkip).indexOf(1) + 1;
  if (skip > 0) return { ...shared, skip };
  throw new InvalidScan(
    `More than ${maxSkip} rows have keys that differ only after ${scan.maxKeyBytes} bytes, so no cursor can name them. Make a dump instead.`,
  );
}

function bytesOf(value: Exact): Uint8Array {
  if (typeof value === "string") return encodeText(value);
  if (value instanceof RawText) return value.bytes;
  return typeof value === "object" && value !== null ? new Uint8Array(value) : new Uint8Array();
}
