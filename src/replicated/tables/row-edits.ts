/** Turns changed rows into statements that store exactly these rows on every node, and nothing else. */

import { parentsFirst } from "../../node/snapshot/definitions.ts";
import { compareKey, listed, quoted } from "../../node/snapshot/table-shape.ts";
import { type Exact, insertExact, maxValues, placeholderOf } from "../../sql/exact.ts";
import type { Value } from "../../sql/insert-rows.ts";
import type { Sql } from "../../state-machine.ts";
import { modeTable } from "./fence.ts";
import { type Change, changeOf } from "./recorder.ts";
import { refersToItself, type WatchedSchema, type WatchedTable } from "./watched-schema.ts";

type Row = readonly Exact[];

export interface TableEdits {
  readonly table: WatchedTable;
  /** The keys of the rows to delete. A row whose unique values change is deleted and inserted, so that rows can swap them. */
  readonly deleted: Row[];
  /** The columns of `inserted`. */
  readonly columns: readonly string[];
  readonly inserted: Row[];
  readonly updated: { readonly key: Row; readonly columns: readonly string[]; readonly values: Row }[];
}

/** @param indexes whether full-text indexes follow the rows */
export function statementsOf(edits: readonly TableEdits[], schema: WatchedSchema, indexes: boolean): readonly Change[] {
  const changes: Change[] = [];
  const sql: Sql = {
    exec: (statement, ...values) => {
      changes.push(changeOf(statement, values));
      return Object.assign([], { toArray: () => [], rowsWritten: 0 });
    },
  };
  const allowDeletions = (number: number | null): void => {
    if (schema.hasForeignKeys) sql.exec(`UPDATE ${modeTable} SET deleting = ?`, number);
  };
  for (const { table, deleted } of edits) {
    const isSimple = table.key.length === 1 && table.collations[0] === "" && !refersToItself(table);
    const most = isSimple ? maxValues : 1;
    for (let at = 0; at < deleted.length; at += most) {
      if (at === 0 || refersToItself(table)) allowDeletions(table.number);
      deleteRows(sql, table, deleted.slice(at, at + most));
    }
  }
  const adding = edits
    .filter(({ inserted }) => inserted.length > 0)
    .map(({ table, columns, inserted }) => ({ table: table.name, definition: table.definition, columns, inserted }));
  for (const { table, columns, inserted } of schema.hasForeignKeys && adding.length > 1
    ? parentsFirst(adding)
    : adding) {
    insertExact(sql, { table: quoted(table), columns: columns.map(quoted), insertion: "INSERT" }, inserted);
  }
  if (edits.some(({ updated }) => updated.length > 0)) allowDeletions(null);
  for (const { table, updated } of edits) {
    for (const { key, columns, values: row } of updated) {
      const values: Value[] = [];
      const list = columns
        .map((column, at) => `${quoted(column)} = ${placeholderOf(row[at] ?? null, values)}`)
        .join(", ");
      const isRow = compareKey(table, "=", key, values);
      sql.exec(`UPDATE ${quoted(table.name)} SET ${list} WHERE ${isRow}`, ...values);
    }
  }
  return withoutChecks(withoutTriggers(changes, schema, indexes), schema);
}

/** The leader has checked the foreign keys. Between these statements they need not hold. */
export function withoutChecks(changes: readonly Change[], { hasForeignKeys }: WatchedSchema): readonly Change[] {
  if (!hasForeignKeys || changes.length === 0) return changes;
  return [changeOf("PRAGMA defer_foreign_keys = ON"), ...changes, changeOf("PRAGMA defer_foreign_keys = OFF")];
}

export function withoutTriggers(
  changes: readonly Change[],
  schema: WatchedSchema,
  indexes: boolean,
): readonly Change[] {
  if (!schema.hasReactions || changes.length === 0) return changes;
  return [
    changeOf(`INSERT INTO ${modeTable} VALUES (NULL, ?)`, [Number(indexes)]),
    ...changes,
    changeOf(`DELETE FROM ${modeTable}`),
  ];
}

function deleteRows(sql: Sql, table: WatchedTable, keys: readonly Row[]): void {
  const values: Value[] = [];
  const condition =
    keys.length === 1
      ? compareKey(table, "=", keys[0] ?? [], values)
      : `${listed(table.key)} IN (${keys.map(([key = null]) => placeholderOf(key, values)).join(", ")})`;
  sql.exec(`DELETE FROM ${quoted(table.name)} WHERE ${condition}`, ...values);
}
