/**
 * Opens the backups that belong to a group, and not to an earlier one of its name.
 *
 * The bucket has one folder for each name, so it may also have the backups of a deleted group. The admin of a new group
 * with that name must not read them. The two groups are distinguished by their epochs.
 */

import { authorized, requireRole, requireWholeDeployment } from "../../service/access/access.ts";
import type { ClusterClient } from "../../../group/client/cluster-client.ts";
import { ApiError, returning } from "../../../group/base/errors.ts";
import { GroupDirectory } from "../../service/system/groups/directory.ts";
import { permitWhole } from "../../service/access/guard.ts";
import { readLife, reconcile } from "../../service/system/groups/reconciliation.ts";
import { defaultGroup, type Target } from "../../../group/base/target.ts";
import { systemGroup } from "../../../support/settings/env.ts";
import { Archive, type Owner } from "./archive.ts";

/**
 * Opens the group's archive for the caller of a request. Backups contain all keys of their group, so this throws unless
 * the caller is an admin with access to all of them.
 *
 * @param isFormer whether to open the backups of the deleted groups that had this name before
 */
export async function permittedArchive(cluster: ClusterClient, target: Target, isFormer = false): Promise<Archive> {
  const { env, group } = target;
  const mayUseFormer = await authorized(target, async (access) => {
    requireRole(access, "admin", "use backups");
    permitWhole(access);
    if (isFormer) requireWholeDeployment(access);
    return access === undefined || access.groups.includes("*");
  });
  if (env.RAFT_BACKUPS === undefined) {
    throw new ApiError("misconfigured", "The Worker's configuration has no bucket with the binding RAFT_BACKUPS.");
  }
  // If the epoch of the last deleted group is unknown, `formerEpoch` defaults to the current epoch. The archive then
  // attributes no backup to that deleted group.
  const { epoch, formerEpoch = epoch, isDeleted, isCertain } = await readLastGroup(cluster, target, peekLife);
  if (!isCertain && !mayUseFormer) {
    const message =
      "The directory or the nodes of this group are not responding, so its backups can't be distinguished from those of a deleted group.";
    throw new ApiError("unavailable", `${message} Retry the request, or ask an administrator of all groups.`);
  }
  // A caller gets here for a deleted group only if its token is meant for the next group of this name.
  if (isDeleted && !mayUseFormer) throw new ApiError("group_deleted", "This group was deleted.");
  if (!isFormer) return new Archive(env.RAFT_BACKUPS, group, { epoch, isCertain });
  // Until a new group takes the name, all backups are of former ones.
  const former = isDeleted ? { epoch: Number.POSITIVE_INFINITY, formerEpoch: epoch } : { epoch, formerEpoch };
  return new Archive(env.RAFT_BACKUPS, group, { ...former, isCertain });
}

/** A call to the nodes of an unused name would create its group, and a caller may have mistyped the name. */
async function peekLife(cluster: ClusterClient, target: Target): ReturnType<typeof readLife> {
  const isUnused = target.mustExist !== true && (await cluster.isUnused(target));
  return isUnused ? { epoch: 0, hasDeleted: false } : await readLife(cluster, target);
}

/** The backups of the last group with this name, for the Worker's own use. */
export async function openArchive(cluster: ClusterClient, target: Target, bucket: R2Bucket): Promise<Archive> {
  const { epoch, isCertain } = await readLastGroup(cluster, target);
  return new Archive(bucket, target.group, { epoch, isCertain });
}

/**
 * Gives a group the epoch of the last backups of its name, when it is restored from them in a new deployment. Returns
 * whether the epoch has changed.
 *
 * The directory must have that epoch. Otherwise later backups of the system group would show this group's tokens and
 * users as those of a deleted group. The tokens and users that exist at this point may really be those of the deleted
 * group, so they lose their rights.
 *
 * @param isDue whether the restore continues these backups; throws if it will be refused
 */
export async function adoptEpoch(
  cluster: ClusterClient,
  target: Target,
  isDue: () => Promise<boolean>,
): Promise<boolean> {
  const bucket = target.env.RAFT_BACKUPS;
  if (bucket === undefined) return false;
  const epoch = await new Archive(bucket, target.group, { epoch: 0, isCertain: false }).lastEpoch();
  if (epoch === 0) return false;
  const known = await readLastGroup(cluster, target);
  if (known.epoch >= epoch || known.isDeleted || !known.isCertain) return false;
  if (!(await isDue())) return false;
  await reconcile(cluster, target, { present: { epoch }, deleted: null, unfinished: null });
  return true;
}

/** The epoch of the last group with this name, which may be deleted. */
export async function readEpoch(cluster: ClusterClient, target: Target): Promise<number> {
  return (await readLastGroup(cluster, target)).epoch;
}

/** The epoch of the last group with this name that a user has deleted. Undefined if there is none, or if that is not certain. */
export async function readDeletedEpoch(cluster: ClusterClient, target: Target): Promise<number | undefined> {
  const { epoch, formerEpoch, isDeleted, isCertain } = await readLastGroup(cluster, target);
  if (!isCertain) return undefined;
  return isDeleted ? epoch : formerEpoch;
}

/**
 * Reads the epoch from the directory and from the nodes, and takes the higher one. The directory can be behind after
 * its forced recovery, and the nodes can be behind in a new deployment.
 */
async function readLastGroup(
  cluster: ClusterClient,
  target: Target,
  askNodes = readLife,
): Promise<Owner & { readonly isDeleted: boolean }> {
  // These two can't be deleted.
  if (target.group === defaultGroup || target.group === systemGroup) {
    return { epoch: 0, isCertain: true, isDeleted: false };
  }
  const [entry, life] = await Promise.all([
    target.directoryError ?? new GroupDirectory(cluster, target).find(target.group).catch(returning()),
    askNodes(cluster, target).catch(returning()),
  ]);
  const ofNodes = life instanceof ApiError ? -1 : life.epoch;
  if (entry instanceof ApiError) {
    // Backups must continue while the directory has no leader.
    if (ofNodes < 0) throw entry;
    return { epoch: ofNodes, isCertain: false, isDeleted: false };
  }
  const { present, deleted } = entry;
  const listed = present?.epoch ?? deleted?.epoch ?? 0;
  if (ofNodes > listed) return { epoch: ofNodes, isCertain: true, isDeleted: false };
  const isCertain = ofNodes >= 0 || (deleted !== null && !(life instanceof ApiError) && life.hasDeleted);
  return { epoch: listed, formerEpoch: present?.formerEpoch, isCertain, isDeleted: deleted !== null };
}
