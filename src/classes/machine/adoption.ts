/**
 * Gives an object the definitions and the alarm of the object whose rows it receives.
 *
 * A class that extends `Replicated` creates its tables in `onCreate`, so a move or a restore only has to bring rows. A
 * class from `replicate()` has no such hook: its tables are whatever its calls have created. So it "adopts" those of
 * the source, by dropping its own and running the source's `CREATE` statements.
 */

import type { SchemaEntry } from "../../support/sql/table-shape.ts";
import { dropTables } from "./erasure.ts";
import { deleteMarks, readMark, writeMark } from "../base/marks.ts";
import type { Clock } from "../base/parts.ts";
import type { MethodsHost } from "./methods-host.ts";
import type { ClassSql } from "../tables/class-sql.ts";
import { valuesTable } from "../tables/stored-values.ts";
import type { MoveCheck } from "../transfer/move-marks.ts";
import type { Adoption } from "../transfer/table-import.ts";

/**
 * Returns the functions by which a restore and a move replace this object's definitions.
 *
 * @param sql the SQL of the present call
 */
export function adoption(host: MethodsHost, sql: ClassSql): Adoption {
  const replace = (schema: readonly SchemaEntry[], isReplaced?: (name: string) => boolean): void => {
    sql.hasDefined = true;
    dropTables(host, isReplaced);
    for (const entry of schema) sql.exec(entry.sql);
    // The pages that follow need the library's triggers.
    host.capture.repeatMigration([]);
  };
  return {
    restore: (schema) => {
      replace(schema);
      sql.acceptSearches();
    },
    move: ({ source, step, schema, residence }) => {
      if (schema === undefined) {
        throw new Error("Call guardMove(ctx) in the constructor of the plain class, or its values would stay behind.");
      }
      const [marks, prefix] = [host.recorder.watch(host.sql), `schema ${source} `];
      const mark = prefix + JSON.stringify(schema);
      if (step === 0) {
        replace(schema, (name) => residence !== undefined || schema.some((entry) => entry.name === name));
        deleteMarks(marks, prefix);
        writeMark(marks, mark, 1);
      } else if (readMark(marks, mark) === undefined) {
        throw new Error("The plain object has changed its tables meanwhile. Retry the move.");
      }
    },
  };
}

/**
 * Takes over the alarm of the source of a move. It is skipped if a program copies the tables of a `Replicated` class
 * with `moveTables`, because that program sets the alarm itself. Such a move is recognized by its missing `identity`.
 */
export function adoptAlarm({ object, parts }: MethodsHost, { step, alarmMs, identity }: MoveCheck, clock: Clock): void {
  if (step === 0 || (object.isWrapped !== true && identity === undefined)) return;
  if (typeof alarmMs === "number") parts.schedules.setAlarm(alarmMs, clock);
  else parts.schedules.deleteAlarm();
}

/**
 * Clears the values of `put` at the first step of a move. A `movable` object brings all its data, so values from an
 * earlier attempt, or from before it moved back, are outdated. Only those that the setup of a `Replicated` class has
 * stored before the first move stay.
 */
export function clearForMove(
  { sql, recorder, parts, object }: MethodsHost,
  { step, residence, source }: MoveCheck,
): void {
  if (step > 0 || residence === undefined || (residence === 1 && object.isWrapped !== true)) return;
  parts.values.create();
  parts.values.changed();
  recorder.watch(sql).exec(`DELETE FROM ${valuesTable}`);
  if (object.isWrapped === true) deleteMarks(recorder.watch(sql), `copied ${source} `);
}
