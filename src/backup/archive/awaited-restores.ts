/**
 * Finds the groups that are empty although the bucket has their keys, so that health can name them.
 *
 * Suppose that a deployment is lost, and a new one is set up with the same bucket. Its groups are empty, and would look
 * healthy until an operator restores them. So the cron trigger and restores look for such groups, and leave a "note" at
 * the monitor, the Durable Object from which the health report gets the state of each backup.
 */

import type { ClusterClient } from "../../cluster/client/cluster-client.ts";
import { returning } from "../../cluster/base/errors.ts";
import { type BackupOutcome, noteBackups, readBackupNote } from "../../cluster/health/backup-age.ts";
import { StoreClient } from "../../cluster/store/store.ts";
import { deploymentTarget, type Target } from "../../cluster/access/target.ts";
import type { Env } from "../../env.ts";
import { mapInLanes } from "../../support/lanes.ts";
import type { Archive } from "./archive.ts";
import { lastOf } from "./backup.ts";
import { openArchive } from "./open-archive.ts";

/** How many groups are checked at once. An invocation of a Worker has six connections. */
const maxLanes = 6;
const checkTimeoutMs = 5000;

/**
 * Returns a note if the group was never written, but the bucket has backups of a lost group with its name, as in a new
 * deployment. Otherwise returns null.
 *
 * The cron trigger must not back up such a group. Its empty state would become the newest backup, and the backups with
 * the keys would expire.
 */
export async function awaitedRestore(group: string, archive: Archive, revision: number): Promise<BackupOutcome | null> {
  if (revision > 1) return null;
  const states = (await archive.list()).map(lastOf);
  const [newest] = states;
  if (newest === undefined || states.every((state) => state.revision <= revision)) return null;
  // If the newest backup is of the empty group, an operator has made it by hand, and so has accepted the loss.
  const awaitsRestore = newest.revision > revision;
  return {
    group,
    backup: { atMs: awaitsRestore ? newest.timeMs : Date.now(), epoch: archive.epoch, awaitsRestore },
    backupFailed: false,
  };
}

/** Skips a group that does not respond, because health reports that by itself. */
export async function noteAwaitedRestores(cluster: ClusterClient, env: Env, groups: readonly string[]): Promise<void> {
  const bucket = env.RAFT_BACKUPS;
  if (bucket === undefined) return;
  const check = async (group: string): Promise<void> => {
    const target = deploymentTarget(env, group, checkTimeoutMs);
    const { revision } = await new StoreClient(cluster, target).query("status", { kind: "status" });
    if (revision > 1) return;
    const note = await awaitedRestore(group, await openArchive(cluster, target, bucket), revision);
    if (note !== null) await noteBackups(env, [note]);
  };
  await mapInLanes(groups, (group) => check(group).catch(returning()), { maxLanes });
}

export async function noteRestored({ env, group }: Target): Promise<void> {
  const { backup } = (await readBackupNote(env, group)) ?? {};
  if (backup?.awaitsRestore === true) await noteBackups(env, [{ group, backup: { ...backup, awaitsRestore: false } }]);
}
