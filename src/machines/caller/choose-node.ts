/**
 * Gives all nodes of a group the state of the one that an operator has chosen.
 *
 * The chosen node leads, and rebuilds the others one after another, as it would an outvoted node. They keep their logs and
 * stay members, so no acknowledged command is lost, and an interrupted call leaves at most one node waiting.
 */

import type { Target } from "../../group/base/target.ts";
import { ApiError, returning } from "../../group/base/errors.ts";
import { askStatus } from "../../group/administration/node-status.ts";
import { internalPath, type NodeStatus } from "../../node/protocol/calls.ts";
import { type ChoiceRequest, disputePath } from "../../node/protocol/disputes.ts";
import { clientOf } from "../../group/client/binding-clients.ts";
import { transferMsPerByte } from "../../group/routing/retry-policy.ts";
import { callOnce, explaining, persist } from "./transfer-calls.ts";

export async function chooseNode(target: Target, chosen: string): Promise<void> {
  const { members, store } = await requireVoter(target, chosen).catch(explaining("No node was chosen."));
  const stepMs = target.timeoutMs + transferMsPerByte * store.bytes;
  const replaceAll = async (): Promise<void> => {
    const others = members.map(({ id }) => id).filter((id) => id !== chosen);
    const statuses = await Promise.all(others.map((id) => patientStatusOf(target, id).catch(returning())));
    const responding = others.filter((_, at) => !(statuses[at] instanceof ApiError));
    for (const id of responding) {
      await persist(target, async (attempt) => callOnce(attempt, id, disputePath.choose, await lead(attempt, chosen)));
      await awaitEnd(target, chosen, id, "rebuilding", stepMs);
    }
    for (const id of [chosen, ...responding]) await awaitEnd(target, chosen, id, "disputed", target.timeoutMs);
    // The group serves again by now, so that such a node can be replaced.
    for (const status of statuses) if (status instanceof ApiError) throw status;
  };
  const advice = "Repeat the call. If a node stays down, replace it instead.";
  await replaceAll().catch(explaining(`Not every node has the state of ${chosen} yet.`, advice, true));
}

export async function queryNode(target: Target, id: string, query: Uint8Array): Promise<Uint8Array<ArrayBuffer>> {
  // A call would create the object of any other name.
  await requireMember(target, id);
  return (await persist(target, (attempt) => callOnce(attempt, id, disputePath.query, query))).slice();
}

async function requireMember(target: Target, id: string): Promise<NodeStatus> {
  const { status } = await clientOf(target).leaderStatus(target);
  if (status.members.some((member) => member.id === id)) return status;
  throw new ApiError("invalid_parameter", `${id} is not a node of this group.`);
}

async function requireVoter(target: Target, chosen: string): Promise<NodeStatus> {
  const leader = await requireMember(target, chosen);
  if (!leader.members.some(({ id, role }) => id === chosen && role === "voter")) {
    throw new ApiError("invalid_parameter", `${chosen} is not a voter. Promote it first.`);
  }
  if ((await patientStatusOf(target, chosen)).divergence?.state === "rebuilding") {
    throw new ApiError("invalid_parameter", `The state of ${chosen} is being replaced by that of another node.`);
  }
  return leader;
}

/** Makes the chosen node the leader, and wakes the group. */
async function lead(target: Target, chosen: string): Promise<ChoiceRequest> {
  const { status } = await clientOf(target).leaderStatus(target);
  if (status.id !== chosen) {
    // The next attempt finds out whether it has succeeded.
    await clientOf(target).askNode(target, status.id, internalPath.transfer, { to: chosen });
    throw new ApiError("timeout", `${chosen} does not become the leader.`);
  }
  const request = { chosen, term: status.term };
  await callOnce(target, chosen, disputePath.choose, request);
  return request;
}

/** Waits until a node has left this state, and keeps the chosen node leading meanwhile. */
function awaitEnd(target: Target, chosen: string, id: string, state: string, totalMs: number): Promise<void> {
  const look = async (attempt: Target): Promise<void> => {
    if ((await statusOf(attempt, id)).divergence?.state !== state) return;
    await lead(attempt, chosen);
    throw new ApiError("timeout", `The state of ${id} is still ${state}.`);
  };
  return persist(target, look, totalMs);
}

function patientStatusOf(target: Target, id: string): Promise<NodeStatus> {
  return persist(target, (attempt) => statusOf(attempt, id));
}

async function statusOf(target: Target, id: string): Promise<NodeStatus> {
  const status = await askStatus(clientOf(target), target, id);
  if (status === undefined) throw new ApiError("node_unreachable", `${id} does not respond.`);
  return status;
}
