/** The state of a group and its nodes, in the form of `GET /cluster`. */

import type { Divergence, MemberRole, NodeStatus } from "../../node/protocol/calls.ts";
import { awaitsImport } from "../../node/protocol/membership.ts";
import type { GroupReport, MemberReport } from "../../group/administration/node-status.ts";

/**
 * One node in the response. Only the fields that `findings.ts` needs to rate a group's health are typed. The fields
 * after `reason` are missing if the node is unreachable.
 */
export interface NodeState {
  readonly id: string;
  readonly member: MemberRole;
  readonly location_hint?: string | null;
  readonly home_region?: string;
  readonly reachable: boolean;
  readonly reason?: string;
  /** The exception of its migration, its constructor or its `createStateMachine`. */
  readonly start_failure?: string | undefined;
  readonly version?: string | undefined;
  readonly role?: string;
  readonly leader?: string | null;
  readonly lag?: number;
  readonly round_trip_ms?: number | null;
  readonly median_round_trip_ms?: number | null;
  readonly quiescent?: boolean;
  readonly standing?: string;
  readonly store?:
    | { readonly bytes: number; readonly limit: number; readonly full: boolean; readonly full_in_ms: number | null }
    | undefined;
  readonly paused?: { readonly reason: string; readonly entry: number; readonly remaining_ms: number } | undefined;
  readonly failed?: { readonly entry: number; readonly reason: string; readonly stuck?: true } | undefined;
  readonly divergence?: Divergence | undefined;
  readonly problem?: string | undefined;
  readonly [field: string]: unknown;
}

export interface LeaderChange {
  readonly leader: string;
  readonly cause: string;
  readonly transfer_cause?: string;
  readonly age_ms: number;
}

export interface GroupState {
  readonly quiescent: boolean;
  readonly last_request_ms?: number;
  readonly leader: string | null;
  readonly term: number | null;
  readonly leader_change?: LeaderChange;
  readonly commit_index: number | null;
  readonly joint: boolean;
  readonly group_id: string | null;
  readonly nodes: readonly NodeState[];
}

export function groupStateOf({ nodes, statuses, newest, commitIndex }: GroupReport): GroupState {
  const lastRequestMs = Math.min(...statuses.map((status) => status.lastRequestMs ?? Infinity));
  return {
    // An idle group needs no leader, and elects one for the next request.
    quiescent: statuses.length > 0 && statuses.every(({ quiescent }) => quiescent),
    ...(lastRequestMs !== Infinity && { last_request_ms: lastRequestMs }),
    leader: newest?.status.leader ?? null,
    term: newest?.status.term ?? null,
    ...leaderChangeOf(statuses, newest?.status.term),
    commit_index: newest === undefined ? null : commitIndex,
    joint: newest?.status.joint ?? false,
    group_id: newest?.status.groupId ?? null,
    nodes: nodes.map((node) => nodeJson(node, newest?.status, commitIndex)),
  };
}

/**
 * Finds out why the present leader was elected, from its own status. After a transfer, that status also says why the
 * former leader handed over.
 */
function leaderChangeOf(statuses: readonly NodeStatus[], term: number | undefined): Pick<GroupState, "leader_change"> {
  const winner = statuses.find(({ elected }) => elected?.term === term);
  if (winner?.elected === undefined) return {};
  const { id: leader, elected } = winner;
  const change = { leader, cause: elected.cause, age_ms: elected.ageMs };
  const cause = elected.cause === "transfer" ? elected.transferCause : undefined;
  return { leader_change: cause === undefined ? change : { ...change, transfer_cause: cause } };
}

/** @param atLeader why the leader sends this node no snapshot */
function problemOf({ divergence, isEmptied }: NodeStatus, atLeader: string | undefined): string | undefined {
  if (divergence?.state === "disputed") {
    return `the states of ${divergence.nodes.join(", ")} differ, and no majority has the same one`;
  }
  const progress = atLeader ?? "it is being rebuilt";
  if (divergence?.state === "rebuilding") return `its state differs from the majority's: ${progress}`;
  return isEmptied === true ? `it has deleted its state to free space for a snapshot: ${progress}` : atLeader;
}

function nodeJson({ member, report }: MemberReport, leader: NodeStatus | undefined, commitIndex: number): NodeState {
  const home = leader?.displaced?.find(({ id }) => id === member.id)?.home;
  const node = {
    id: member.id,
    member: member.role,
    location_hint: member.locationHint ?? null,
    ...(home !== undefined && { home_region: home }),
  };
  const peer = leader?.peers?.find(({ id }) => id === member.id);
  if (!("status" in report)) {
    // The node is unreachable, so only the leader's view of it is known.
    const seen = { match_index: peer?.matchIndex ?? null, last_contact_ms: peer?.lastContactMs ?? null };
    return { ...node, reachable: false, reason: report.reason, start_failure: report.startFailure, ...seen };
  }
  const { status } = report;
  const { role, term, log, timing, lease, store, paused, failed, skipped, divergence } = status;
  return {
    ...node,
    reachable: true,
    version: status.version,
    data_center: status.dataCenter,
    role,
    term,
    leader: status.leader,
    log: {
      first_index: log.firstIndex,
      last_index: log.lastIndex,
      commit_index: log.commitIndex,
      applied_index: log.appliedIndex,
    },
    lag: Math.max(0, commitIndex - log.appliedIndex),
    last_contact_ms: status.lastContactMs,
    // Measured by the leader, so the leader itself has none.
    round_trip_ms: peer?.roundTripMs ?? null,
    median_round_trip_ms: peer?.medianRoundTripMs ?? null,
    quiescent: status.quiescent,
    timing: {
      heartbeat_ms: Math.round(timing.heartbeatMs),
      election_min_ms: Math.round(timing.electionMinMs),
      election_max_ms: Math.round(timing.electionMaxMs),
    },
    lease: lease === undefined ? null : { max_clock_drift_ms: lease.maxClockDriftMs, remaining_ms: lease.remainingMs },
    store: { bytes: store.bytes, limit: store.limit, full: store.isFull, full_in_ms: store.fullInMs },
    paused: paused && { reason: paused.reason, entry: paused.entry, remaining_ms: paused.remainingMs },
    failed: failed && { entry: failed.index, reason: failed.reason, ...(status.isStuck && { stuck: true }) },
    start_failure: status.startup?.failure,
    skipped: skipped?.map(({ index }) => index),
    divergence,
    problem: problemOf(status, peer?.problem),
    standing: status.standing,
    ...(status.standingReason !== null && { reason: status.standingReason }),
  };
}

/** Whether an object or a state machine refuses its calls until a restore has ended. */
export function isHalfRestored({ newest }: GroupReport): boolean {
  return newest?.status.startup?.awaitsRestore === true || awaitsImport(newest?.status.settings ?? {});
}
