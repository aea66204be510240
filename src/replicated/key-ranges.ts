/** Reads the rows of a table from one key to another, a few at a time. */

import { compareKey, quoted, type TableShape } from "../node/snapshot/table-shape.ts";
import { type Exact, joined, type ReadColumn, readExact } from "../sql/exact.ts";
import type { Value } from "../sql/insert-rows.ts";
import type { Sql } from "../state-machine.ts";

type Row = readonly Exact[];

/** The last row can exceed this, and a row has 2 MB at most. */
const sliceBytes = 200_000;
const sliceRows = 5000;

/** Returns the columns `wanted` of the first rows of a range, and the size of these rows with all their columns. */
export function readFirstRows(
  sql: Sql,
  table: TableShape,
  after: Row | null,
  upTo: Row | null,
  wanted: readonly ReadColumn[],
): { readonly rows: Exact[][]; readonly bytes: number; readonly hasMore: boolean } {
  const { name, key, collations, columns } = table;
  const { condition, values } = rangeOf(table, after, upTo);
  // Without its table, a name in `ORDER BY` first means a column of the result.
  const order = key.map((column, at) => `${quoted(name)}.${quoted(column)}${collations[at] ?? ""}`);
  const source = `FROM ${quoted(name)} ${condition} ORDER BY ${order.join(", ")} LIMIT ?`;
  const size = joined(
    columns.map((column) => `ifnull(octet_length(${quoted(column)}), 0)`),
    "+",
  );
  const sizes = sql.exec<{ size: number }>(`SELECT ${size} AS size ${source}`, ...values, sliceRows + 1).toArray();
  let [count, bytes] = [0, 0];
  for (; count < Math.min(sizes.length, sliceRows) && bytes < sliceBytes; count += 1) {
    bytes += (sizes[count]?.size ?? 0) + 5 * columns.length;
  }
  return { rows: readExact(sql, wanted, source, [...values, count]), bytes, hasMore: count < sizes.length };
}

/** The same table, ordered by these columns. */
export function orderedBy(shape: TableShape, key: readonly string[]): TableShape {
  return key.join() === shape.key.join() ? shape : { ...shape, key, collations: key.map(() => "") };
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
