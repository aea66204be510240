/**
 * Takes over what a constructor has created past the log and past all checks, as it could in 0.2.0.
 *
 * In 0.2.0 a constructor ran its SQL directly on each node. The tables and triggers from that time, its "leftovers",
 * can break the present way of replication: rowids differ between nodes, and a trigger would run a second time when a
 * node applies the changed rows. So `ClassState` lets no call write to such an object until one migration has repaired
 * both.
 */

import { isVirtual } from "../../support/sql/definitions.ts";
import { quoted, type SchemaEntry } from "../../support/sql/table-shape.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { readMark, writeMark } from "../base/marks.ts";
import { keyedTables, shareRowids } from "./common-rowids.ts";
import { modeTable, withQuietTrigger } from "../tables/fence.ts";
import type { WriteSetRecorder } from "../tables/write-set-recorder.ts";
import type { RowCapture } from "../tables/row-capture.ts";
import { readStatements } from "../../support/sql/statement.ts";
import type { WatchedSchema } from "../tables/watched-schema.ts";

/** This mark is stored once a migration of this release, or a later one, has checked the rowids and definitions. */
const mark = "rowids";

/**
 * Whether the object needs that migration. Any virtual table counts, because no trigger notes the writes to one with
 * rows of its own, so a migration must check each.
 */
export function mayHaveLeftovers(sql: Sql, read: () => WatchedSchema): boolean {
  if (readMark(sql, mark) !== undefined) return false;
  const schema = read();
  return schema.entries.some((entry) => isVirtual(entry) || runsTwice(entry)) || keyedTables(sql, schema).length > 0;
}

/**
 * Call it after each migration.
 *
 * @param sql is recorded
 */
export function markMigrated(sql: Sql, schema: WatchedSchema): void {
  if (mayHaveLeftovers(sql, () => schema)) writeMark(sql, mark, 1);
}

/** Call it before the code of a migration. @param sql is not recorded */
export function takeOverLeftovers(sql: Sql, capture: RowCapture, recorder: WriteSetRecorder): void {
  const define = (text: string): void => {
    for (const one of readStatements(text)) {
      capture.define(one, [], { before: [], after: [] }, () => sql.exec(one.text));
    }
  };
  const triggers = capture.watch().entries.filter(runsTwice);
  // They must not see the rowids change.
  for (const { name } of triggers) define(`DROP TRIGGER IF EXISTS ${quoted(name)}`);
  shareRowids(recorder.watch(sql), capture.watch());
  for (const trigger of triggers.flatMap((entry) => readStatements(entry.sql))) define(withQuietTrigger(trigger));
}

/** Whether it is a trigger that would run again when a node repeats the changed rows. */
function runsTwice({ type, sql }: SchemaEntry): boolean {
  return type === "trigger" && !sql.includes(modeTable);
}
