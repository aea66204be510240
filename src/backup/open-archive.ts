/** Opens the backups that belong to a group, and not to an earlier one of its name. */

import { authorized, requireRole, requireWholeDeployment } from "../cluster/access/access.ts";
import type { ClusterClient } from "../cluster/cluster-client.ts";
import { ApiError } from "../cluster/errors.ts";
import { GroupDirectory } from "../cluster/groups/directory.ts";
import { permitWhole } from "../cluster/access/guard.ts";
import { readMemberStatus } from "../cluster/routing/node-status.ts";
import { defaultGroup, type Target } from "../cluster/target.ts";
import { systemGroup } from "../env.ts";
import { epochOf } from "../protocol/membership.ts";
import { Archive } from "./archive.ts";

/**
 * Throws for a caller that may not use the backups, which have all keys of their group.
 *
 * @param isFormer whether to open those of the deleted groups that had its name before
 */
export async function permittedArchive(cluster: ClusterClient, target: Target, isFormer = false): Promise<Archive> {
  const { env, group } = target;
  await authorized(target, async (access) => {
    requireRole(access, "admin", "use backups");
    permitWhole(access);
    if (isFormer) requireWholeDeployment(access);
  });
  if (env.RAFT_BACKUPS === undefined) {
    throw new ApiError("misconfigured", "wrangler.toml has no bucket with the binding RAFT_BACKUPS.");
  }
  // If the predecessor is unknown, no backup counts as one of it.
  const { epoch, formerEpoch = epoch, isDeleted } = await readLastGroup(cluster, target);
  if (!isFormer) return new Archive(env.RAFT_BACKUPS, group, epoch);
  // Until a new group takes the name, all backups are of former ones.
  if (isDeleted === true) return new Archive(env.RAFT_BACKUPS, group, Number.POSITIVE_INFINITY, epoch);
  return new Archive(env.RAFT_BACKUPS, group, epoch, formerEpoch);
}

/** The epoch of the last group with this name, which may be deleted. */
export async function readEpoch(cluster: ClusterClient, target: Target): Promise<number> {
  return (await readLastGroup(cluster, target)).epoch;
}

async function readLastGroup(
  cluster: ClusterClient,
  target: Target,
): Promise<{ readonly epoch: number; readonly formerEpoch?: number | undefined; readonly isDeleted?: boolean }> {
  // These two can't be deleted.
  if (target.group === defaultGroup || target.group === systemGroup) return { epoch: 0 };
  try {
    const { present, deleted } = await new GroupDirectory(cluster, target).find(target.group);
    return {
      epoch: present?.epoch ?? deleted?.epoch ?? 0,
      formerEpoch: present?.formerEpoch,
      isDeleted: deleted !== null,
    };
  } catch (error) {
    // Backups must continue while the directory has no leader.
    const status = error instanceof ApiError ? await readMemberStatus(cluster, target) : null;
    if (status === null) throw error;
    return { epoch: epochOf(status.groupId) };
  }
}
