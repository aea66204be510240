/**
 * Restarts a group from one survivor after the permanent loss of the majority.
 *
 * The survivor becomes the only voter of a new generation of the group. Writes that it has missed are lost. So
 * `recoverGroup` first tries to prove that the recovery is wrong: it makes a linearizable read, and meanwhile asks
 * every node that it can find. It refuses if a majority is alive. Without `force`, it also refuses if another node has
 * a newer log.
 */

import { internalPath, type NodeStatus } from "../../node/protocol/calls.ts";
import { parseJson } from "../../support/json/json.ts";
import {
  epochOf,
  memberRecord,
  type RecoverAnswer,
  type RecoverRequest,
  recoveryConfirmation,
} from "../../node/protocol/membership.ts";
import { awaitUpTo, Backoff } from "../../support/time/time.ts";
import type { ClusterClient, NodeAnswer } from "../client/cluster-client.ts";
import { ApiError, ignoring, isMembershipRefusal, notUnderstood, withPeriod } from "../base/errors.ts";
import { readMemberRecord } from "../administration/recorded-nodes.ts";
import { askStatus, hasWorkingMajority, maxStatusMs, reportGroup } from "../administration/node-status.ts";
import { walkMembers } from "../routing/health/member-walk.ts";
import { regionalRecords } from "../routing/node-client.ts";
import { noAnswer } from "../client/all-members.ts";
import type { Target } from "../base/target.ts";

/** How long a majority has to respond. An election around the world is shorter. */
const maxProofMs = 12_000;
/** How long one read of a record of members may take. The record may be lost together with the majority. */
const maxRecordMs = 2000;
/** These pauses give about ten calls to each node within the default timeout. */
const firstPauseMs = 100;
const maxPauseMs = 800;

export interface Recovery {
  /** The survivor. */
  readonly node: string;
  /** Whether to go on although another node has a newer log, or knows that the survivor was removed. */
  readonly force: boolean;
  /**
   * The query for the linearizable read that tests whether the group is alive. Any query of the target's `machine` will
   * do. A target without one needs none.
   */
  readonly probe?: Uint8Array | undefined;
}

/** Throws an `ApiError` if a majority responds. */
export async function recoverGroup(
  cluster: ClusterClient,
  target: Target,
  { node, force, probe }: Recovery,
): Promise<Partial<RecoverAnswer> & Pick<NodeAnswer, "position">> {
  const proofMs = Math.min(target.timeoutMs / 2, maxProofMs);
  const read = proveAlive(cluster, { ...target, timeoutMs: proofMs }, probe);
  // Other errors, such as `overloaded`, come from a group that is alive.
  const proof = read.catch(ignoring("no_leader", "timeout", "unavailable"));
  // A short timeout must not make living nodes look lost.
  const patient = { ...target, timeoutMs: maxStatusMs };
  const [proved, { recorded, hasRecord, seen, missed }] = await Promise.all([
    proof,
    askEveryone(cluster, patient, node, proof),
  ]);
  const { nodes, unanswered, statuses: last } = await reportGroup(cluster, patient);
  const latest = new Map([...seen, ...last.map((status) => [status.id, status] as const)]);
  const statuses = nodes.flatMap(({ member }) => latest.get(member.id) ?? []);
  const survivor = statuses.find(({ id }) => id === node);
  // An earlier request may have recovered this node, and its response may have been lost. The group is then alive with
  // this one member. That is no reason to refuse, and the node repeats its response.
  const isRecoveredAlone =
    survivor?.standing === "member" && survivor.generation > epochOf(survivor.groupId) && survivor.members.length === 1;
  if (proved !== undefined && !isRecoveredAlone) {
    throw new ApiError(
      "group_alive",
      "A majority of this group is responding, so there is nothing to recover. Change its members instead.",
    );
  }
  if (proofMs < maxProofMs && !isRecoveredAlone && hasWorkingMajority(statuses)) {
    const cause = "A majority of this group is responding, and may be slow or in an election.";
    const advice = `If it stays without a leader, retry the request with a timeout of ${(2 * maxProofMs) / 1000} s.`;
    throw new ApiError("group_alive", `${cause} ${advice}`);
  }
  const steady = last.filter(({ id }) => !missed.has(id));
  if (!force && !isRecoveredAlone && hasWorkingMajority(statuses) && !hasWorkingMajority(steady)) {
    const cause = "A majority of this group is responding, but some calls to it fail.";
    throw new ApiError(
      "group_alive",
      ({ force: flag }) => `${cause} Wait for its regions, or use ${flag} to give it up.`,
    );
  }
  if (survivor === undefined) {
    const own = unanswered.filter(({ member }) => member.id === node);
    throw noAnswer(own, `${node} is not responding, or is not a member.`, "node_unreachable");
  }
  const responding = [...latest.values()];
  if (!force) {
    checkNewest(survivor, responding);
    checkStillMember(survivor, responding);
  }
  // A node without a log learns the epoch of its group from the record of members. Without that, the recovery would
  // have the epoch of the first group of this name. If the group was created again since, its nodes would return and
  // replace the recovered one.
  if (survivor.log.lastIndex === 0 && !hasRecord) {
    const cause = `${node} has no log, and the record of members that names its group is not responding.`;
    throw new ApiError("node_unreachable", `${cause} Recover a node with a log, or wait for the record.`);
  }
  const untold = [...responding.flatMap(({ members }) => members.map(({ id }) => id)), ...recorded];
  const request: RecoverRequest = { node, confirm: recoveryConfirmation, groupId: survivor.groupId, untold };
  const attempt = await cluster.askNode(target, node, internalPath.recover, request);
  if (attempt.kind === "refusal") {
    const { code, message } = attempt.refusal;
    throw new ApiError(isMembershipRefusal(code) ? code : "unavailable", withPeriod(message));
  }
  if (attempt.kind !== "answer") throw new ApiError("node_unreachable", `${node} did not respond in time.`);
  const answer = (parseJson(attempt.body) ?? {}) as Partial<RecoverAnswer>;
  if (answer.groupId === undefined) throw notUnderstood({ position: attempt.position });
  return { ...answer, position: attempt.position };
}

/**
 * Resolves if the group has a working leader. A user's state machine must not get the library's query, so the leader of
 * such a group is only asked to confirm that it leads.
 */
async function proveAlive(cluster: ClusterClient, target: Target, probe?: Uint8Array): Promise<NodeAnswer> {
  const read = target.machine && probe && (await cluster.query(target, probe).catch(ignoring("misconfigured")));
  return read ?? (await cluster.confirm(target));
}

interface Search {
  readonly recorded: readonly string[];
  /** Whether the main record has responded. */
  readonly hasRecord: boolean;
  /** The last status of each node that has responded. */
  readonly seen: ReadonlyMap<string, NodeStatus>;
  /** The nodes that have missed a call. */
  readonly missed: ReadonlySet<string>;
}

/**
 * Asks the survivor, the listed and the recorded nodes, and every node that a response names. The members that an isolate knows may all have been
 * removed, and a former member may be the only one that knows their successors. A sick region fails part of its calls, so they are
 * repeated until `end` settles.
 */
async function askEveryone(
  cluster: ClusterClient,
  target: Target,
  survivor: string,
  end: Promise<unknown>,
): Promise<Search> {
  const [missed, seen] = [new Set<string>(), new Map<string, NodeStatus>()];
  const ended = Promise.allSettled([end]).then(() => true);
  const repeat = async (attempt: () => Promise<boolean>): Promise<void> => {
    const backoff = new Backoff(firstPauseMs, maxPauseMs);
    while (!(await attempt())) if ((await awaitUpTo(ended, backoff.nextMs())) === true) return;
  };
  const ask = (id: string, follow: (named: readonly string[]) => void): Promise<void> =>
    repeat(async () => {
      const status = await askStatus(cluster, target, id);
      if (status === undefined) missed.add(id);
      else seen.set(id, status);
      follow(status?.members.map((member) => member.id) ?? []);
      return status !== undefined && status.standing !== "member";
    });
  const read = new Map<string, readonly string[]>();
  // The main record may be incomplete.
  const records = [memberRecord.node, ...regionalRecords.map(({ id }) => id)].map(async (name) => {
    await repeat(async () => {
      const record = await readMemberRecord(cluster, { ...target, timeoutMs: maxRecordMs }, name);
      if (record !== null) read.set(name, record);
      return record !== null;
    });
    return read.get(name) ?? [];
  });
  const listed = [...target.members, ...cluster.members(target)].map(({ id }) => id);
  await walkMembers({ seeds: [survivor, ...listed], records, ask });
  return { recorded: [...read.values()].flat(), hasRecord: read.has(memberRecord.node), seen, missed };
}

/** A node may have missed its removal, or a recovery. The writes since then are on other nodes, even if none of them responds. */
function checkStillMember(survivor: NodeStatus, statuses: readonly NodeStatus[]): void {
  if (survivor.standing !== "member") return;
  const witness = statuses.find((other) => knowsRemoval(other, survivor));
  if (witness === undefined) return;
  const later = witness.members.map(({ id }) => id).join(", ");
  const cause = `According to ${witness.id}, the group has gone on without ${survivor.id}, on ${later}.`;
  throw new ApiError(
    "newer_survivor",
    ({ force }) => `${cause} Recover one of these, or use ${force} to give up their writes.`,
  );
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
    const cause = `The state of ${survivor.id} differs from the former majority's.`;
    throw new ApiError("newer_survivor", ({ force }) => `${cause} Recover another node, or use ${force}.`);
  }
  const newer = statuses.filter((other) => other.isEmptied !== true && isNewer(other, survivor));
  if (newer.length === 0) return;
  const sound = newer.filter((other) => other.standing === "member" && !isRebuilding(other));
  const flaw = newer.some(isRebuilding) ? "Its state differs from the former majority's." : "It is not a member.";
  const cause = `${(sound.length > 0 ? sound : newer).map(({ id }) => id).join(", ")} has a newer log.`;
  throw new ApiError("newer_survivor", ({ force }) =>
    sound.length > 0
      ? `${cause} Recover that node, or use ${force}.`
      : `${cause} ${flaw} Use ${force} to give up the writes that only it has.`,
  );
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
