/**
 * Lets the leader find out whether statements store the same rows when they are repeated.
 *
 * If a call changes too many rows for the log, the log gets its statements instead (`repeatable.ts`). Their text can't
 * prove that they give the same rows again. So the leader keeps a sample of the changed rows, undoes the call, runs the
 * statements as a follower will, and compares. A difference fails the call before it reaches the log. The sample is
 * chosen among the notes.
 */

import { notesTable } from "../../support/sql/reserved-names.ts";
import { compareKey, quoted, toRead } from "../../support/sql/table-shape.ts";
import { type Exact, joined, readExact } from "../../support/sql/exact.ts";
import type { Value } from "../../support/sql/insert-rows.ts";
import type { Sql } from "../../support/sql/sql.ts";
import type { Change } from "./write-set-recorder.ts";
import type { WatchedSchema, WatchedTable } from "./watched-schema.ts";

/**
 * At how many positions the notes are sampled. A few are enough, because another query plan or another input changes a
 * large share of the rows. To compare all would take longer than the call.
 */
const sampledNotes = 64;
/**
 * How many consecutive notes are taken at each position. A statement with triggers writes to several tables in a short
 * cycle, so single notes at equal distances could all be of the same table.
 */
const neighbours = 3;
const maxKeyBytes = 1000;
const comparedBytes = 32;

/**
 * Adds a check (`isSame`) to the last change, which compares a sample of the noted rows with their present values once
 * the changes have been repeated. Call it while the notes of these changes exist.
 */
export function withSamples(
  changes: readonly Change[],
  sql: Sql,
  { tables }: WatchedSchema,
  notes: number,
): readonly Change[] {
  const places = Array.from({ length: sampledNotes * neighbours }, (_, at) => {
    const step = Math.floor(at / neighbours) / (sampledNotes - 1);
    return Math.round(step * (notes - neighbours)) + 1 + (at % neighbours);
  });
  const samples = tables.flatMap((table) => keysAt(sql, table, places).map((key) => ({ table, key })));
  const read = (): string => samples.map(({ table, key }) => summaryOf(sql, table, key)).join();
  const seen = read();
  return changes.map((change, at) => (at < changes.length - 1 ? change : { ...change, isSame: () => read() === seen }));
}

function keysAt(sql: Sql, table: WatchedTable, places: readonly number[]): readonly Exact[][] {
  const keys = toRead(table, table.key).map(({ affinity }, at) => ({ name: `k${at}`, affinity }));
  const size = joined(
    keys.map(({ name }) => `octet_length(${name})`),
    "+",
  );
  const source = `FROM ${notesTable} WHERE rowid IN (${places.join()}) AND number = ? AND ${size} <= ${maxKeyBytes}`;
  return readExact(sql, keys, source, [table.number]);
}

/** The size and the start of each value. Empty for a missing row. */
function summaryOf(sql: Sql, table: WatchedTable, key: readonly Exact[]): string {
  const parts = table.columns
    .map(quoted)
    .map(
      (column) =>
        `printf('%s:%s ', octet_length(${column}), hex(substr(CAST(${column} AS BLOB), 1, ${comparedBytes})))`,
    );
  const values: Value[] = [];
  const select = `SELECT ${joined(parts, "||")} AS summary FROM ${quoted(table.name)} WHERE ${compareKey(table, "=", key, values)}`;
  return sql.exec<{ summary: string }>(select, ...values).toArray()[0]?.summary ?? "";
}
