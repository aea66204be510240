/** The configuration of a group: its members and their roles. */

import type { NodeId } from "./entry.ts";

/**
 * The members of a group. In a joint configuration, `outgoing` holds the old voters, and every decision needs a
 * majority of both `voters` and `outgoing` (Raft paper, section 6).
 */
export interface Configuration {
  /** The members that vote and whose majority commits. Empty on a node that does not know its group yet. */
  readonly voters: readonly NodeId[];
  /** The old voters in a joint configuration; empty otherwise. */
  readonly outgoing: readonly NodeId[];
  /** The members that receive the log but do not vote (thesis, section 4.2.1). */
  readonly learners: readonly NodeId[];
  /** The old voters that become learners when the group leaves the joint configuration. */
  readonly learnersNext: readonly NodeId[];
  /** Whether the leader leaves the joint configuration automatically. */
  readonly autoLeave: boolean;
  /** The learners that the leader promotes to voters as soon as they have caught up. */
  readonly promoting: readonly NodeId[];
  /** The host's data about each member, by its id, and about the whole group (`wholeGroup`); opaque to the protocol. */
  readonly attributes: Readonly<Record<NodeId, string>>;
}

/**
 * Stands for the group itself in place of a member's id. Its attributes are changed by its "removal". To releases that do
 * not know it, this is the removal of an unknown node, which changes nothing.
 */
export const wholeGroup = "";

export function simpleConfiguration(voters: readonly NodeId[], learners: readonly NodeId[] = []): Configuration {
  return { voters, outgoing: [], learners, learnersNext: [], autoLeave: false, promoting: [], attributes: {} };
}

export function isJoint(configuration: Configuration): boolean {
  return configuration.outgoing.length > 0;
}

/** Returns the ids of all nodes that receive the log, sorted. */
export function members({ voters, outgoing, learners }: Configuration): readonly NodeId[] {
  return [...new Set([...voters, ...outgoing, ...learners])].sort();
}

/** Whether a node receives the log. */
export function isMember({ voters, outgoing, learners }: Configuration, id: NodeId): boolean {
  return voters.includes(id) || outgoing.includes(id) || learners.includes(id);
}

/** Whether a node votes, in either half of a joint configuration. */
export function isVoter({ voters, outgoing }: Configuration, id: NodeId): boolean {
  return voters.includes(id) || outgoing.includes(id);
}
