/** Backs up the changes of a group around a raise of its revisions, which can end its history. */

import type { StoreClient } from "../cluster/store/store.ts";
import { openArchive } from "./open-archive.ts";
import { hasLastState } from "./own-state.ts";
import { backUp } from "./schedule.ts";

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
  const { cluster, target } = store;
  const bucket = target.env.RAFT_BACKUPS;
  if (bucket === undefined) return false;
  const archive = await openArchive(cluster, target, bucket);
  const newest = (await archive.list()).find(({ after }) => after === null);
  if (newest === undefined) return false;
  // The backup may be that of a lost group of this name. It must stay the newest one until it is restored.
  const isOwn = (await hasLastState(cluster, target, archive, newest)) !== false;
  if (isOwn) await backUp(cluster, target, archive, withoutPlan);
  return isOwn;
}
