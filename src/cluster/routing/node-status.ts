/** Collects the statuses of the nodes of a group, and finds the best informed one. */

import { internalPath, type MemberSpecification, type NodeStatus } from "../../protocol/calls.ts";
import type { ClusterClient } from "../cluster-client.ts";
import { ApiError } from "../errors.ts";
import { type CallResult, type Position, readStatus } from "./node-call.ts";
import { failureMessages } from "./refusals.ts";
import type { Target } from "../target.ts";

/** Limits how long one silent node delays the report on the others. */
const maxStatusMs = 1000;

interface Report {
  readonly status: NodeStatus;
  readonly position: Position;
}

export interface MemberReport {
  readonly member: MemberSpecification;
  /** The node's status, or the reason why there is none. */
  readonly report: Report | { readonly reason: string };
}

export interface GroupReport {
  readonly nodes: readonly MemberReport[];
  /** The status of the best informed node. Undefined if none responded. */
  readonly newest: Report | undefined;
  /** The highest commit index of all nodes. */
  readonly commitIndex: number;
}

export async function reportGroup(cluster: ClusterClient, target: Target): Promise<GroupReport> {
  const attempts = await cluster.callAll(target, internalPath.status, maxStatusMs);
  const nodes = attempts.map(({ member, attempt }) => ({ member, report: reportOf(attempt) }));
  const reports = nodes.flatMap(({ report }) => ("status" in report ? [report] : []));
  const isDeleted = nodes.some(({ report }) => "reason" in report && report.reason === "deleted");
  if (isDeleted && reports.length === 0) throw new ApiError("group_deleted", failureMessages.group_deleted);
  const commitIndex = Math.max(0, ...reports.map(({ status }) => status.log.commitIndex));
  return { nodes, newest: reports.toSorted(byAuthority)[0], commitIndex };
}

function reportOf(attempt: CallResult): MemberReport["report"] {
  switch (attempt.kind) {
    case "answer": {
      const status = readStatus(attempt.body);
      return status === undefined ? { reason: "not_understood" } : { status, position: attempt.position };
    }
    case "refusal":
      return { reason: attempt.refusal.code };
    case "unreachable":
      return { reason: attempt.reason };
    case "overloaded":
      return { reason: attempt.kind };
  }
}

/**
 * Sorts the best informed node first. Nodes that a recovery has excluded, and nodes that are not members, come last. Among the
 * others the highest term counts, then being the leader.
 */
function byAuthority({ status: one }: Report, { status: other }: Report): number {
  const belongs = ({ standing }: NodeStatus): number => Number(standing === "member");
  return (
    other.generation - one.generation ||
    belongs(other) - belongs(one) ||
    other.term - one.term ||
    Number(other.role === "leader") - Number(one.role === "leader")
  );
}
