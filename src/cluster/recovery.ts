/** Restarts a group from one survivor after the permanent loss of the majority. */

import { internalPath, type NodeStatus } from "../protocol/calls.ts";
import { parseJson } from "../protocol/json.ts";
import { type RecoverAnswer, recoveryConfirmation, type RecoverRequest } from "../protocol/membership.ts";
import type { ClusterClient, NodeAnswer } from "./cluster-client.ts";
import { ApiError, ignoring, isMembershipRefusal, notUnderstood, sentenceOf } from "./errors.ts";
import { readRecord } from "./groups/deletion.ts";
import { askStatus, maxStatusMs, reportGroup } from "./routing/node-status.ts";
import { hasWorkingMajority } from "./system-health.ts";
import type { Target } from "./target.ts";

/** How long a majority has to respond. An election around the world is shorter. */
const maxProofMs = 12_000;
/** The record of members may be lost as well. */
const maxRecordMs = 2000;

export interface Recovery {
  /** The survivor. */
  readonly node: string;
  /** Whether to go on although another node has a newer log, or knows that the survivor was removed. */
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
  const patient = { ...target, timeoutMs: maxStatusMs };
  const { recorded, everyone } = await askEveryone(cluster, patient, node);
  const { statuses } = await reportGroup(cluster, patient);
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
  const responding = [...statuses, ...everyone.filter(({ id }) => !statuses.some((status) => status.id === id))];
  if (!force) {
    checkNewest(survivor, responding);
    checkStillMember(survivor, responding);
  }
  const untold = [...responding.flatMap(({ members }) => members.map(({ id }) => id)), ...recorded];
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

/**
 * Asks the survivor, the listed and the recorded nodes, and every node that a response names. The members that an isolate knows may all have been
 * removed, and a former member may be the only one that knows their successors.
 */
async function askEveryone(
  cluster: ClusterClient,
  target: Target,
  survivor: string,
): Promise<{ readonly recorded: readonly string[]; readonly everyone: readonly NodeStatus[] }> {
  const asked = new Set<string>();
  const everyone: NodeStatus[] = [];
  const ask = async (id: string): Promise<void> => {
    if (asked.has(id)) return;
    asked.add(id);
    const status = await askStatus(cluster, target, id);
    if (status === undefined) return;
    everyone.push(status);
    await Promise.all(status.members.map((member) => ask(member.id)));
  };
  const known = [survivor, ...[...target.members, ...cluster.members(target)].map(({ id }) => id)];
  const askRecorded = async (): Promise<readonly string[]> => {
    const recorded = (await readRecord(cluster, { ...target, timeoutMs: maxRecordMs })) ?? [];
    await Promise.all(recorded.map(ask));
    return recorded;
  };
  const [recorded] = await Promise.all([askRecorded(), Promise.all(known.map(ask))]);
  return { recorded, everyone };
}

/** A node may have missed its removal, or a recovery. The writes since then are on other nodes, even if none of them responds. */
function checkStillMember(survivor: NodeStatus, statuses: readonly NodeStatus[]): void {
  if (survivor.standing !== "member") return;
  const witness = statuses.find((other) => knowsRemoval(other, survivor));
  if (witness === undefined) return;
  const later = witness.members.map(({ id }) => id).join(", ");
  const cause = `According to ${witness.id}, the group has gone on without ${survivor.id}, on ${later}.`;
  throw new ApiError("newer_survivor", `${cause} Recover one of these, or use force=true to give up their writes.`);
}

function knowsRemoval({ id: witness, groupId, standing, members, log }: NodeStatus, survivor: NodeStatus): boolean {
  const isOmitted = members.length > 0 && members.every(({ id }) => id !== survivor.id);
  if (groupId !== survivor.groupId || !isOmitted) return false;
  // A removed node may have been told of members that its own log does not show.
  const isMissed = standing === "removed" && survivor.members.some(({ id }) => id === witness);
  return isMissed || log.appliedIndex >= survivor.log.appliedIndex;
}

function checkNewest(survivor: NodeStatus, statuses: readonly NodeStatus[]): void {
  if (isRebuilding(survivor)) {
    const message = `The state of ${survivor.id} differs from the former majority's. Recover another node, or use force=true.`;
    throw new ApiError("newer_survivor", message);
  }
  const newer = statuses.filter((other) => other.isEmptied !== true && isNewer(other, survivor));
  if (newer.length === 0) return;
  const sound = newer.filter((other) => other.standing === "member" && !isRebuilding(other));
  const flaw = newer.some(isRebuilding) ? "Its state differs from the former majority's." : "It is not a member.";
  const [named, advice] =
    sound.length > 0
      ? [sound, "Recover that node, or use force=true."]
      : [newer, `${flaw} Use force=true to give up the writes that only it has.`];
  throw new ApiError("newer_survivor", `${named.map(({ id }) => id).join(", ")} has a newer log. ${advice}`);
}

function isRebuilding({ divergence }: NodeStatus): boolean {
  return divergence?.state === "rebuilding";
}

/** A later generation is newer. Within one, the log is compared as in elections (Raft paper, section 5.4.1). */
function isNewer({ log: one, standing, generation }: NodeStatus, { log: other, ...survivor }: NodeStatus): boolean {
  if (standing === "fenced" || standing === "superseded") return false;
  if (generation !== survivor.generation) return generation > survivor.generation;
  return one.lastTerm > other.lastTerm || (one.lastTerm === other.lastTerm && one.lastIndex > other.lastIndex);
}
