/** Names the row at which a part of a digest begins, in a text that is short enough for a header. */

import { type Exact, placeholderOf, RawText, readExact } from "./exact.ts";
import type { Value } from "./insert-rows.ts";
import type { Sql, SqlRow } from "./sql.ts";
import { listed, quoted } from "./table-shape.ts";

export type KeyValue = Exclude<Exact, RawText | null>;

/**
 * Where a part begins. Usually `skipped` is 0, and the part begins after the row with this key. But a key can be too
 * long for a header, or have a value that JSON can't express. Then `key` is the beginning of that key or an earlier
 * key, and the part begins `skipped` rows from there.
 */
export interface DigestPosition {
  readonly table: string;
  readonly key: readonly KeyValue[];
  readonly skipped: number;
  /** Decides where later parts begin, but never what this one covers. 0.10.0 ignores it, and gets the same digest. */
  readonly limits?: Limits;
}

/** Ends the pass over a table that grows (`digest-pass.ts`). */
export interface Limits {
  /** The whole table, and then ever smaller ranges around the position. */
  readonly ranges: readonly KeyRange[];
  /** How many rows the pass may read in each range of the second level, and how many it has read in the present one. */
  readonly allowance?: readonly [allowed: number, used: number] | undefined;
}

export interface KeyRange {
  /** The range has the keys whose first columns are at most these values. Empty for the whole table. */
  readonly bound: readonly KeyValue[];
  /** The position after the row that was its last when the pass entered it. */
  readonly end: Pick<DigestPosition, "key" | "skipped">;
}

/** The most characters or bytes of a key that a position may have, because it travels in a header. */
const maxKeyLength = 128;

/** A statement from its `FROM` on. The limit and the offset follow its values. */
export function rowsFrom(
  key: readonly string[],
  position: DigestPosition,
): { source: string; values: readonly Value[] } {
  const values: Value[] = [];
  const operator = position.skipped === 0 ? ">" : ">=";
  const begins = position.key.length === 0 ? "1" : compared(key, operator, position.key, values);
  const table = quoted(position.table);
  // Without its table, a name in `ORDER BY` first means a column of the result.
  const order = key.map((column) => `${table}.${quoted(column)}`).join(", ");
  return { source: `FROM ${table} WHERE ${begins} ORDER BY ${order} LIMIT ? OFFSET ?`, values };
}

export function startOf(table: string): DigestPosition {
  return { table, key: [], skipped: 0 };
}

/** @param count the number of rows from `start` to the one with `lastKey` */
export function positionAfter(
  sql: Sql,
  key: readonly string[],
  start: DigestPosition,
  count: number,
  lastKey: readonly Exact[],
): DigestPosition {
  const { table } = start;
  const skippedBefore = start.skipped === 0 && start.key.length > 0 ? 1 : start.skipped;
  const byOffset = { table, key: start.key, skipped: skippedBefore + count };
  if (!lastKey.every(isKeyValue)) return byOffset;
  const beginning = beginningOf(lastKey);
  // The count of `positionBehind` can miss rows with null in their keys, so it might not advance.
  const isSame = beginning !== null && JSON.stringify(encodeKey(beginning)) === JSON.stringify(encodeKey(start.key));
  return isSame ? byOffset : positionBehind(sql, table, key, lastKey);
}

/** Returns the position after the row with this key. */
export function positionBehind(
  sql: Sql,
  table: string,
  key: readonly string[],
  row: readonly KeyValue[],
): DigestPosition {
  const beginning = beginningOf(row);
  if (beginning === null) return { table, key: row, skipped: 0 };
  const values: Value[] = [];
  const between = `${compared(key, ">=", beginning, values)} AND ${compared(key, "<=", row, values)}`;
  const statement = `SELECT count(*) AS count FROM ${quoted(table)} WHERE ${between}`;
  const [counted] = sql.exec<{ count: number }>(statement, ...values).toArray();
  return { table, key: beginning, skipped: counted?.count ?? 0 };
}

/** JavaScript rounds large integers, and replaces invalid UTF-8. */
export function isExact(value: SqlRow[string] | undefined): value is SqlRow[string] {
  if (typeof value === "number") return Math.abs(value) <= Number.MAX_SAFE_INTEGER;
  return typeof value === "string" ? !value.includes("\uFFFD") : value !== undefined;
}

export function readKey(sql: Sql, key: readonly string[], start: DigestPosition, offset: number): readonly Exact[] {
  const { source, values } = rowsFrom(key, start);
  const columns = key.map((column) => ({ name: quoted(column), affinity: "numeric" as const }));
  return readExact(sql, columns, source, [...values, 1, start.skipped + offset]).flat();
}

/** No comparison with null is true, and JSON has neither infinity nor invalid texts. */
export function isKeyValue(value: Exact): value is KeyValue {
  return typeof value === "number" ? Number.isFinite(value) : value !== null && !(value instanceof RawText);
}

/** The beginning of a long key. Null for a short one. */
export function beginningOf(values: readonly KeyValue[]): readonly KeyValue[] | null {
  let left = maxKeyLength;
  for (const [at, value] of values.entries()) {
    if (typeof value === "number" || typeof value === "bigint") continue;
    const length = typeof value === "string" ? value.length : value.byteLength;
    if (length > left) return [...values.slice(0, at), value.slice(0, left)];
    left -= length;
  }
  return null;
}

/** Compares the first columns of a key with `other`, and adds the parameters to `values`. */
export function compared(
  key: readonly string[],
  operator: string,
  other: readonly KeyValue[],
  values: Value[],
): string {
  const placeholders = other.map((value) => placeholderOf(value, values));
  return `(${listed(key.slice(0, other.length))}) ${operator} (${placeholders.join(", ")})`;
}

type EncodedKey = readonly (number[] | number | string | { integer: string })[];
/** The JSON of a key, as the length of the beginning that it shares with that of the position's key, and the rest. */
type NearKey = [shared: number, rest: string];
type EncodedLimits = [ranges: [NearKey, NearKey, number][], allowance?: Limits["allowance"]];

export function encodePosition({ table, key, skipped, limits }: DigestPosition): string {
  const start = [table, encodeKey(key), skipped];
  if (limits === undefined) return JSON.stringify(start);
  const own = JSON.stringify(start[1]);
  const near = (other: readonly KeyValue[]): NearKey => {
    const text = JSON.stringify(encodeKey(other));
    let shared = 0;
    while (shared < text.length && text[shared] === own[shared]) shared += 1;
    return [shared, text.slice(shared)];
  };
  const ranges = limits.ranges.map(({ bound, end }) => [near(bound), near(end.key), end.skipped]);
  return JSON.stringify([...start, ranges, ...(limits.allowance === undefined ? [] : [limits.allowance])]);
}

export function decodePosition(text: string): DigestPosition {
  if (text === "") return startOf("");
  const [table, key, skipped, ...limits] = JSON.parse(text) as [string, EncodedKey, number, ...Partial<EncodedLimits>];
  const [encoded = [], allowance] = limits;
  const near = ([shared, rest]: NearKey): readonly KeyValue[] =>
    decodeKey(JSON.parse(JSON.stringify(key).slice(0, shared) + rest) as EncodedKey);
  const ranges = encoded.map(([bound, end, count]) => ({
    bound: near(bound),
    end: { key: near(end), skipped: count },
  }));
  return { table, key: decodeKey(key), skipped, limits: { ranges, allowance } };
}

function encodeKey(key: readonly KeyValue[]): EncodedKey {
  return key.map((value) => {
    if (typeof value === "bigint") return { integer: String(value) };
    return typeof value === "object" ? [...new Uint8Array(value)] : value;
  });
}

function decodeKey(values: EncodedKey): readonly KeyValue[] {
  return values.map((value) => {
    if (Array.isArray(value)) return new Uint8Array(value).buffer;
    return typeof value === "object" ? BigInt(value.integer) : value;
  });
}
