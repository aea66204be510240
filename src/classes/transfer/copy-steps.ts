/**
 * Counts the steps of a move or a restore, so that it fails if the object has lost earlier ones.
 *
 * Both send their rows in many commands, the "steps", and never repeat one that has succeeded. If the object is
 * migrated, recovered or created again in between, the remaining steps would complete a copy whose first rows are gone.
 * So each step says how many came before it, and `importPages` compares that with the count that the object has stored.
 */

import type { Sql } from "../../support/sql/sql.ts";
import { deleteMarks, marksAfter, readMark, writeMark } from "../base/marks.ts";
import { tableVersionIn } from "../base/replicated-class.ts";

/**
 * Throws an error unless the object has taken `step` earlier steps of this copy, in the present version of its tables.
 */
export function requireEarlierSteps(sql: Sql, copy: number, step: number, operation: "move" | "restore"): void {
  if ((readMark(sql, nameOf(sql, copy)) ?? 0) >= step) return;
  throw new Error(
    `The replicated object was migrated, recovered or created again during the ${operation}. Retry the ${operation}.`,
  );
}

/** Call it when the step is complete. Only the latest copy needs its count. */
export function countStep(sql: Sql, copy: number, step: number): void {
  if (step === 0) deleteMarks(sql, "steps ");
  writeMark(sql, nameOf(sql, copy), step + 1);
}

/**
 * Stores a count of 0 while a restore only checks its rows. The parts of a large page store the number of their copy, and
 * without a count `hasReceived` would take that for a move by 0.2.0.
 */
export function countNoSteps(sql: Sql, copy: number): void {
  writeMark(sql, nameOf(sql, copy), 0);
}

export function hasCountedSteps(sql: Sql): boolean {
  return marksAfter(sql, "steps ").length > 0;
}

function nameOf(sql: Sql, copy: number): string {
  return `steps ${copy} ${tableVersionIn({ sql })}`;
}
