/**
 * Brings the directory up to an entry from a backup, as far as the nodes of the group agree.
 *
 * A backup of the system group has the directory of groups as it was then. Since that time a group may have been
 * deleted or created again, and an entry that is wrong about that could erase its data. So a restore does not copy the
 * entries. It advances each one only to a later stage (`stageOf`), and only after it has asked the group's nodes which
 * epoch they run.
 */

import { epochOf } from "../../../../node/protocol/membership.ts";
import type { ClusterClient } from "../../../../group/client/cluster-client.ts";
import { ApiError, ignoring, returning } from "../../../../group/base/errors.ts";
import { reportGroup } from "../../../../group/administration/node-status.ts";
import { StoreClient } from "../../store.ts";
import { type Target, within } from "../../../../group/base/target.ts";
import { finishDeletion } from "./deletion.ts";
import { GroupDirectory, type GroupEntry } from "./directory.ts";

/** Grows with each creation and each deletion of a group with this name. -1 for an unknown name. */
export function stageOf({ present, deleted }: Partial<GroupEntry>): number {
  return Math.max(present ? 2 * (present.epoch ?? 0) : -1, deleted ? 2 * deleted.epoch + 1 : -1);
}

/**
 * Advances the directory's entry towards `saved`, and returns the entry that the directory has afterwards. It never
 * returns to an earlier stage, and never marks a group with data as deleted.
 *
 * @param endsRights whether the existing tokens and users lose their rights to the group if the entry shows a deletion.
 * They then count as created before that deletion
 */
export async function reconcile(
  cluster: ClusterClient,
  target: Target,
  saved: GroupEntry,
  endsRights = true,
): Promise<GroupEntry> {
  const directory = new GroupDirectory(cluster, target);
  for (;;) {
    const entry = await directory.find(target.group);
    if (stageOf(entry) >= stageOf(saved)) return entry;
    const next = await confirmed(cluster, target, saved);
    if (stageOf(next) <= stageOf(entry)) return entry;
    const formerEpoch = next.deleted?.epoch ?? next.present?.formerEpoch ?? (next.present?.epoch ?? 0) - 1;
    // The rights end before the entry changes, because a repeated call would find nothing to do after that change.
    if (endsRights && formerEpoch >= 0) {
      const hasOnlyLostEntry = stageOf(entry) < 0 && (await readLife(cluster, target)).epoch > formerEpoch;
      await directory.endRights(target.group, formerEpoch, !hasOnlyLostEntry);
    }
    const merged = { ...next, unfinished: entry.unfinished ?? next.unfinished };
    if (!(await directory.replace(target.group, entry, merged))) continue;
    if (merged.deleted !== null) await finishDeletion(cluster, within(target, maxCheckMs), directory, merged);
    return merged;
  }
}

/** Leaves out a `founding` and an unfinished deletion that the nodes don't confirm, because both would erase data. */
async function confirmed(cluster: ClusterClient, target: Target, saved: GroupEntry): Promise<GroupEntry> {
  const savedEpoch = Math.floor(stageOf(saved) / 2);
  const { epoch, hasDeleted } = await readLife(cluster, target);
  // A group that runs under a deleted name is a successor, and must not have the backups of the deleted one.
  const own = saved.present ? savedEpoch : Math.max(savedEpoch + 1, Math.floor(Date.now() / 1000));
  const formerEpoch = saved.present ? saved.present.formerEpoch : savedEpoch;
  const present = epoch > savedEpoch ? { epoch } : { epoch: own, ...(formerEpoch !== undefined && { formerEpoch }) };
  const living = { present, deleted: null, unfinished: null };
  const deleted = { present: null, deleted: { ...saved.deleted, epoch: savedEpoch }, unfinished: null };
  // An unfinished deletion is kept here only if it concerns an earlier group than the one on the nodes.
  const unfinished = (saved.unfinished?.epoch ?? epoch) < epoch ? saved.unfinished : null;
  if (2 * epoch >= stageOf(saved)) return { ...living, unfinished };
  if (hasDeleted) return { ...deleted, unfinished: saved.unfinished };
  // The nodes are those of a new deployment, or they don't respond.
  if (stageOf(saved) !== stageOf(deleted)) return living;
  // If the nodes have writes, they run a successor: a new group under the deleted name. Recording a successor can't be
  // undone, so a group that does not respond must not count as a successor.
  if (await isWritten(cluster, target)) return living;
  // The nodes must be told of the deletion. Otherwise they would accept writes that no trigger backs up, and that a new
  // group of this name erases.
  return { ...deleted, unfinished: { epoch: savedEpoch, nodes: target.members.map(({ id }) => id) } };
}

/** The highest epoch of a group that a node runs, or -1, and whether a node has deleted its group. */
export async function readLife(
  cluster: ClusterClient,
  target: Target,
): Promise<{ readonly epoch: number; readonly hasDeleted: boolean }> {
  const group = await reportGroup(cluster, target).catch(ignoring("group_deleted"));
  return {
    epoch: Math.max(-1, ...(group?.statuses ?? []).map(({ groupId }) => epochOf(groupId))),
    hasDeleted: group?.nodes.some(({ report }) => "reason" in report && report.reason === "deleted") ?? true,
  };
}

/** Long enough for the first election of a group. */
const maxCheckMs = 3000;

/**
 * Asks the group itself whether it was ever written to, because the directory learns of a group only a moment after its
 * first use. True if the group does not respond.
 */
export async function hasWrites(cluster: ClusterClient, target: Target): Promise<boolean> {
  const answer = await isWritten(cluster, within(target, maxCheckMs)).catch(returning());
  if (answer instanceof ApiError && answer.code === "group_not_found") throw answer;
  return answer !== false;
}

async function isWritten(cluster: ClusterClient, target: Target): Promise<boolean> {
  return (await new StoreClient(cluster, target).query("status", { kind: "status" })).revision > 1;
}
