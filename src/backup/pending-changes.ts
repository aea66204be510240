/** Records the changes of a group that its backup lacks, before higher revisions end its history. */

import type { StoreClient } from "../cluster/store/store.ts";
import { Archive } from "./archive.ts";
import { readEpoch } from "./open-archive.ts";
import { readPresent } from "./present.ts";
import { recordChanges } from "./record.ts";

/**
 * Keeps the states since the last trigger restorable, so that a restore into the wrong group can be undone. Does nothing for
 * a group without a backup.
 */
export async function recordPendingChanges(store: StoreClient): Promise<void> {
  // A file must be restorable while the bucket fails.
  await record(store).catch(() => {});
}

async function record({ cluster, target }: StoreClient): Promise<void> {
  const bucket = target.env.RAFT_BACKUPS;
  if (bucket === undefined) return;
  const archive = new Archive(bucket, target.group, await readEpoch(cluster, target));
  const newest = (await archive.list()).find(({ after }) => after === null);
  if (newest !== undefined) await recordChanges(cluster, target, archive, newest, await readPresent(cluster, target));
}
