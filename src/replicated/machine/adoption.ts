/** Gives a wrapped object the definitions of the object whose rows it receives. */

import type { SchemaEntry } from "../../sql/table-shape.ts";
import { dropTables } from "./erasure.ts";
import { deleteMarks, readMark, writeMark } from "../base/marks.ts";
import type { Clock } from "../base/parts.ts";
import type { MethodsHost } from "./methods-host.ts";
import type { ClassSql } from "../tables/class-sql.ts";
import type { Adoption } from "../transfer/table-import.ts";

/** @param sql that of the call */
export function adoption(host: MethodsHost, sql: ClassSql, clock: Clock): Adoption {
  const replace = (schema: readonly SchemaEntry[], isReplaced?: (name: string) => boolean): void => {
    sql.hasDefined = true;
    dropTables(host, isReplaced);
    for (const entry of schema) sql.exec(entry.sql);
    // The pages that follow need the library's triggers.
    host.capture.repeatMigration([]);
  };
  return {
    restore: replace,
    move: ({ source, step, schema, alarmMs }) => {
      if (schema === undefined) {
        throw new Error("Call guardMove(ctx) in the constructor of the plain class, or its values would stay behind.");
      }
      const [marks, prefix] = [host.recorder.watch(host.sql), `schema ${source} `];
      const mark = prefix + JSON.stringify(schema);
      if (step === 0) {
        replace(schema, (name) => schema.some((entry) => entry.name === name));
        deleteMarks(marks, prefix);
        writeMark(marks, mark, 1);
      } else if (readMark(marks, mark) === undefined) {
        throw new Error("The plain object has changed its tables meanwhile. Retry the move.");
      } else if (typeof alarmMs === "number") host.parts.schedules.setAlarm(alarmMs, clock);
      else host.parts.schedules.deleteAlarm();
    },
  };
}
