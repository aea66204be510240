/**
 * Backs up the changes of a group around a restore, whose writes can displace its history.
 *
 * A restore overwrites keys, and its many writes can push the old values out of the group's limited history. If those
 * are in no backup yet, a restore into the wrong group could not be undone. So the target's own backup is brought up to
 * date before the restore, and again after it. A "raise" is the step in which the target skips to a higher revision
 * (`succession.ts`).
 */

import { ApiError } from "../../cluster/base/errors.ts";
import type { StoreClient } from "../../cluster/store/store.ts";
import type { Archive } from "../archive/archive.ts";
import { withoutLaterDeployments } from "../archive/deployment.ts";
import { openArchive } from "../archive/open-archive.ts";
import { hasLastState } from "../archive/own-state.ts";
import { backUp } from "../archive/schedule.ts";

/** Copies all keys only if the history lacks changes, and deletes no backup. */
const withoutPlan = { copyEveryDays: Number.POSITIVE_INFINITY, keepDays: Number.POSITIVE_INFINITY };

/**
 * Brings the backup of a group up to date. Returns false for a group without one. Throws an `ApiError` if that fails.
 *
 * Call it before a raise, so that a restore into the wrong group can be undone. If it returned true, call it again
 * afterwards: a write may have come in between, and the next trigger can't continue a backup whose last revision is compacted.
 * After a raise, it can no longer recognize the backup of a lost group.
 */
export async function backUpPendingChanges(store: StoreClient): Promise<boolean> {
  const archive = await openOwnArchive(store);
  if (archive !== null) await backUp(store.cluster, store.target, archive, withoutPlan);
  return archive !== null;
}

/**
 * Runs the writes of a restore between two backups, so that the first keeps what they replace, and the second is the newest
 * state. A damaged backup or a full group is a reason to restore, so a failure of either only adds a warning.
 * If other clients change a key twice between the two, its first value can be lost.
 */
export async function betweenBackups<Result>(
  store: StoreClient,
  warnings: string[],
  write: (hasBackup: boolean) => Promise<Result>,
): Promise<Result> {
  const attempt = (when: string): Promise<boolean> =>
    backUpPendingChanges(store).catch((error: unknown) => {
      if (!(error instanceof ApiError)) throw error;
      warnings.push(`The target could not be backed up ${when} the restore. ${error.message}`);
      return false;
    });
  const hasBackup = await attempt("before");
  const result = await write(hasBackup);
  if (hasBackup) await attempt("after");
  return result;
}

/** Null if the group has no backup. Marks that of a lost group of this name, so that restores still recognize it after a raise. */
export async function openOwnArchive({ cluster, target }: StoreClient): Promise<Archive | null> {
  const bucket = target.env.RAFT_BACKUPS;
  if (bucket === undefined) return null;
  const archive = await openArchive(cluster, target, bucket);
  const newest = withoutLaterDeployments(await archive.list(), target.env).find(({ after }) => after === null);
  if (newest === undefined) return null;
  if ((await hasLastState(cluster, target, archive, newest)) !== false) return archive;
  // It must stay the newest one until it is restored.
  await archive.markLost(newest);
  return null;
}
