/**
 * Keeps an object unchanged from the backup that can undo a restore until that restore has replaced its rows.
 *
 * A restore first backs up the present state, so that an operator can undo it. A write between that backup and the
 * restore would be acknowledged, and then be in neither. So the restoring Worker sends a `HoldStep` before the backup,
 * which pauses the object's writes and schedules. The pause is stored as a mark, whose value is the time of its end.
 */

import type { Sql } from "../../support/sql/sql.ts";
import { deleteMarks, readMark, writeMark } from "../base/marks.ts";
import type { Clock } from "../base/parts.ts";
import { holdMark } from "../effects/schedules.ts";

export interface HoldStep {
  readonly copy: number;
  readonly hold: "begin" | "renew" | "end";
}

/** The Worker of a restore can end at any time, so the pause expires after this time unless it is renewed. */
export const restoreHoldMs = 60_000;
/** The mark of the pause of writes. Its name begins with that of the schedules' pause, so one deletion ends both. */
const mark = `${holdMark} for a restore`;

export const heldText = "This object is being restored, so it takes no writes. Call again later.";

export function changeHold(sql: Sql, { hold }: HoldStep, now: Clock): void {
  if (hold === "end") return deleteMarks(sql, holdMark);
  if (hold === "renew") requireRestoreHold(sql, now);
  for (const name of [holdMark, mark]) writeMark(sql, name, now.clusterMs + restoreHoldMs);
}

export function isPausedForRestore(sql: Sql, { clusterMs }: Clock): boolean {
  return clusterMs < (readMark(sql, mark) ?? 0);
}

export function requireRestoreHold(sql: Sql, now: Clock): void {
  if (isPausedForRestore(sql, now)) return;
  throw new Error("The restore has stalled, and the object may have taken writes since its backup. Retry the restore.");
}
