/**
 * Describes the tables of a class by the statements that create and fill them.
 *
 * A new object runs every migration that its class has ever had, and SQLite reads the whole schema again for each
 * `ALTER TABLE`. The leader would repeat that history in its dry run, and each node when it applies the entry. So
 * after a long history, the log gets only its outcome.
 */

import { isVirtual, settingSequences } from "../../support/sql/definitions.ts";
import { joined, readExact } from "../../support/sql/exact.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { hasRows, listed, quoted, type SchemaEntry, toRead } from "../../support/sql/table-shape.ts";
import { type Change, changeOf } from "./change.ts";
import { statementsOf, type TableEdits } from "./row-edits.ts";
import type { WatchedSchema, WatchedTable } from "./watched-schema.ts";

/** Less than a row may have, because no trigger has checked the size of these rows (`asLargeAsSnapshotRow`). */
const maxStateBytes = 1_500_000;
/** What a value counts beside its length. */
const bytesPerValue = 8;

/** Throws an error if the rows are too large. The statements need a database without definitions of the class. */
export function finalState(sql: Sql, schema: WatchedSchema): readonly Change[] {
  const filled = schema.tables.filter(({ name }) => hasRows(sql, name));
  if (filled.reduce((sum, table) => sum + bytesOf(sql, table), 0) > maxStateBytes) {
    throw new RangeError("The rows are too large to take the place of their history.");
  }
  const edits = filled.map((table): TableEdits => {
    const source = `FROM ${quoted(table.name)} ORDER BY ${listed(table.key)}`;
    const inserted = readExact(sql, toRead(table, table.columns), source);
    return { table, columns: table.columns, inserted, deleted: [], updated: [] };
  });
  // A virtual table creates its hidden tables itself.
  const isDefined = (entry: SchemaEntry): boolean =>
    entry.type !== "table" || isVirtual(entry) || schema.tables.some(({ name }) => name === entry.name);
  return [
    // SQLite runs triggers and the actions of foreign keys in the order of their creation, which this keeps.
    ...schema.entries.filter(isDefined).map((entry) => changeOf(entry.sql)),
    ...statementsOf(edits, schema, false),
    ...settingSequences(sql, schema.entries).map((statement) => changeOf(statement)),
  ];
}

function bytesOf(sql: Sql, { name, columns }: WatchedTable): number {
  const sizes = columns.map((column) => `ifnull(octet_length(${quoted(column)}), 0)`);
  const select = `SELECT total(${joined(sizes, "+")} + ${bytesPerValue * columns.length}) AS bytes FROM ${quoted(name)}`;
  return sql.exec<{ bytes: number }>(select).toArray()[0]?.bytes ?? 0;
}
