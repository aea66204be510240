/** Counts the steps of a move or a restore, so that it fails if the object has lost earlier ones. */

import type { Sql } from "../../state-machine.ts";
import { deleteMarks, marksAfter, readMark, writeMark } from "../base/marks.ts";
import { tableVersionIn } from "../base/replicated-class.ts";

/** The sender does not repeat a step that has succeeded. So all earlier steps must be in this version of the tables. */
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

/** The steps of a restore begin only after its checks, which already leave the number of their copy. */
export function countNoSteps(sql: Sql, copy: number): void {
  writeMark(sql, nameOf(sql, copy), 0);
}

export function hasCountedSteps(sql: Sql): boolean {
  return marksAfter(sql, "steps ").length > 0;
}

function nameOf(sql: Sql, copy: number): string {
  return `steps ${copy} ${tableVersionIn({ sql })}`;
}
