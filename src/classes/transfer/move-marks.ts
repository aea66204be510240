/**
 * Remembers which tables each plain object has sent, so that a move neither replaces newer rows nor leaves deleted
 * ones.
 *
 * A move can fail and be tried again, and with `moveTables` several plain objects can move their tables into the same
 * target. So a late attempt could overwrite rows that the replicated object has changed since, or that another source
 * has brought. The target therefore keeps marks for what each source has sent.
 */

import { machineTables } from "../../support/sql/definitions.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { deleteMarks, latestCopy, marksAfter, readMark, writeMark } from "../base/marks.ts";
import type { Clock } from "../base/parts.ts";
import type { Identity } from "../calls/ids.ts";
import { holdEndsMs } from "../effects/schedules.ts";
import { valuesTable } from "../tables/stored-values.ts";
import type { SchemaEntry } from "../../support/sql/table-shape.ts";
import { hasCountedSteps } from "./copy-steps.ts";
import { heldText, isPausedForRestore } from "./restore-hold.ts";

/** Precedes and follows the pages of each attempt to move. */
export interface MoveCheck {
  readonly copy: number;
  /** The id of the plain object. */
  readonly source: string;
  /** How many steps of this attempt have succeeded. */
  readonly step: number;
  /** The names of all tables of the plain object. */
  readonly tables: readonly string[];
  /** `schema` and `alarmMs` are sent only if the plain class has called `guardMove`. */
  readonly schema?: readonly SchemaEntry[];
  readonly alarmMs?: number | null;
  /** The id of the plain object. If it is given, the replicated object shows it as `ctx.id`. */
  readonly identity?: Identity;
  /**
   * The replicated object's count of moves (`residenceIn`). A `movable` object sends it with each step, and its copy
   * replaces all data.
   */
  readonly residence?: number;
}

/** Says that a plain object has moved. Its rows are out of date from then on. */
export interface MoveEnd {
  readonly moved: string;
}

export function markMoved(sql: Sql, source: string): void {
  writeMark(sql, `moved ${source}`, 1);
}

export function markCopied(sql: Sql, source: string, table: string): void {
  if (table === valuesTable) refuseLaterValues(sql, source);
  writeMark(sql, `copied ${source} ${table}`, 1);
  writeMark(sql, `moving ${table}`, 1);
}

/** An object that is in use may have stored values of its own. */
function refuseLaterValues(sql: Sql, source: string): void {
  if (sourcesIn(sql).every((id) => id === source)) return;
  throw new Error(
    "Another plain object has moved here, and this move would replace the values of put(). Move to another name.",
  );
}

/** The ids of the plain objects whose copies were complete. */
export function sourcesIn(sql: Sql): readonly string[] {
  return marksAfter(sql, "claimed ");
}

/**
 * Whether `moveTables` can have moved this plain object here. A move by 0.2.0 has stored no source, only the number of
 * its copy. A restore and an interrupted move store such a number too, but they also store a count of their steps, by
 * which we tell them apart.
 */
export function hasReceived(sql: Sql, parts: Sql, source: string): boolean {
  const sources = sourcesIn(sql);
  return sources.length === 0 ? latestCopy(parts) !== 0 && !hasCountedSteps(sql) : sources.includes(source);
}

export function refuseSecondMove(sql: Sql, source: string): void {
  if (readMark(sql, `moved ${source}`) === undefined) return;
  throw new Error(
    "This object has moved before, and its storage was erased since. Another move would replace newer rows.",
  );
}

/**
 * Throws an error if the pause that a move puts on the object has expired. Methods may then have changed copied rows,
 * which the plain object would not send again.
 */
export function requireHold(sql: Sql, { clusterMs }: Clock): void {
  if (clusterMs < holdEndsMs(sql)) return;
  throw new Error("The move has stalled, and the replicated object has stopped waiting for it. Retry the move.");
}

/**
 * Throws an error if this attempt conflicts with an earlier one, or with another source. That includes a table that the
 * plain object has dropped since an earlier attempt copied it. We can't just empty that table, because the replicated
 * class can depend on rows that its own setup has inserted there.
 */
export function checkMove(sql: Sql, { source, step, tables }: MoveCheck): void {
  const copiedBy = (id: string): readonly string[] => marksAfter(sql, `copied ${id} `);
  const others = sourcesIn(sql).filter((id) => id !== source);
  const [hasValues, hadValues] = [tables.includes(valuesTable), copiedBy(source).includes(valuesTable)];
  if (hasValues) refuseLaterValues(sql, source);
  if (hadValues && !hasValues && others.length === 0 && machineTables(sql).includes(valuesTable)) {
    sql.exec(`DELETE FROM ${valuesTable}`);
  }
  const taken = others.flatMap(copiedBy).find((table) => tables.includes(table));
  if (taken !== undefined) {
    throw new Error(
      `Another plain object has moved its table ${taken} here, and this move would replace those rows. Move to another name.`,
    );
  }
  const dropped = copiedBy(source).find(
    (table) => table !== valuesTable && !tables.includes(table) && machineTables(sql).includes(table),
  );
  if (dropped !== undefined) {
    throw new Error(
      `The plain object has dropped the table ${dropped} since an earlier attempt copied it. Create it again, and retry the move.`,
    );
  }
  // The source is noted already at this check. After its last check the plain object starts to forward its calls, and
  // it can fail before it reports that it has moved.
  if (step > 0) writeMark(sql, `claimed ${source}`, 1);
  deleteMarks(sql, "moving ");
  if (step === 0) for (const table of tables) writeMark(sql, `moving ${table}`, 1);
}

/** Throws an error if a move or a restore could replace what a call has written to these tables. */
export function refuseMovingTables(sql: Sql, changed: readonly { readonly name: string }[], now: Clock): void {
  if (changed.length === 0 || now.clusterMs >= holdEndsMs(sql)) return;
  if (isPausedForRestore(sql, now)) throw new Error(heldText);
  const found = changed.find(({ name }) => readMark(sql, `moving ${name}`) !== undefined);
  if (found === undefined) return;
  throw new Error(`The table ${found.name} is being moved here. Call again when moveTables() has succeeded.`);
}
