/**
 * Reads and changes the records that the target of a restore keeps of it.
 *
 * Suppose that `acme/` is rolled back to revision 100 while the group is at revision 140. A client then retries a put
 * that had revision 120, and would get its remembered success although the value is gone. So the restore records the
 * prefix and the revisions 101 to 140, and the nodes return `result_forgotten` instead (`undone-writes.ts`).
 *
 * The records are stored as "marks", named values in the group's settings, and each record takes a numbered slot. If
 * restores of `acme/` and `bolt/` begin together, both find slot 0 free, and the second would overwrite the record of
 * the first. So each change names the marks that it has read, and the leader refuses it if they have changed. The
 * second restore then reads them again, and takes slot 1.
 */

import { ApiError } from "../../../group/base/errors.ts";
import type { StoreClient } from "../../service/store.ts";
import {
  adding,
  digestOf,
  type RestoreMarks,
  recordsIn,
  type StoredRestoreRecord,
} from "../../model/restore-records.ts";
import { Deadline, pause } from "../../../support/time/time.ts";
import { setMarks } from "../archive/marks.ts";

const unrecorded = "The leader has not recorded the restore. Try again when no change of members is under way.";

/**
 * Reads the marks and changes them, until `changesOf` returns no further change. The leader accepts a change only while
 * it still has the marks that were read. Throws if the leader refuses until the timeout, as during a change of members.
 */
export async function changeRecords(
  store: StoreClient,
  changesOf: (marks: RestoreMarks) => RestoreMarks,
): Promise<void> {
  const { cluster, target } = store;
  const deadline = new Deadline(target.timeoutMs);
  for (let attempt = 0; ; attempt += 1) {
    const { marks = {} } = (await cluster.leaderStatus(target)).status.settings;
    const changes = changesOf(marks);
    if (Object.keys(changes).length === 0) return;
    if (attempt > 0 && deadline.remainingMs <= 0) throw new ApiError("unavailable", unrecorded);
    if (attempt > 2) await pause(Math.random() * Math.min(1000, 20 * attempt));
    await setMarks(cluster, target, changes, JSON.stringify(marks));
  }
}

/** The restores that have neither finished nor been abandoned, the latest last. */
export async function readUnfinished({ cluster, target }: StoreClient): Promise<StoredRestoreRecord<"unfinished">[]> {
  return recordsIn((await cluster.leaderStatus(target)).status.settings.marks, "unfinished");
}

/**
 * Returns a warning if a restore into the group is unfinished. A record has only checksums of the restore's source and
 * prefixes, so the warning can't name the command to repeat.
 */
export function unfinishedWarnings(
  group: string,
  records: readonly StoredRestoreRecord<"unfinished">[] | null,
): string[] {
  const cause = `A restore into ${group} has not finished, so its newest backup may lack keys.`;
  return (records ?? []).length > 0 ? [`${cause} If it no longer runs, repeat its command.`] : [];
}

/** The keys that a restore writes. */
export interface Replacement {
  /** Their prefix in the target. */
  readonly prefix: Uint8Array;
  /**
   * Where the keys come from: the target's own history (`past`), that history under another prefix (`renamed`), or
   * another group (`foreign`).
   */
  readonly origin: "past" | "renamed" | "foreign";
  /** The revision of their state. */
  readonly revision: number;
  /** The revision of the target before the restore. */
  readonly targetRevision: number;
  readonly ifAbsent: boolean;
}

/**
 * Returns the changes to the marks that record a restore. From that record, the nodes recognize writes that the restore
 * has undone, and revisions that belong to the source group.
 */
export function recording(marks: RestoreMarks, replacement: Replacement): RestoreMarks {
  const { origin, revision: from, targetRevision: last, prefix, ifAbsent } = replacement;
  // The first write of a group has revision 2.
  const [first, spared] = [{ past: from + 1, renamed: 2, foreign: 1 }[origin], ifAbsent ? last : 0];
  return first <= last ? adding(marks, "rollback", { prefix: digestOf(prefix), first, last, from, spared }) : {};
}
