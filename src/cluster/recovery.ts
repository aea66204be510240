/** Restarts a group from one survivor after the permanent loss of the majority. */

import { internalPath, type NodeStatus } from "../protocol/calls.ts";
import { parseJson } from "../protocol/json.ts";
import { type RecoverAnswer, recoveryConfirmation, type RecoverRequest } from "../protocol/membership.ts";
import type { ClusterClient, NodeAnswer } from "./cluster-client.ts";
import { ApiError, ignoring, isMembershipRefusal, notUnderstood, sentenceOf } from "./errors.ts";
import { readRecord } from "./groups/deletion.ts";
import { maxStatusMs, reportGroup } from "./routing/node-status.ts";
import { hasWorkingMajority } from "./system-health.ts";
import { type Target, within } from "./target.ts";

/** How long a majority has to respond. An election around the world is shorter. */
const maxProofMs = 12_000;
/** The record of members may be lost as well. */
const maxRecordMs = 2000;

export interface Recovery {
  /** The survivor. */
  readonly node: string;
  /** Whether to go on although another node has a newer log. */
  readonly force: boolean;
  /** Any query of the group's state machine. */
  readonly probe: Uint8Array;
}

/** Throws an `ApiError` if a majority responds. */
export async function recoverGroup(
  cluster: ClusterClient,
  target: Target,
  { node, force, probe }: Recovery,
): Promise<Partial<RecoverAnswer> & Pick<NodeAnswer, "position">> {
  const proofMs = Math.min(target.timeoutMs / 2, maxProofMs);
  const read = cluster.query({ ...target, timeoutMs: proofMs }, probe);
  // Other errors, such as `overloaded`, come from a group that is alive.
  const isAlive = (await read.catch(ignoring("no_leader", "timeout", "unavailable"))) !== undefined;
  // A short timeout must not make living nodes look lost.
  const { statuses } = await reportGroup(cluster, { ...target, timeoutMs: maxStatusMs });
  const survivor = statuses.find(({ id }) => id === node);
  // The response to an earlier request may have been lost: in that case the node repeats it.
  const isRecoveredAlone = survivor?.standing === "member" && survivor.generation > 0 && survivor.members.length === 1;
  if (isAlive && !isRecoveredAlone) {
    throw new ApiError(
      "group_alive",
      "A majority of this group is responding, so there is nothing to recover. Change its members instead.",
    );
  }
  if (proofMs < maxProofMs && !isRecoveredAlone && hasWorkingMajority(statuses)) {
    const cause = "A majority of this group is responding, and may be slow or in an election.";
    const advice = `If it stays without a leader, repeat the request with a timeout of ${(2 * maxProofMs) / 1000} s.`;
    throw new ApiError("group_alive", `${cause} ${advice}`);
  }
  if (survivor === undefined) throw new ApiError("node_unreachable", `${node} is not responding, or is not a member.`);
  if (!force) checkNewest(survivor, statuses);
  const recorded = await readRecord(cluster, within(target, maxRecordMs));
  const untold = [...statuses.flatMap(({ members }) => members.map(({ id }) => id)), ...(recorded ?? [])];
  const request: RecoverRequest = { node, confirm: recoveryConfirmation, groupId: survivor.groupId, untold };
  const attempt = await cluster.askNode(target, node, internalPath.recover, request);
  if (attempt.kind === "refusal") {
    const { code, message } = attempt.refusal;
    throw new ApiError(isMembershipRefusal(code) ? code : "unavailable", sentenceOf(message));
  }
  if (attempt.kind !== "answer") throw new ApiError("node_unreachable", `${node} did not respond in time.`);
  const answer = (parseJson(attempt.body) ?? {}) as Partial<RecoverAnswer>;
  if (answer.groupId === undefined) throw notUnderstood({ position: attempt.position });
  return { ...answer, position: attempt.position };
}

function checkNewest(survivor: NodeStatus, statuses: readonly NodeStatus[]): void {
  if (isRebuilding(survivor)) {
    const message = `The state of ${survivor.id} differs from the former majority's. Recover another node, or use force=true.`;
    throw new ApiError("newer_survivor", message);
  }
  const newer = statuses.filter((other) => other.isEmptied !== true && isNewer(other, survivor));
  if (newer.length === 0) return;
  const sound = newer.filter((other) => !isRebuilding(other));
  const [named, advice] =
    sound.length > 0
      ? [sound, "Recover that node, or use force=true."]
      : [newer, "Its state differs from the former majority's. Use force=true to give up the writes that only it has."];
  throw new ApiError("newer_survivor", `${named.map(({ id }) => id).join(", ")} has a newer log. ${advice}`);
}

function isRebuilding({ divergence }: NodeStatus): boolean {
  return divergence?.state === "rebuilding";
}

/** A later generation is newer. Within one, the log is compared as in elections (Raft paper, section 5.4.1). */
function isNewer({ log: one, standing, generation }: NodeStatus, { log: other, ...survivor }: NodeStatus): boolean {
  if (standing !== "member") return false;
  if (generation !== survivor.generation) return generation > survivor.generation;
  return one.lastTerm > other.lastTerm || (one.lastTerm === other.lastTerm && one.lastIndex > other.lastIndex);
}
