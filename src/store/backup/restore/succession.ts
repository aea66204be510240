/**
 * Prepares a group to replace another one.
 *
 * Suppose that the backup of `shop` has revision 5,000, and a payment service has seen the fencing token 4,990. Its
 * keys are restored into a new group, whose revisions begin at 1. The next lock there would get a token such as 12,
 * which the service refuses as outdated. Later the group would issue 4,990 again, and an old ETag could match a
 * different value.
 *
 * Continuing at 5,001 is not enough, because `shop` may have reached 5,300 since its backup, and may still be running
 * or be out of reach. So the new group continues at a revision that is taken from the clock, at 1,000 revisions a
 * millisecond. No group writes that fast, so `shop` does not reach it by writing.
 *
 * The new group would also start on the deployment's default nodes, even if `shop` had five voters in other regions. So
 * an empty group takes over the nodes and the settings in the backup.
 */

import type { ClusterClient } from "../../../group/client/cluster-client.ts";
import { placeGroup } from "../../../group/administration/placement.ts";
import { SentWrites } from "../../../group/client/sent-writes.ts";
import type { Found } from "../../service/answers.ts";
import { outcomeOf } from "../../service/store.ts";
import type { Target } from "../../../group/base/target.ts";
import { showsEffect } from "../../service/answers.ts";
import { encodeCommand } from "../../model/command-codec.ts";
import { maxRaisedRevision } from "../../model/limits.ts";
import { internalPath, type MemberSpecification, type NodeStatus } from "../../../node/protocol/calls.ts";
import { type ChangeRequest, type GroupSettings, numbersPerMs } from "../../../node/protocol/membership.ts";
import { setMarks } from "../archive/marks.ts";

/** The nodes and the settings of a group in a backup. */
export interface GroupSetup {
  readonly nodes: readonly MemberSpecification[];
  readonly settings: GroupSettings;
}

async function readSetup(cluster: ClusterClient, target: Target): Promise<GroupSetup> {
  return setupOf((await cluster.leaderStatus(target)).status);
}

export function setupOf({ members, settings: all }: NodeStatus): GroupSetup {
  const { marks: _, ...settings } = all;
  const nodes = members.map(({ id, role, locationHint }) => ({
    id,
    role,
    ...(locationHint !== undefined && { locationHint }),
  }));
  return { nodes, settings };
}

/**
 * Gives a group the nodes and the settings of another group. It changes each only if the group still has the
 * deployment's defaults.
 */
export async function adoptSetup(
  cluster: ClusterClient,
  target: Target,
  { nodes, settings }: GroupSetup,
): Promise<void> {
  const present = await readSetup(cluster, target);
  if (Object.keys(present.settings).length === 0 && Object.keys(settings).length > 0) {
    const change: ChangeRequest = { changes: [], force: false, settings };
    await cluster.administer(target, internalPath.members, change);
  }
  // If an earlier attempt was interrupted, the group can have both default nodes and nodes from the backup.
  const isKnown = ({ id }: MemberSpecification): boolean => [...target.members, ...nodes].some((one) => one.id === id);
  const hasDefaults = target.members.every(({ id }) => present.nodes.some((one) => one.id === id));
  if (nodes.length > 0 && hasDefaults && present.nodes.every(isKnown)) {
    await placeGroup(cluster, target, nodes, "replace");
  }
}

/** Names the nodes that a group has in other regions than those of this setup. An object can't move. */
export async function regionWarnings(
  cluster: ClusterClient,
  target: Target,
  { nodes }: GroupSetup,
): Promise<readonly string[]> {
  const present = await readSetup(cluster, target);
  return present.nodes.flatMap(({ id, locationHint }) => {
    const former = nodes.find((one) => one.id === id)?.locationHint ?? locationHint;
    if (former === locationHint) return [];
    return `The node ${id} was in ${former} and is now in ${locationHint ?? "no chosen region"}: replace it to move it back.`;
  });
}

/**
 * Raises the revisions of a group, and with them its fencing tokens and entity tags, above those of another group.
 *
 * @param revision see `raisedRevision`
 */
export async function raiseRevision(cluster: ClusterClient, target: Target, revision: number): Promise<void> {
  // The time of the restore is recorded in the group first, because once the group is raised, a repeated restore no
  // longer calls this function.
  await setMarks(cluster, target, { restoredMs: Date.now() });
  await skipTo(cluster, target, revision);
}

/**
 * Like `raiseRevision`, but for a group that does not take the other group's place. Its history, watches, leases and
 * bookmarks stay valid.
 */
export async function skipTo(cluster: ClusterClient, target: Target, revision: number): Promise<void> {
  const command = encodeCommand({ body: { kind: "raise", revision }, idempotency: null });
  // The command changes no key, so it must not make a later error of the request ambiguous, and gets a `SentWrites` of
  // its own. The generations are copied, so that it still can't reach a group that has since replaced the target.
  const writes = new SentWrites(showsEffect);
  for (const [group, generation] of target.writes?.generations ?? []) writes.generations.set(group, generation);
  outcomeOf("timer", await cluster.propose({ ...target, writes }, command, true));
}

/**
 * Returns the revision to raise a group to, given the revision that the other group has `reached`. It is taken from the
 * clock, which runs faster than any group writes. So the other group's revisions stay below it, even its future
 * revisions.
 */
export function raisedRevision(reached: number): number {
  return Math.min(maxRaisedRevision, Math.max(reached, Date.now() * numbersPerMs));
}

/** Whether a group has neither keys nor a history that higher revisions could end. */
export function isUnused({ keys, revision, compactRevision }: Found<"status">): boolean {
  return keys === 0 && revision <= Math.max(1, compactRevision);
}
