/**
 * Keeps the target's record of a restore from before its first key until its end, because a backup may save a part of
 * its keys.
 *
 * Suppose that a restore of revision 900 fails at revision 905, with 400 of its 1,000 keys written. Nothing in the keys
 * shows that 600 are missing, and the next backup looks complete. So the restore adds a record before its first write,
 * which health reports and `repetition.ts` reads.
 *
 * An attempt that fails without changing anything removes its record. If its caller has left, the platform ends it
 * before that, so a record does not prove that a key has changed.
 *
 * A record must not end too early either. Another restore that takes the group's own newest backup may finish with just
 * those 400 keys, so it leaves the first record in place.
 */

import {
  adding,
  digestOf,
  emptyDigest,
  type RestoreMarks,
  recordsIn,
  removing,
  type StoredRestoreRecord,
} from "../../model/restore-records.ts";
import type { Restored } from "../archive/archive.ts";
import { type RestorePlan, takesNewest } from "./plan.ts";
import { identityOf, isAttemptOf, isFinishedBy } from "./repetition.ts";
import { changeRecords, recording } from "./target-records.ts";
import { deleteNotes, putNote } from "./unfinished.ts";

/** A repetition shares the record of its first attempt. */
function ownRecords(marks: RestoreMarks, plan: RestorePlan) {
  return recordsIn(marks, "unfinished").filter((record) => isAttemptOf(record, plan, plan.moment));
}

export async function recordBegun(plan: RestorePlan, begun: Restored): Promise<void> {
  const [{ only, prefix, ifAbsent }, { revision, timeMs }] = [plan.choices, plan.moment];
  const origin = (begun.raisedTo ?? 0) > 0 ? "foreign" : only.join() === prefix.join() ? "past" : "renamed";
  const record = { prefix: digestOf(prefix), ...identityOf(plan, revision), timeMs: Math.ceil(timeMs) };
  const added: (typeof record)[] = [];
  await changeRecords(plan.store, (marks) => {
    const isNew = ownRecords(marks, plan).length === 0;
    if (isNew) added.push(record);
    return {
      ...recording(marks, { ...begun, prefix, origin, ifAbsent }),
      ...(isNew && adding(marks, "unfinished", record)),
    };
  });
  if (added.length > 0) await putNote(plan, record, begun);
}

async function removeRecords(
  plan: RestorePlan,
  isEnded: (record: StoredRestoreRecord<"unfinished">) => boolean,
): Promise<void> {
  let ended: readonly StoredRestoreRecord<"unfinished">[] = [];
  await changeRecords(plan.store, (marks) => {
    const records = recordsIn(marks, "unfinished").filter(isEnded);
    if (records.length > 0) ended = records;
    return removing("unfinished", records);
  });
  await deleteNotes(plan, ended);
}

/**
 * Removes the record of a first attempt that has failed without changing anything. If a group is restored from its own
 * backups, the raise of its revisions counts as a change, because the cron trigger then backs up the group even if it
 * is empty.
 */
export async function recordFailed(plan: RestorePlan, { raisedTo = 0 }: Restored): Promise<void> {
  const { store, isInPlace, isRepeated, choices } = plan;
  const hasWritten = store.target.writes?.mayHaveEffect !== false || (isInPlace && raisedTo > 0);
  if (choices.dryRun || hasWritten || isRepeated) return;
  await removeRecords(plan, (record) => isAttemptOf(record, plan, plan.moment));
}

/**
 * Removes the record of this restore, and the records of other unfinished restores of the same keys. The other records
 * stay if this restore has taken the target's newest backup, which may be their partial result.
 */
export async function recordFinished(plan: RestorePlan): Promise<void> {
  const prefix = digestOf(plan.choices.prefix);
  const replacesOthers = !(plan.isInPlace && takesNewest(plan));
  const isEnded = (other: StoredRestoreRecord<"unfinished">): boolean =>
    isFinishedBy(other, plan, plan.moment) || (replacesOthers && (prefix === emptyDigest || prefix === other.prefix));
  await removeRecords(plan, isEnded);
}
