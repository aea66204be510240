/**
 * Turns changed rows into statements that store exactly these rows on every node, and nothing else.
 *
 * The leader has already run the triggers of a user's class and the actions of its foreign keys, and their effects are
 * among the changed rows. If a follower ran them again while it stores those rows, an `ON DELETE CASCADE` or a counting
 * trigger would take effect twice. So `statementsOf` surrounds the deletions, inserts and updates with statements that
 * switch those reactions and checks off.
 */

import { parentsFirst } from "../../support/sql/definitions.ts";
import { compareKey, listed, quoted } from "../../support/sql/table-shape.ts";
import { type Exact, insertExact, maxValues, placeholderOf } from "../../support/sql/exact.ts";
import type { Value } from "../../support/sql/insert-rows.ts";
import { emptyCursor, type Sql, type SqlCursor, type SqlRow } from "../../support/sql/sql.ts";
import { modeTable } from "./fence.ts";
import { type Change, changeOf } from "./write-set-recorder.ts";
import { refersToItself, type WatchedSchema, type WatchedTable } from "./watched-schema.ts";

type Row = readonly Exact[];

export interface TableEdits {
  readonly table: WatchedTable;
  /** The keys of the rows to delete. A row whose unique values change is deleted and inserted, so that rows can swap them. */
  readonly deleted: Row[];
  /** The columns of `inserted`. */
  readonly columns: readonly string[];
  readonly inserted: Row[];
  /**
   * Further new rows, which are inserted before those of `inserted`. Like the updates, they are already encoded as
   * statements, which take far less memory than values.
   */
  bulk?: { readonly rows: number; readonly changes: readonly Change[] };
  readonly updated: Change[];
}

export function countInserted({ inserted, bulk }: TableEdits): number {
  return inserted.length + (bulk?.rows ?? 0);
}

/** Adds statements to a list instead of running them. Equal ones share their text. */
export class ChangeList implements Sql {
  /** The length of the different texts. */
  textLength = 0;
  private readonly texts = new Map<string, string>();
  private readonly changes: Change[];

  constructor(changes: Change[]) {
    this.changes = changes;
  }

  exec<Found extends SqlRow>(statement: string, ...values: Value[]): SqlCursor<Found> {
    const known = this.texts.get(statement);
    if (known === undefined) {
      this.texts.set(statement, statement);
      this.textLength += statement.length;
    }
    this.changes.push(changeOf(known ?? statement, values));
    return emptyCursor();
  }

  insert({ table, columns }: TableEdits, rows: readonly Row[]): void {
    insertExact(this, { table: quoted(table.name), columns: columns.map(quoted), insertion: "INSERT" }, rows);
  }

  update(table: WatchedTable, key: Row, columns: readonly string[], row: Row): void {
    const values: Value[] = [];
    const list = columns
      .map((column, at) => `${quoted(column)} = ${placeholderOf(row[at] ?? null, values)}`)
      .join(", ");
    const isRow = compareKey(table, "=", key, values);
    this.exec(`UPDATE ${quoted(table.name)} SET ${list} WHERE ${isRow}`, ...values);
  }
}

/** @param indexes whether these statements also update the full-text indexes of the changed tables */
export function statementsOf(edits: readonly TableEdits[], schema: WatchedSchema, indexes: boolean): readonly Change[] {
  const changes: Change[] = [];
  const sql = new ChangeList(changes);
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
    .filter((one) => countInserted(one) > 0)
    .map((one) => ({ table: one.table.name, definition: one.table.definition, one }));
  for (const { one } of schema.hasForeignKeys && adding.length > 1 ? parentsFirst(adding) : adding) {
    for (const change of one.bulk?.changes ?? []) changes.push(change);
    sql.insert(one, one.inserted);
  }
  if (edits.some(({ updated }) => updated.length > 0)) allowDeletions(null);
  for (const { updated } of edits) for (const change of updated) changes.push(change);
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
