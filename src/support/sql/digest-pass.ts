/**
 * Chooses where the next part of a digest begins, so that a pass ends although its tables grow faster than it reads.
 *
 * When the pass enters a table, it notes the last key, and leaves the table there. A table can also grow in its middle,
 * as with the keys `msg:1`, `msg:2` and `user:1`. So the pass does the same for ever smaller ranges of keys around its
 * position, such as all that begin with `m`. It thus skips only rows that are younger than itself.
 *
 * Random keys arrive everywhere, and nothing distinguishes them from old ones. So the pass also leaves a range when it has read
 * more rows there than the whole table could explain. It then has compared only the first rows of that range.
 */

import {
  beginningOf,
  compared,
  encodePosition,
  isKeyValue,
  type KeyRange,
  type KeyValue,
  type DigestPosition,
  positionAfter,
  positionBehind,
  readKey,
} from "./digest-position.ts";
import { type Exact, readExact } from "./exact.ts";
import type { Value } from "./insert-rows.ts";
import type { Sql } from "./sql.ts";
import { quoted } from "./table-shape.ts";

/** A position travels in a header. It gets no inner range beyond this many, or beyond this many characters. */
const maxRanges = 8;
const maxPositionLength = 600;
/** A range is left once the pass has read this many times the rows that the table had when the pass entered it. */
const allowedGrowth = 2;

/**
 * Returns the position after a part, or undefined if the pass has finished the table.
 *
 * @param count the number of rows from `start` to the one with `lastKey`
 */
export function continuing(
  sql: Sql,
  key: readonly string[],
  start: DigestPosition,
  count: number,
  lastKey: readonly Exact[],
): DigestPosition | undefined {
  const table = new KeyedTable(sql, start.table, key);
  const next = positionAfter(sql, key, start, count, lastKey);
  let { ranges = [], allowance } = start.limits ?? {};
  // Counting reads the whole table, and one that is ordered by a number rarely grows in its middle.
  const isNumbered = key.length === 1 && isNumber(lastKey[0]);
  if (allowance !== undefined) allowance = [allowance[0], allowance[1] + count];
  else if (!isNumbered) allowance = [allowedGrowth * table.count(), count];
  const isSpent = allowance !== undefined && allowance[1] > allowance[0];
  if (!lastKey.every(isKeyValue)) return isSpent ? undefined : { ...next, limits: { ranges, allowance } };

  const left = ranges.findIndex(({ bound }) => !table.isWithin(lastKey, bound));
  if (left >= 0) ranges = ranges.slice(0, left);
  const isLast = (range: KeyRange, level: number): boolean =>
    (isSpent && left !== 1 && level === Math.min(1, ranges.length - 1)) || table.hasReached(lastKey, range);
  const finished = ranges.findIndex(isLast);
  if (finished === 0 || (isSpent && ranges.length === 0)) return undefined;
  // Halving bounds the sum over all ranges.
  if (allowance !== undefined && (left === 1 || finished === 1)) allowance = [allowance[0] >>> Number(isSpent), 0];
  const bound = ranges[finished]?.bound;
  if (bound !== undefined) {
    return { table: start.table, key: bound, skipped: 0, limits: { ranges: ranges.slice(0, finished), allowance } };
  }
  const within = (all: readonly KeyRange[]): DigestPosition => ({ ...next, limits: { ranges: all, allowance } });
  while (ranges.length < maxRanges) {
    const inner = table.rangeAround(lastKey, ranges);
    if (inner === undefined) break;
    if (ranges.length > 0 && encodePosition(within([...ranges, inner])).length >= maxPositionLength) break;
    ranges = [...ranges, inner];
  }
  return within(ranges);
}

/** Leaves all comparisons of keys to SQLite, which knows their collations. */
class KeyedTable {
  private readonly sql: Sql;
  private readonly name: string;
  private readonly key: readonly string[];

  constructor(sql: Sql, name: string, key: readonly string[]) {
    this.sql = sql;
    this.name = name;
    this.key = key;
  }

  count(): number {
    return Number(this.sql.exec(`SELECT count(*) AS count FROM ${quoted(this.name)}`).toArray()[0]?.["count"]);
  }

  isWithin(row: readonly KeyValue[], bound: readonly KeyValue[]): boolean {
    return bound.length === 0 || this.compares(row, "<=", bound);
  }

  hasReached(row: readonly KeyValue[], { end }: KeyRange): boolean {
    const last = end.skipped === 0 ? end.key : readKey(this.sql, this.key, { table: this.name, ...end }, -1);
    return last.length > 0 && last.every(isKeyValue) && this.compares(row, ">=", last);
  }

  /** Returns a range that has this row, and ends before the outer ones. The first is the whole table. */
  rangeAround(row: readonly KeyValue[], outer: readonly KeyRange[]): KeyRange | undefined {
    const { sql, name, key } = this;
    const end = outer.at(-1)?.end.key;
    const bound = end === undefined ? [] : boundBetween(row, end, outer.length === 1);
    if (bound === undefined || beginningOf(bound) !== null || !this.isWithin(row, bound)) return undefined;
    const values: Value[] = [];
    const within = bound.length === 0 ? "1" : compared(key, "<=", bound, values);
    const order = key.map((column) => `${quoted(name)}.${quoted(column)} DESC`).join(", ");
    const columns = key.map((column) => ({ name: quoted(column), affinity: "numeric" as const }));
    const last = readExact(
      sql,
      columns,
      `FROM ${quoted(name)} WHERE ${within} ORDER BY ${order} LIMIT 1`,
      values,
    ).flat();
    return last.every(isKeyValue) ? { bound, end: positionBehind(sql, name, key, last) } : undefined;
  }

  private compares(row: readonly KeyValue[], operator: string, other: readonly KeyValue[]): boolean {
    const values: Value[] = [];
    // As a result, the comparison can't become the range that SQLite scans.
    const result = compared(this.key, operator, other, values);
    const select = `SELECT ${result} AS holds FROM ${quoted(this.name)} WHERE ${compared(this.key, "=", row, values)}`;
    return this.sql.exec(select, ...values).toArray()[0]?.["holds"] === 1;
  }
}

/**
 * Returns the beginning of a key that lies between these two, or undefined if they are too close.
 *
 * @param isWide whether the range should span several numbers of a column, even if further columns follow
 */
function boundBetween(
  low: readonly KeyValue[],
  high: readonly KeyValue[],
  isWide: boolean,
): readonly KeyValue[] | undefined {
  for (const [at, other] of high.entries()) {
    const value = low[at] ?? other;
    const [own, others] = [unitsOf(value), unitsOf(other)];
    const different = own.findIndex((unit, place) => unit !== others[place]);
    if (different < 0 && own.length === others.length) continue;
    const before = low.slice(0, at);
    if (isNumber(value)) {
      const middle = Math.floor((Number(value) + Number(other)) / 2);
      return [...before, (isWide || at === low.length - 1) && isNumber(other) && middle > value ? middle : value];
    }
    if (different < 0) return [...before, value];
    const shared = own.slice(0, different + 1);
    if (typeof value === "string") return [...before, `${shared.join("")}\u{10FFFF}`];
    return [...before, Uint8Array.from([...shared, 255, 255, 255, 255]).buffer];
  }
  return undefined;
}

/** Returns the characters of a text or the bytes of a blob. A number is one unit. */
function unitsOf(value: KeyValue): readonly (string | number)[] {
  if (isNumber(value)) return [String(value)];
  return typeof value === "string" ? Array.from(value) : [...new Uint8Array(value)];
}

function isNumber(value: unknown): value is number | bigint {
  return typeof value === "number" || typeof value === "bigint";
}
