/** Checks that no other node of a group keeps deleted data: each member is up to date, and each former one is empty. */

import type { NodeId } from "../../raft/entry.ts";
import type { Env } from "../../support/settings/env.ts";
import type { GroupMembership } from "../membership/group-membership.ts";
import { askStatus, askToEmpty, DeletedNodeError, recordMembers } from "../membership/member-record.ts";
import type { NodeStatus } from "../protocol/calls.ts";
import { supersedes } from "../storage/identity.ts";

export interface Visit {
  readonly membership: GroupMembership;
  /** The entry that each member must have. */
  readonly index: number;
  /** Whether the nodes that a forced recovery has left behind are emptied too. */
  readonly emptiesSuperseded: boolean;
  /** Waits until this node has applied all that is committed, and returns that index. Null without a majority. */
  catchUp(): Promise<number | null>;
}

/** Returns false if a node may still have deleted data, as when it does not respond. */
export async function visitOtherNodes(env: Env, visit: Visit): Promise<boolean> {
  const { identity, members, first } = visit.membership;
  const recorded = await recordMembers(env, identity, []).catch(() => null);
  const ids = new Set([...members.map(({ id }) => id), ...first.voters, ...first.learners, ...(recorded ?? [])]);
  ids.delete(identity.node);
  const visits = [...ids].map((id) =>
    visitNode(env, id, visit).catch((error: unknown) => error instanceof DeletedNodeError),
  );
  return (await Promise.all(visits)).every(Boolean) && recorded !== null;
}

async function visitNode(env: Env, id: NodeId, visit: Visit): Promise<boolean> {
  const { membership } = visit;
  const { group, groupId } = membership.identity;
  const isMember = (): boolean => membership.members.some((member) => member.id === id);
  const status = await askStatus(env, group, id);
  if (status === null || status.log.lastIndex === 0) return true;
  if (isMember()) return status.log.lastIndex >= visit.index;
  const isSuperseded = visit.emptiesSuperseded && supersedes(groupId, status.groupId);
  if (status.groupId !== groupId && !isSuperseded) return true;
  // The node may have joined again, which this node knows only once it has caught up.
  const appliedIndex = await visit.catchUp();
  if (appliedIndex === null || isMember()) return false;
  return await askToEmpty(env, status, isSuperseded ? indexAfter(status) : appliedIndex, membership.members);
}

/** The indexes of two groups can't be compared. If the node joins this group, it gets another storage. */
function indexAfter({ log }: NodeStatus): number {
  return log.lastIndex + 1;
}
