/** Finds the group of a node that has lost its storage, before the node creates another group alone. */

import { type Env, readMembers } from "../../env.ts";
import { internalPath, type NodeStatus, type Refusal, refusalStatus } from "../../protocol/calls.ts";
import { parseJson } from "../../protocol/json.ts";
import type { NodeId } from "../../raft/entry.ts";
import { messageOf } from "../refusals.ts";
import { callObject } from "../transport/peer-calls.ts";
import { firstConfiguration } from "./identity.ts";
import { recordMembers } from "./member-record.ts";

/**
 * Returns the status of a member that has the group's log, or null for a new group. If a node that may have the log
 * does not respond, it returns an error message. Only the single voter of a new group needs this check: any other
 * founder needs votes, and nodes that know its name by another storage refuse them.
 */
export async function findExistingGroup(env: Env, group: string, node: NodeId): Promise<NodeStatus | null | string> {
  const { voters, learners } = firstConfiguration(readMembers(env));
  if (voters.length > 1 || voters[0] !== node) return null;
  try {
    // The first group of a name has the epoch 0, and this one has no other id yet.
    const recorded = await recordMembers(env, { group, groupId: "" }, learners);
    const asked = recorded.filter((id) => id !== node).map((id) => askStatus(env, group, id));
    const answers = await Promise.allSettled(asked);
    const holder = answers.find((answer) => answer.status === "fulfilled" && holdsLog(answer.value));
    if (holder?.status === "fulfilled") return holder.value;
    // Rejects if any call has failed.
    await Promise.all(asked);
    return null;
  } catch (error) {
    return `This node cannot tell whether the group already exists: ${messageOf(error)}.`;
  }
}

function holdsLog(status: NodeStatus | null): boolean {
  return status?.standing === "member" && status.log.lastIndex > 0;
}

/** Returns null for an object without a node. */
async function askStatus(env: Env, group: string, node: NodeId): Promise<NodeStatus | null> {
  const { status, by, body } = await callObject(env.RAFT_NODE, { group, node }, internalPath.status, statusTimeoutMs);
  if (status === refusalStatus) {
    if ((parseJson(body) as Partial<Refusal> | null | undefined)?.code === "deleted") throw new Error("it was deleted");
    return null;
  }
  if (by !== node) throw new Error(`${node} does not respond`);
  // Only nodes set that header.
  return parseJson(body) as NodeStatus;
}

const statusTimeoutMs = 5000;
