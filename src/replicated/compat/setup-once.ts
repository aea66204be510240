/**
 * Decides whether the setup writes on each instance, for a class that has neither `setupRuns` nor `onCreate`.
 *
 * The "setup" is what a constructor passes to `blockConcurrencyWhile`. It may insert first rows, which must happen
 * once, or load fields, which must happen on each instance. If the class does not say which, `Construction` has to
 * guess, and must guess as the release did that the class was written for.
 *
 * 0.3.0 ran the setup once for each version, and refused one that sets fields. 0.4.0 repeated the writes of a setup
 * that sets a public field, or that changes what it has read. Neither recorded which of them had created an object, so
 * the `RAFT_FORMAT` of the deployment decides between them, and a stored mark keeps that decision.
 */

import type { Sql } from "../../state-machine.ts";
import { readMark } from "../base/marks.ts";
import type { ReplicatedClass } from "../base/replicated-class.ts";

/** The names of the marks, which are numbers in a replicated table. Earlier releases store both, and ignore them. */
export const setupMarks = {
  /** The object has run a command under the format of 0.3.0. */
  firstFormat: "setup of 0.3",
  /**
   * 0.5.0 or later has created the object, so `countsAssignments` applies. The class of an older object can rely on the
   * library not noticing an assignment that leaves a field's value as it was.
   */
  assignments: "setup assignments",
} as const;

export interface SetupRules {
  /** Whether `Updates` make a setup write again, as in 0.4.0. */
  readonly repeatsUpdates: boolean;
  /** Whether a field counts as set even if it keeps its value. Otherwise a counter that is loaded as 0 goes unnoticed. */
  readonly countsAssignments: boolean;
}

export function isSetupUnstated({ code, isWrapped }: ReplicatedClass): boolean {
  return isWrapped !== true && code?.hasCallbacks === true && !code.hasOnCreate && code.setupRuns === undefined;
}

/** Returns null if the class leaves nothing to decide. */
export function setupRules(sql: Sql, object: ReplicatedClass): SetupRules | null {
  if (!isSetupUnstated(object)) return null;
  return {
    repeatsUpdates: object.hasFirstFormat !== true && readMark(sql, setupMarks.firstFormat) === undefined,
    countsAssignments: readMark(sql, setupMarks.assignments) !== undefined,
  };
}

const once = '`static readonly setupRuns = "once-per-version";`';
const always = '`static readonly setupRuns = "every-start";`';

export const skippedSetup =
  "The writes of the constructor's blockConcurrencyWhile() were skipped, because this version has made them before. " +
  `To keep that, add ${once} to the class. If the callback loads fields or must write each time, add ${always} instead.`;

export const repeatedSetup =
  "The constructor's blockConcurrencyWhile() writes again on each instance. " +
  `To keep that, add ${always} to the class. If it must write only once and loads no fields, add ${once} instead.`;
