/**
 * Runs `storage.deleteAll()` for a replicated class.
 *
 * In an ordinary Durable Object it drops all tables. A class that extends `Replicated` expects to keep those of its hooks
 * or its setup, so it takes two steps. The call deletes all rows, and sets `erasedMark`. The next command finds that mark,
 * drops the tables, and creates them as for a new object. That brings back the rows that `onCreate` inserts, and the
 * journal in which a migrator lists its migrations. A class from `replicate()` needs only one step (`eraseAtOnce`).
 */

import { dropDefinitions, rebuilding, withoutForeignKeyChecks } from "../../support/sql/definitions.ts";
import { quoted } from "../../support/sql/table-shape.ts";
import { deleteAllDeletesAlarm } from "../../support/platform/observed.ts";
import type { MethodsHost } from "./methods-host.ts";
import type { ClassSql } from "../tables/class-sql.ts";
import { modeTable } from "../tables/fence.ts";
import { type Change, changeOf, maxChangeBytes } from "../tables/write-set-recorder.ts";
import { withoutChecks, withoutTriggers } from "../tables/row-edits.ts";
import { hasRowsTable, rowsTableOf } from "../tables/search-rows.ts";
import { refuseLongSearches } from "../../support/sql/key-searches.ts";
import { valuesTable, valueStatements } from "../tables/stored-values.ts";
import { refersToItself, type WatchedTable } from "../tables/watched-schema.ts";
import { deleteMarks, readMark, writeMark } from "../base/marks.ts";
import type { Clock } from "../base/parts.ts";

export const erasedMark = "erased";

/**
 * The first step. The log gets a `DELETE` for each table in place of the deleted rows, so the object can have any size.
 * No trigger of the class runs.
 */
export function eraseRows({ sql, capture, recorder, runner, parts }: MethodsHost): void {
  capture.record(true);
  const schema = capture.watch();
  const deletions = schema.tables.flatMap((table) => emptying(table, schema.hasForeignKeys));
  const changes = [
    ...withoutChecks(withoutTriggers(deletions, schema, false), schema),
    ...schema.searches.map((name) => changeOf(rebuilding(name))),
  ];
  runner.attempt(() => capture.repeat(changes));
  for (const change of changes) recorder.add(change);
  const recorded = recorder.watch(sql);
  for (const name of schema.counting) recorded.exec("DELETE FROM sqlite_sequence WHERE name = ?", name);
  parts.values.create();
  parts.values.changed();
  recorded.exec(valueStatements.removeAll);
  parts.schedules.clear();
  writeMark(recorded, erasedMark, 1);
}

/** Returns the changes that delete all rows of a table, while the library's guards skip the actions of foreign keys. */
function emptying(table: WatchedTable, hasForeignKeys: boolean): readonly Change[] {
  const [name, allow] = [quoted(table.name), `UPDATE ${modeTable} SET deleting = ${table.number}`];
  const statements = [...(hasForeignKeys ? [allow] : []), `DELETE FROM ${name}`];
  // The library's guard allows one deleted row at a time in a table that refers to itself. This trigger runs after the
  // foreign key actions of that row, and allows the next row.
  if (refersToItself(table)) {
    statements.unshift(`CREATE TRIGGER raft_watch_next AFTER DELETE ON ${name} BEGIN ${allow}; END`);
    // In a record with definitions, it has gone with the library's other triggers.
    statements.push("DROP TRIGGER IF EXISTS raft_watch_next");
  }
  return statements.map((statement) => changeOf(statement));
}

/**
 * Cancels the second step if the code has defined its tables again after `deleteAll`, and has stored values. Those can
 * include the journal of its migrator, which would then not create the dropped tables once more.
 */
export function keepRedefinedTables({ sql, recorder, parts }: MethodsHost): void {
  if ([...parts.values.list({ limit: 1 })].length > 0) deleteMarks(recorder.watch(sql), erasedMark);
}

/**
 * The second step, which must run among definitions. Returns false if the tables stay, because rows were written after
 * `deleteAll`.
 */
export function dropErasedTables(host: MethodsHost): boolean {
  const names = host.capture.watch().tables.map(({ name }) => name);
  if (names.some((name) => host.sql.exec(`SELECT 1 FROM ${quoted(name)} LIMIT 1`).toArray().length > 0)) return false;
  // 0.3.0 ignored the mark, and can have stored any amount since.
  const select = `SELECT total(length(key) + length(value) + 32) AS bytes FROM ${valuesTable}`;
  if (Number(host.sql.exec(select).toArray()[0]?.["bytes"]) > maxChangeBytes / 2) return false;
  dropTables(host);
  return true;
}

/**
 * Takes the second step early, if one is due when a method runs a definition. The definition would otherwise meet the
 * emptied tables, and the next command would drop what it has created.
 */
export function finishErasure(host: MethodsHost, sql: ClassSql): void {
  if (readMark(host.sql, erasedMark) === undefined) return;
  sql.cursors.close();
  if (!dropErasedTables(host)) return;
  deleteMarks(host.recorder.watch(host.sql), erasedMark);
  [sql.hasErased, sql.hasDefined] = [true, true];
}

/**
 * Runs `deleteAll` for code that may drop tables, and so needs no second step: any call of a class from `replicate()`,
 * a setup that owns the tables, or a method that has changed them.
 *
 * @param sql the SQL of the present call
 */
export function eraseAtOnce(host: MethodsHost, sql: ClassSql): void {
  if (host.capture.watch().entries.length > 0) {
    sql.cursors.close();
    sql.hasDefined = true;
    dropTables(host);
  }
  if (host.object.isWrapped !== true) {
    host.parts.values.create();
    host.parts.schedules.clear();
  }
  host.parts.values.changed();
  host.recorder.watch(host.sql).exec(valueStatements.removeAll);
  sql.pragmas.reset();
  // The compatibility flags decide whether `deleteAll` deletes the alarm. That deletion is among the recorded changes,
  // so the flags of the other nodes do not matter.
  if (deleteAllDeletesAlarm) host.parts.schedules.deleteAlarm();
}

/** Also drops views and triggers. If it throws an error, it has dropped nothing. */
export function dropTables({ sql, capture, runner }: MethodsHost, isChosen = (_name: string): boolean => true): void {
  const { entries } = capture.watch();
  // An ordinary FTS5 table takes the table of its rows with it.
  const rowsTables = entries
    .filter((one) => hasRowsTable(one) && isChosen(one.name))
    .map(({ name }) => rowsTableOf(name));
  const chosen = entries.filter(
    ({ name, tbl_name: table }) => isChosen(name) || isChosen(table) || rowsTables.includes(name),
  );
  if (chosen.length === 0) return;
  runner.attempt(() =>
    capture.redefine((recorded) =>
      withoutForeignKeyChecks(recorded, () =>
        dropDefinitions(recorded, chosen, (keys) => refuseLongSearches(sql, keys)),
      ),
    ),
  );
}

/**
 * Reads the stored values and the alarm, and returns a function that stores them again. They were set after
 * `deleteAll`, so the code that creates the tables again must not replace them.
 */
export function keepLaterWrites({ parts: { values, schedules }, object }: MethodsHost, clock: Clock): () => void {
  const [entries, { alarmMs }] = [[...values.list({})], schedules];
  return () => {
    if (entries.length > 0 || alarmMs !== null) object.instances.drop("migration");
    values.put(entries);
    if (alarmMs !== null) schedules.setAlarm(alarmMs, clock);
  };
}
