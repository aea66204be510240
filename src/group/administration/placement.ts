/** Founds a group on its first nodes, and moves a group to the wanted nodes. */

import { internalPath, type MemberSpecification, type NodeStatus, type Refusal } from "../../node/protocol/calls.ts";
import {
  additionOf,
  type ChangeRequest,
  epochOf,
  type Founding,
  type FoundRequest,
  regionConflict,
  type RequestedChange,
} from "../../node/protocol/membership.ts";
import { pause } from "../../support/time/time.ts";
import type { ClusterClient } from "../client/cluster-client.ts";
import { ApiError, ignoring, withPeriod } from "../base/errors.ts";
import { statusIn } from "../routing/transport/node-call.ts";
import { askUntil, isMajority } from "./node-status.ts";
import { failureMessages } from "../routing/refusals.ts";
import { countdown, type Target, within } from "../base/target.ts";

/** How long the creation waits for a founder that does not respond. */
const founderMs = 3000;

/**
 * Creates the founders, and waits until a majority of them has a leader. The group itself creates a founder that was away.
 *
 * @param awaitsAll whether to wait for every founder, so that the group tolerates a fault from its first write
 */
export async function foundGroup(
  cluster: ClusterClient,
  timed: () => Target,
  request: FoundRequest & { readonly founding: Founding },
  awaitsAll: boolean,
): Promise<void> {
  const { voters, learners } = request.founding;
  const target = within(timed(), founderMs);
  const isEnough = (founded: readonly string[]): boolean => !awaitsAll && isMajority(founded, voters);
  const { reason } = await callFounders(cluster, target, [...voters, ...learners], request, isEnough);
  // A node that the call has not reached still reports the deletion of the former group.
  const leader = await cluster.leaderStatus(timed()).catch(ignoring("group_deleted"));
  // Nodes that have missed the deletion too still have a leader of the former group.
  if (leader === undefined || epochOf(leader.status.groupId) < request.epoch) throw new ApiError("unavailable", reason);
}

/**
 * Calls the nodes at the same time, until enough of them have the group or all calls have ended. `reason` says why others do not.
 *
 * @param isEnough is called each time another node has the group
 */
export async function callFounders(
  cluster: ClusterClient,
  target: Target,
  ids: readonly string[],
  request: FoundRequest,
  isEnough: (founded: readonly string[]) => boolean,
): Promise<{ readonly founded: readonly string[]; readonly reason: string }> {
  const founded: string[] = [];
  let reason: string = failureMessages.unavailable;
  await askUntil(cluster, target, ids, { path: internalPath.found, request }, (id, result) => {
    if (result.kind === "refusal") reason = reasonOf(result.refusal);
    if (statusIn(result) === undefined) return false;
    founded.push(id);
    return isEnough(founded);
  });
  return { founded, reason };
}

function reasonOf({ code, message }: Refusal): string {
  if (code !== "deleted") return withPeriod(message);
  return "The group was deleted again. Retry the request.";
}

/** Throws if a wanted node has the id of a known one, and another region. Call it before any change of the group. */
export function refuseMoves(known: readonly MemberSpecification[], wanted: readonly MemberSpecification[] = []): void {
  for (const { id, locationHint = null } of known) {
    const conflict = regionConflict(id, locationHint, wanted.find((one) => one.id === id)?.locationHint);
    if (conflict !== null) throw new ApiError("region_conflict", conflict, { isConclusive: true });
  }
}

/** How often the leader is asked whether new voters have caught up. */
const pollMs = 50;

/** A former change is still in progress, or its response was lost. The next status shows it. */
const inProgress = ignoring("change_pending", "joint_change", "transferring", "member_exists");

/**
 * Changes the members until the group has the wanted ones. New nodes get their votes when they have caught up, and only then
 * are others removed. Throws an `ApiError` if that takes longer than the target's time: a repeated call continues.
 *
 * @param mode `add` keeps other members. `force` is `replace` for nodes that may have outdated data of this group, which is deleted
 */
export async function placeGroup(
  cluster: ClusterClient,
  target: Target,
  wanted: readonly MemberSpecification[],
  mode: "add" | "replace" | "force",
): Promise<NodeStatus> {
  const remaining = countdown(target);
  for (;;) {
    const timed = remaining();
    const { status } = await cluster.leaderStatus(timed);
    const changes = nextChanges(status, wanted, mode);
    if (changes === null) return status;
    const request: ChangeRequest = { changes, force: mode !== "replace", ifGroupId: status.groupId };
    const changed =
      changes.length === 0
        ? undefined
        : await cluster.administer(timed, internalPath.members, request).catch(inProgress);
    if (changed === undefined) await pause(pollMs);
  }
}

/** Returns the changes to make now, none while new voters catch up, and null at the end. */
function nextChanges(
  { members }: NodeStatus,
  wanted: readonly MemberSpecification[],
  mode: "add" | "replace" | "force",
): readonly RequestedChange[] | null {
  const presentOf = (id: string): NodeStatus["members"][number] | undefined => members.find((one) => one.id === id);
  const added = wanted.flatMap((member): RequestedChange[] => {
    const { id, role } = member;
    const present = presentOf(id);
    if (present?.role === role || present?.promoting === true) return [];
    if (present !== undefined) return [{ action: role === "voter" ? "promote" : "demote", id }];
    return [additionOf(member, mode !== "add")];
  });
  if (added.length > 0) return added;
  if (wanted.some(({ id }) => presentOf(id)?.promoting === true)) return [];
  const others = mode === "add" ? [] : members.filter(({ id }) => !wanted.some((one) => one.id === id));
  return others.length === 0 ? null : others.map(({ id }) => ({ action: "remove", id }));
}
