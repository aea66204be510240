/**
 * Creates a node in the storage of an object: at its first use, when a leader asks it to join, or in place of a deleted
 * group.
 *
 * Each storage gets a random id, because a node that has lost its storage has lost its votes, and must not count as the
 * same member. A node that is found to be such a case is fenced: it never takes part, and only refers callers to the
 * members.
 */

import { type Env, identifiersIn, readMembers } from "../../support/settings/env.ts";
import { internalPath, type NodeStatus } from "../protocol/calls.ts";
import { parseJson } from "../../support/json/json.ts";
import {
  epochOf,
  type Founding,
  type FoundRequest,
  type JoinRequest,
  type MembershipStatus,
  overrideEnding,
} from "../protocol/membership.ts";
import { simpleConfiguration, wholeGroup } from "../../raft/configuration.ts";
import type { NodeId } from "../../raft/entry.ts";
import { groupAttributesWith } from "../storage/attributes.ts";
import type { NodeName } from "../storage/storage.ts";
import { callObject } from "../transport/peer-calls.ts";
import {
  firstConfiguration,
  firstGroupId,
  foundedGroupId,
  newIdentity,
  startIndexOf,
  supersedes,
} from "../storage/identity.ts";
import type { Survivor } from "./recovery.ts";

export type Tables = Pick<Survivor, "storage" | "membership">;

/**
 * Creates a node of a new group, as wrangler.toml lists it.
 * If the group already exists, the node has lost its storage: it does not participate, and refers to the members.
 *
 * @param existing the status of a member that has the group's log; null for a new group
 */
export function bootstrap(
  { storage, membership }: Tables,
  env: Env,
  name: NodeName,
  existing: NodeStatus | null,
): void {
  const configuration = firstConfiguration(readMembers(env));
  storage.transaction(() => {
    storage.create(newIdentity(name, firstGroupId(name.group, configuration)), configuration);
    membership.create(false, configuration);
    if (existing === null) return;
    const reason = `${existing.id} already has the log of this group: this storage was created after the original was lost`;
    membership.saveRetirement({ standing: "fenced", reason, leader: existing.leader, members: existing.members });
  });
}

/**
 * Creates a node that waits to become a member. It starts with the group's first configuration, and gets the rest from
 * the log or a snapshot. It starts no election until the group has added this very storage as a member.
 */
export function join({ storage, membership }: Tables, name: NodeName, request: JoinRequest): void {
  const first = simpleConfiguration(request.first.voters, request.first.learners);
  storage.transaction(() => {
    storage.create(newIdentity(name, request.groupId), first);
    membership.create(true, first);
    for (const [id, storageId] of Object.entries(request.storageIds)) membership.savePeer(id, storageId);
  });
}

/** Former members that a joining node must notify of a recovery. */
export function readUntold(request: unknown): readonly string[] {
  return identifiersIn((request as Partial<JoinRequest>).untold);
}

/** How an object that already has a node reacts to a request to join. The last three decisions refuse it. */
export type JoinDecision = "keep" | "replace" | "other group" | "knows more" | "later group";

/**
 * Decides whether a joining object keeps its node:
 *
 * - A node that already waits for the same group keeps its storage: the leader repeats a request whose answer was lost.
 * - A node that the group has removed, or that has no data, is replaced. But not by a request from before its removal, which
 *   may arrive late: voters that do not know of the removal still need its vote.
 * - A node of a deleted group is replaced.
 * - Data that may still be needed is kept.
 * - A leader from before a recovery gets no node of the recovered group, not even with `force`: its own group has
 *   ended.
 */
export function decideJoin(node: ExistingNode, { groupId, appliedIndex, force }: JoinRequest): JoinDecision {
  if (supersedes(node.groupId, groupId)) return "later group";
  if (epochOf(node.groupId) < epochOf(groupId)) return "replace";
  if (node.standing === "removed" && node.groupId === groupId && node.appliedIndex > appliedIndex) return "knows more";
  if (node.standing === "removed" || node.standing === "fenced" || node.standing === "superseded") return "replace";
  if (node.groupId !== groupId) return force || node.lastIndex === 0 ? "replace" : "other group";
  if (node.standing === "joining") return "keep";
  // This node still considers itself a member. The leader's log is further, and there the node is not a member.
  return node.appliedIndex < appliedIndex ? "replace" : "knows more";
}

/** Explains why an object does not become a new node, and how to proceed. */
export function joinRefusal(decision: Exclude<JoinDecision, "keep" | "replace">, node: string): string {
  const reasons = {
    "other group": `has data of another group with this name.${overrideEnding("node_in_use")}`,
    "knows more": "may still be needed as a member, and has applied at least as many entries as the leader. Try again.",
    "later group": "belongs to a later recovery of this group, which does not include the leader.",
  };
  return `${node} ${reasons[decision]}`;
}

export interface ExistingNode {
  readonly groupId: string;
  readonly standing: MembershipStatus;
  readonly appliedIndex: number;
  readonly lastIndex: number;
}

/**
 * Creates a founder in an empty storage. Everything except the storage's id follows from the arguments. So all founders
 * start with the same configuration, and the group needs a majority from its first entry on. Must run in a transaction.
 */
export function found(
  { storage, membership, machine }: Survivor,
  name: NodeName,
  { epoch, founding, awaitsImport, awaitsRows, awaitsKeys }: FoundRequest & { readonly founding: Founding },
): void {
  const configuration = simpleConfiguration(founding.voters, founding.learners);
  const [index, term] = [startIndexOf(founding), 1];
  storage.create(newIdentity(name, foundedGroupId(name.group, epoch, founding)), configuration);
  const closed = awaitsKeys === true ? { closed: 1, awaitsPrefix: 1 } : undefined;
  const marks = awaitsImport === true ? { awaitsImport } : closed;
  const attributes = marks && { [wholeGroup]: groupAttributesWith(configuration, undefined, marks) };
  storage.restore({ index, term, timeMs: 0, configuration: { ...configuration, ...(attributes && { attributes }) } });
  storage.saveHardState({ term, vote: null });
  membership.create(false, configuration);
  membership.saveRecovery({ made: null, untold: [] });
  machine.recreated?.(index);
  if (awaitsRows === true) machine.awaitRows?.();
}

/** Returns whether the object has a node of this epoch after the call. */
export async function callFounder(
  env: Env,
  group: string,
  id: NodeId,
  request: FoundRequest,
): Promise<"founded" | "none" | "unknown"> {
  const hint = readMembers(env).find((member) => member.id === id)?.locationHint;
  const call = callObject(env.RAFT_NODE, { group, node: id, hint }, internalPath.found, callTimeoutMs, {
    body: JSON.stringify(request),
  });
  const response = await call.catch(() => null);
  if (response?.status !== 200 || response.by !== id) return "unknown";
  return parseJson(response.body) === null ? "none" : "founded";
}

const callTimeoutMs = 3000;
