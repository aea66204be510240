/**
 * Creates a group, also anew after its deletion.
 *
 * The first group of a name needs little: its nodes create themselves at the first call, and the name is then added to
 * the directory in the system group. A deleted name is harder, because erased nodes refuse calls, and nodes that have
 * missed the deletion may still serve the old data. So the directory first records a `Founding`: the numbers with which
 * the new group begins, and its first nodes, the founders. The new group is the successor of the deleted one, and has a
 * higher epoch.
 */

import { placementError } from "../../../../support/settings/env.ts";
import { stampOf } from "../../../model/operations.ts";
import type { MemberSpecification } from "../../../../node/protocol/calls.ts";
import { memberRecord, startMsAfter } from "../../../../node/protocol/membership.ts";
import { pause } from "../../../../support/time/time.ts";
import { maxRecordAgeMs } from "../record-cache.ts";
import type { ClusterClient } from "../../../../group/client/cluster-client.ts";
import { ApiError, groupDeleted } from "../../../../group/base/errors.ts";
import { idsOf } from "../../../../group/administration/node-status.ts";
import { readTimeMs } from "../../past-lifetimes.ts";
import { StoreClient } from "../../store.ts";
import { countdown, type Target, within } from "../../../../group/base/target.ts";
import { systemTarget } from "../../store-target.ts";
import { usersKey } from "../users/user-record.ts";
import { finishDeletion } from "./deletion.ts";
import { type DeletedGroup, GroupDirectory, type GroupEntry } from "./directory.ts";
import { readLife } from "./reconciliation.ts";
import { callFounders, foundGroup, placeGroup } from "../../../../group/administration/placement.ts";

/**
 * Creates a group unless it exists. A repeated call continues after the last completed step.
 *
 * @param again whether a group may take the name of a deleted one
 * @param isClosed whether such a group refuses calls until a restore into it has finished
 */
export async function createGroup(
  cluster: ClusterClient,
  target: Target,
  again: boolean,
  isClosed = false,
): Promise<void> {
  const { group } = target;
  const timed = countdown(target);
  const briefly = (): Target => within(timed(), formerMs);
  const directory = new GroupDirectory(cluster, target);
  let hasDecided = false;
  for (;;) {
    const entry = await directory.find(group);
    const { present, deleted } = entry;
    const { founding, creating = false, awaitsKeys = false, ...created } = { epoch: 0, ...present };
    const { epoch } = created;
    if (deleted !== null) {
      // If this call has already recorded a creation and now finds a deletion, that deletion is the later request, and
      // stays in force.
      if (!again || hasDecided) throw groupDeleted();
      const misplaced = placementError(target.env);
      if (misplaced !== null) throw new ApiError("misconfigured", misplaced.message);
      // A directory that has lost entries may not know of a later group, which a new one would erase.
      const living = Math.max(epoch, (await readLife(cluster, timed())).epoch);
      if (living > deleted.epoch) {
        await directory.replace(group, entry, { ...entry, present: { ...present, epoch: living }, deleted: null });
        continue;
      }
      await awaitFormerNodes(cluster, briefly(), directory, entry);
      const successor = { ...successorOf(deleted, target.members), ...(isClosed && { awaitsKeys: true as const }) };
      const next = { ...entry, present: successor, deleted: null };
      hasDecided = await directory.replace(group, entry, next);
    } else if (founding !== undefined || creating) {
      if (founding === undefined) await continueEarlierCreation(cluster, timed, epoch);
      else await foundGroup(cluster, timed, { epoch, founding, awaitsKeys }, hasDecided);
      await directory.replace(group, entry, { ...entry, present: created });
    } else {
      // The nodes of a new group create themselves.
      await cluster.leaderStatus(timed());
      // A node of the deleted group that is not a founder is not replaced by the new group. Unless it is erased, it
      // goes on serving the isolates that know it.
      await finishDeletion(cluster, briefly(), directory, entry);
      return await directory.register([group]);
    }
  }
}

/** How long a creation waits for nodes of the deleted group. */
const formerMs = 1000;

/**
 * Continues the deletion, and throws `unavailable` unless the nodes that it has not reached are harmless. They must not
 * serve the former group beside the new one. So they may be only a minority of its voters. Each must also be a founder,
 * which the new group replaces by itself, or a node that was no longer a member and so takes no write.
 */
async function awaitFormerNodes(
  cluster: ClusterClient,
  target: Target,
  directory: GroupDirectory,
  entry: GroupEntry,
): Promise<void> {
  const remaining = await finishDeletion(cluster, target, directory, entry);
  const { voters = [], members = remaining } = entry.unfinished ?? {};
  const isMinority = voters.filter((id) => remaining.includes(id)).length * 2 < voters.length;
  const mayStay = (node: string): boolean =>
    node !== memberRecord.node && (!members.includes(node) || target.members.some(({ id }) => id === node));
  const others = remaining.filter((node) => !isMinority || !mayStay(node));
  if (others.length === 0) return;
  const message = `The deletion has not reached ${others.join(", ")} yet. Retry the request when they respond.`;
  throw new ApiError("unavailable", message);
}

/**
 * Returns the entry of a new group whose epoch, generation and first log index are above those of the deleted group.
 */
function successorOf(
  { epoch: lastEpoch, generation = 0, lastIndex = 0, awaitsRepetition }: DeletedGroup,
  members: readonly MemberSpecification[],
): GroupEntry["present"] {
  // The numbers are taken from the clock. So none is used twice, even if the directory was lost or no node reported its
  // numbers.
  const nowMs = Date.now();
  const epoch = Math.max(lastEpoch + 1, generation + 1, Math.floor(nowMs / 1000));
  const founding = {
    generation: epoch,
    startMs: startMsAfter(lastIndex, nowMs),
    voters: idsOf(members, "voter"),
    learners: idsOf(members, "learner"),
  };
  return { epoch, formerEpoch: lastEpoch, founding, ...(awaitsRepetition && { awaitsRepetition }) };
}

/** 0.2.0 may have begun the group on one node alone. The nodes find out, and that group then gets the others. */
async function continueEarlierCreation(cluster: ClusterClient, timed: () => Target, epoch: number): Promise<void> {
  const { members } = timed();
  const { founded, reason } = await callFounders(cluster, timed(), idsOf(members, "voter"), { epoch }, () => true);
  if (founded.length === 0) throw new ApiError("unavailable", reason);
  await placeGroup(cluster, timed(), members, "add");
}

/**
 * Waits until no isolate remembers a token or user of a deleted group, which would open its successor.
 *
 * @param tokenKey that of the most recently changed token that has lost the group. Null for none
 */
export async function outwaitFormerAccess(
  cluster: ClusterClient,
  { env, group, timeoutMs, keepAlive }: Target,
  tokenKey: Uint8Array | null,
): Promise<void> {
  const store = new StoreClient(cluster, systemTarget(env, timeoutMs, keepAlive));
  const lastChanges = [usersKey(group), ...(tokenKey === null ? [] : [tokenKey])].map(async (key) => {
    const { items } = await store.query("history", { kind: "history", key, before: 0, limit: 1, withValues: false });
    return items.flatMap(({ update }) => (update === undefined ? [] : stampOf(update)));
  });
  const timesMs = (await Promise.all(lastChanges)).flat();
  if (timesMs.length === 0) return;
  // The cluster time is never faster than a clock, so the wait is never too short.
  const nowMs = await readTimeMs(store.ask, 0);
  await pause(Math.max(0, Math.min(maxRecordAgeMs, Math.max(...timesMs) + maxRecordAgeMs - nowMs)));
}
