/**
 * Deletes a group that no directory lists, such as a replicated object or a group of a user's state machine, and
 * creates it again.
 *
 * For a group of the store, the directory records a deletion before any node is erased. Here the nodes themselves are
 * the only record: an erased node keeps the epoch of its deletion, and refuses calls with it. A creation reads that
 * number, and starts the new group with the next one. The order of the steps must ensure that silent nodes can't keep
 * running the old group beside the new one.
 */

import { internalPath, type MemberSpecification, type NodeStatus } from "../../../protocol/calls.ts";
import { type DeletedRefusal, epochOf, memberRecord } from "../../../protocol/membership.ts";
import { readStatus } from "../../../protocol/read-status.ts";
import type { Target } from "../../access/target.ts";
import { ApiError } from "../../base/errors.ts";
import type { ClusterClient } from "../../client/cluster-client.ts";
import { foundGroup } from "./creation.ts";
import { deleteRegionalRecords, findNodes, readRecord } from "./deletion.ts";

/** How long a deletion or a creation waits for a node that does not respond. */
const silenceMs = 5000;

/**
 * Erases all nodes of the group. An erased node does not remember the members, so `createUnlisted` can't find out later
 * which nodes were voters. It relies on a rule that this function keeps: once any node is erased, no other node is a
 * majority by itself.
 */
export async function eraseUnlisted(cluster: ClusterClient, target: Target): Promise<void> {
  const found = await findNodes(cluster, target);
  const nodes = found.nodes.filter((id) => id !== memberRecord.node);
  const { statuses, deletedEpochs, silent } = await survey(cluster, target, nodes);
  if (deletedEpochs.length === 0 && silent.length > 0 && (silent.length > 1 || !hasOthers(found.voters, silent))) {
    const message = `Nothing was erased: ${silent.join(", ")} did not respond, and could keep serving this object. Call delete() again later. restore() needs no deletion.`;
    throw new ApiError("node_unreachable", message, { ambiguous: false });
  }
  // The next group of this name takes its generation from this epoch. Isolates ignore a generation below the one that
  // they know, so the epoch must also reach that of any forced recovery.
  const epoch = Math.max(
    found.epoch,
    found.generation,
    ...deletedEpochs,
    ...statuses.map(({ generation }) => generation),
  );
  const hasJoined = nodes.some((id) => !target.members.some((member) => member.id === id));
  const alone = statuses.filter(isOnlyVoter).map(({ id }) => id);
  // The record of members, an object beside the nodes, is needed to find former nodes. So it is deleted last.
  for (const ids of [alone, nodes.filter((id) => !alone.includes(id)), [memberRecord.node]]) {
    const missed = await eraseNodes(cluster, target, ids, epoch);
    if (missed.length === 0) continue;
    throw new ApiError(
      "node_unreachable",
      `${missed.join(", ")} did not respond, and may still have data. Call delete() again.`,
      { ambiguous: true },
    );
  }
  if (hasJoined) await deleteRegionalRecords(cluster, target, { epoch });
}

function hasOthers(voters: readonly string[] | null, silent: readonly string[]): boolean {
  return voters?.some((id) => !silent.includes(id)) === true;
}

function isOnlyVoter({ id, members }: NodeStatus): boolean {
  return members.every((member) => member.id === id || member.role !== "voter");
}

/** Returns the nodes that did not respond. */
async function eraseNodes(
  cluster: ClusterClient,
  target: Target,
  ids: readonly string[],
  epoch: number,
): Promise<readonly string[]> {
  const attempts = await Promise.all(ids.map((id) => cluster.askNode(target, id, internalPath.delete, { epoch })));
  return ids.filter((_, at) => attempts[at]?.kind !== "answer");
}

async function survey(
  cluster: ClusterClient,
  target: Target,
  ids: readonly string[],
): Promise<{ readonly statuses: NodeStatus[]; readonly deletedEpochs: number[]; readonly silent: string[] }> {
  const attempts = await Promise.all(ids.map((id) => cluster.askNode(briefly(target), id, internalPath.status, {})));
  return {
    statuses: attempts.flatMap((attempt) => (attempt.kind === "answer" ? (readStatus(attempt.body) ?? []) : [])),
    deletedEpochs: attempts.flatMap((attempt) =>
      attempt.kind === "refusal" && attempt.refusal.code === "deleted"
        ? [(attempt.refusal as DeletedRefusal).epoch]
        : [],
    ),
    silent: ids.filter((_, at) => {
      const attempt = attempts[at];
      return attempt?.kind === "unreachable" && attempt.reason !== "empty";
    }),
  };
}

function briefly(target: Target): Target {
  return { ...target, timeoutMs: Math.min(target.timeoutMs, silenceMs) };
}

/**
 * Continues the last deletion until no majority of the deleted group is left, and returns the epoch of that deletion.
 * Returns null if the group was not deleted.
 */
async function settleDeletion(cluster: ClusterClient, target: Target): Promise<number | null> {
  const founders = target.members.map(({ id }) => id);
  const recorded = await readRecord(cluster, briefly(target));
  const nodes = [...new Set([...founders, ...(recorded ?? [])])];
  const { statuses, deletedEpochs } = await survey(cluster, target, nodes);
  if (deletedEpochs.length === 0) return null;
  const epoch = Math.max(...deletedEpochs);
  const living = Math.max(0, ...statuses.map(({ groupId }) => epochOf(groupId)));
  // A new group of this name already runs. Its creation is repeated only while it may have no leader yet.
  if (living > epoch) return living === epoch + 1 && !statuses.some(({ role }) => role === "leader") ? epoch : null;
  const missed = await eraseNodes(cluster, briefly(target), nodes, epoch);
  if (recorded !== null && missed.length <= 1) return epoch;
  const silent = recorded === null ? "The record of its nodes" : missed.join(", ");
  const message = `${silent} did not respond, so the deleted object could keep running beside a new one. Call again later.`;
  throw new ApiError("node_unreachable", message, { ambiguous: false });
}

/**
 * Creates the group again if it was deleted, and returns whether it was. Concurrent callers need no agreement, because
 * they all derive the same new group from the deleted one.
 */
export async function createUnlisted(cluster: ClusterClient, target: Target): Promise<boolean> {
  const deletedEpoch = await settleDeletion(cluster, target);
  if (deletedEpoch === null) return false;
  const epoch = deletedEpoch + 1;
  const ids = (role: MemberSpecification["role"]): string[] =>
    target.members.filter((member) => member.role === role).map(({ id }) => id);
  const founding = {
    generation: epoch,
    startMs: 1,
    voters: ids("voter"),
    learners: ids("learner"),
  };
  await foundGroup(cluster, () => target, { epoch, founding }, true);
  return true;
}
