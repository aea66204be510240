/**
 * Calls the nodes of a group directly, for their statuses or for a step of its administration.
 *
 * An ordinary request goes to the leader and is retried. Health reports, deletions and recoveries instead need to know
 * what each node says, also while there is no leader.
 */

import { isLaterFormat } from "../../support/bytes/later-format.ts";
import { internalPath, type MemberSpecification, type NodeStatus } from "../../node/protocol/calls.ts";
import { isStartFailure } from "../../node/protocol/start-failure.ts";
import { pause } from "../../support/time/time.ts";
import type { ClusterClient } from "../client/cluster-client.ts";
import { groupDeleted } from "../base/errors.ts";
import { type CallResult, type GroupStatus, type NodeCall, statusIn } from "../routing/transport/node-call.ts";
import { readStatus } from "../../node/protocol/read-status.ts";
import type { NodeAttempt } from "../routing/node-client.ts";
import { noAnswer } from "../client/all-members.ts";
import { type Target, within } from "../base/target.ts";

/** Limits how long one silent node delays the report on the others. */
export const maxStatusMs = 1000;

export interface MemberReport {
  readonly member: MemberSpecification;
  /** The node's status, or the reason why it is missing, with the exception of a state machine that does not start. */
  readonly report: GroupStatus | { readonly reason: string; readonly startFailure?: string };
}

export interface GroupReport {
  readonly nodes: readonly MemberReport[];
  /** The calls without a response, for `noAnswer`. */
  readonly unanswered: readonly NodeAttempt[];
  /** The statuses of the nodes that responded. */
  readonly statuses: readonly NodeStatus[];
  /** The status of the best informed node. Undefined if none responded. */
  readonly newest: GroupStatus | undefined;
  /** The highest commit index of all nodes. */
  readonly commitIndex: number;
}

export async function reportGroup(cluster: ClusterClient, target: Target): Promise<GroupReport> {
  const look = async (): Promise<GroupReport> =>
    groupReportOf(await cluster.callAll(target, internalPath.status, maxStatusMs));
  const first = await look();
  const isEmpty = ({ standing, log }: NodeStatus): boolean => standing === "member" && log.lastIndex === 0;
  if (first.commitIndex === 0 || !first.statuses.some(isEmpty)) return first;
  // A node that has lost its storage seems new, until its peers have responded to the probe that this call has caused.
  await pause(maxStatusMs);
  return await look();
}

/** The status of the best informed node. Throws if none responds. */
export async function readNewestStatus(cluster: ClusterClient, target: Target): Promise<GroupStatus> {
  const attempts = await cluster.callAll(target, internalPath.status, maxStatusMs);
  const { newest } = groupReportOf(attempts);
  if (newest === undefined) throw noAnswer(attempts, "No node answered in time.");
  return newest;
}

function groupReportOf(attempts: readonly NodeAttempt[]): GroupReport {
  const nodes = attempts.map(({ member, attempt }) => ({ member, report: reportOf(attempt) }));
  const reports = nodes.flatMap(({ report }) => ("status" in report ? [report] : []));
  const isDeleted = nodes.some(({ report }) => "reason" in report && report.reason === "deleted");
  if (isDeleted && reports.length === 0) throw groupDeleted();
  const statuses = reports.map(({ status }) => status);
  const commitIndex = Math.max(0, ...statuses.map(({ log }) => log.commitIndex));
  const unanswered = attempts.filter(({ attempt }) => attempt.kind === "unreachable");
  return { nodes, unanswered, statuses, newest: reports.toSorted(byAuthority)[0], commitIndex };
}

function reportOf(attempt: CallResult): MemberReport["report"] {
  if (attempt.kind === "refusal") return { reason: attempt.refusal.code };
  if (attempt.kind === "unreachable" && isLaterFormat(attempt.error)) return { reason: "later_format" };
  if (attempt.kind === "unreachable" && isStartFailure(attempt.error)) {
    return { reason: attempt.reason, startFailure: attempt.error };
  }
  if (attempt.kind === "unreachable") return { reason: attempt.platform?.limit ?? attempt.reason };
  if (attempt.kind === "overloaded") return { reason: attempt.kind };
  const status = readStatus(attempt.body);
  return status === undefined ? { reason: "not_understood" } : { status, position: attempt.position };
}

/**
 * Sorts the best informed node first. Nodes that a recovery has excluded, and nodes that are not members, come last. Among the
 * others the highest term counts, then being the leader.
 */
function byAuthority({ status: one }: GroupStatus, { status: other }: GroupStatus): number {
  const belongs = ({ standing }: NodeStatus): number => Number(standing === "member");
  return (
    other.generation - one.generation ||
    belongs(other) - belongs(one) ||
    other.term - one.term ||
    Number(other.role === "leader") - Number(one.role === "leader")
  );
}

/** Undefined if the node returns no status. */
export async function askStatus(cluster: ClusterClient, target: Target, node: string): Promise<NodeStatus | undefined> {
  return statusIn(await cluster.askNode(target, node, internalPath.status, null));
}

/** Calls the nodes at the same time. Resolves as soon as `isEnough` accepts a result, or with false after the last one. */
export function askUntil(
  cluster: ClusterClient,
  target: Target,
  nodes: readonly string[],
  { path, request }: { readonly path: NodeCall["path"]; readonly request: unknown },
  isEnough: (node: string, result: CallResult) => boolean,
): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const calls = nodes.map(async (node) => {
      if (isEnough(node, await cluster.askNode(target, node, path, request))) resolve(true);
    });
    Promise.all(calls).then(() => resolve(false), reject);
  });
}

/** Calls the nodes at the same time, and returns those that do not confirm. */
export async function tellNodes(
  cluster: ClusterClient,
  target: Target,
  nodes: readonly string[],
  path: NodeCall["path"],
  request: unknown,
): Promise<string[]> {
  const results = await Promise.all(nodes.map((node) => cluster.askNode(target, node, path, request)));
  return nodes.filter((_, at) => results[at]?.kind !== "answer");
}

export function idsOf(members: readonly MemberSpecification[], role: MemberSpecification["role"]): string[] {
  return members.filter((member) => member.role === role).map(({ id }) => id);
}

export function isMajority(nodes: readonly string[], voters: readonly string[]): boolean {
  return voters.filter((id) => nodes.includes(id)).length * 2 > voters.length;
}

/**
 * Returns the status of the first member that responds, or null. It wakes that node, but not its idle group.
 *
 * @param silent collects the ids that gave none. In other groups they are usually in the same region, so they come last.
 */
export async function readMemberStatus(
  cluster: ClusterClient,
  target: Target,
  silent = new Set<string>(),
): Promise<NodeStatus | null> {
  const asked = new Set<string>();
  for (;;) {
    // A former member names the present ones.
    const rest = cluster.members(target).filter(({ id }) => !asked.has(id));
    const next = rest.find(({ id }) => !silent.has(id)) ?? rest[0];
    if (next === undefined) return null;
    asked.add(next.id);
    const status = await askStatus(cluster, within(target, maxStatusMs), next.id);
    if (status?.standing === "member") return status;
    silent.add(next.id);
  }
}

/** Whether most voters of one of these nodes are working members of its group. */
export function hasWorkingMajority(statuses: readonly NodeStatus[]): boolean {
  return statuses.some((one) => {
    const working = statuses.filter((other) => isWorking(other, one)).map(({ id }) => id);
    return isMajority(working, idsOf(one.members, "voter"));
  });
}

/** Whether a node takes part in the group of another one. A node that has lost its storage responds, but does not. */
export function isWorking(node: NodeStatus, other: NodeStatus): boolean {
  const isSound = node.paused === undefined && node.divergence === undefined && node.isEmptied !== true;
  return node.standing === "member" && node.groupId === other.groupId && isSound;
}
