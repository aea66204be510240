/**
 * Backs up the changes of a group around a restore, whose writes can displace its history.
 *
 * A restore overwrites keys, and its many writes can push the old values out of the group's limited history. If those
 * are in no backup yet, a restore into the wrong group could not be undone. So the target's own backup is brought up to
 * date before the restore, and again after it. A "raise" is the step in which the target skips to a higher revision
 * (`succession.ts`).
 */

import { ApiError } from "../../../group/base/errors.ts";
import type { StoreClient } from "../../service/store.ts";
import type { Archive } from "../archive/archive.ts";
import { withoutLaterDeployments } from "../archive/deployment.ts";
import { openArchive } from "../archive/open-archive.ts";
import { hasLastState } from "../archive/lineage.ts";
import { backUp } from "../archive/schedule.ts";
import type { ErrorMessage } from "../../../group/base/advice.ts";

/** As `copyEveryDays`, so that `backUp` makes no new copy because of the last one's age. */
const withoutPlan = Number.POSITIVE_INFINITY;

/**
 * Brings the backup of a group up to date. Returns false for a group without a backup. Throws an `ApiError` if the
 * backup fails.
 *
 * Call it before a raise, so that a restore into the wrong group can be undone. After a raise, the backup of a lost
 * group with the same name can no longer be recognized.
 *
 * If it returned true, call it again after the raise. A write may have come in between, and the next cron trigger can't
 * continue a backup whose last revision is compacted.
 */
export async function backUpPendingChanges(store: StoreClient): Promise<boolean> {
  const archive = await openOwnArchive(store);
  if (archive !== null) await backUp(store.cluster, store.target, archive, withoutPlan);
  return archive !== null;
}

/** Backs up a group that has no backup. Returns false if the bucket has one of an earlier group with this name. */
export async function makeFirstBackup({ cluster, target }: StoreClient): Promise<boolean> {
  const bucket = target.env.RAFT_BACKUPS;
  const archive = bucket && (await openArchive(cluster, target, bucket));
  if (archive === undefined || (await archive.list()).some(({ after }) => after === null)) return false;
  await backUp(cluster, target, archive, withoutPlan);
  return true;
}

/**
 * Runs the writes of a restore between two backups. The first backup saves the values that they replace, and the second
 * makes the restored state the newest one. If other clients change a key twice between the two, its first value can be
 * lost.
 *
 * If a backup fails, that only adds a warning, because `requireSavedTarget` has already decided about the present values.
 */
export async function betweenBackups<Result>(
  store: StoreClient,
  warnings: ErrorMessage[],
  write: (hasBackup: boolean) => Promise<Result>,
): Promise<Result> {
  const attempt = (when: string): Promise<boolean> =>
    backUpPendingChanges(store).catch((error: unknown) => {
      if (!(error instanceof ApiError)) throw error;
      warnings.push((door) => `The target could not be backed up ${when} the restore. ${error.messageIn(door)}`);
      return false;
    });
  const hasBackup = await attempt("before");
  const result = await write(hasBackup);
  if (hasBackup) await attempt("after");
  return result;
}

/**
 * Returns the group's archive, or null if the group has no backup of its own. If the newest backup is that of a lost
 * group with this name, this marks it in the bucket, so that restores still recognize it after a raise.
 */
export async function openOwnArchive({ cluster, target }: StoreClient): Promise<Archive | null> {
  const bucket = target.env.RAFT_BACKUPS;
  if (bucket === undefined) return null;
  const archive = await openArchive(cluster, target, bucket);
  const newest = withoutLaterDeployments(await archive.list(), target.env).find(({ after }) => after === null);
  if (newest === undefined) return null;
  if ((await hasLastState(cluster, target, archive, newest)) !== false) return archive;
  // The lost group's backup must stay the newest one until it is restored, so this group is not backed up.
  await archive.markLost(newest);
  return null;
}
