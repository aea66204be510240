/** The parts that the surveys of the store's directory and of the registries share. */

import { Deadline, pause } from "../../support/time/time.ts";
import type { Target } from "../../group/base/target.ts";
import { ignoring } from "../../group/base/errors.ts";
import type { ClusterClient } from "../../group/client/cluster-client.ts";
import { type GroupReport, hasWorkingMajority, reportGroup } from "../../group/administration/node-status.ts";
import type { BackupState } from "./backup-age.ts";
import type { Cost } from "./cost.ts";
import type { Health } from "./findings.ts";
import type { NodeState } from "./group-state.ts";

export type NodeSummary = Pick<NodeState, "id" | "reachable" | "version" | "quiescent" | "store">;

export interface SurveyedGroup {
  readonly group: string;
  /** Given for an object or a state machine. */
  readonly binding?: string;
  /** The time since its nodes were asked. Null if they were not, which leaves `quiescent` unknown too. */
  readonly ageMs: number | null;
  readonly quiescent: boolean | null;
  readonly leader: string | null;
  readonly health: Health;
  readonly nodes: readonly NodeSummary[];
  readonly backup: BackupState | null;
  readonly cost: Cost | null;
}

/**
 * How many groups are asked at a time. The platform queues a request's calls beyond six, and their timeouts would run
 * meanwhile.
 */
const concurrentGroups = 2;
/**
 * How long a survey waits for the election of nodes that have just started. Such a node begins one within
 * `electionMinMs`, which is 2.5 s in a deployment.
 */
const maxElectionMs = 4000;
const electionPauseMs = 400;

/** Asks at least one group. A deleted group has no result. */
export async function askGroups<Result>(
  deadline: Deadline,
  groups: readonly string[],
  askOne: (group: string) => Promise<Result>,
): Promise<ReadonlyMap<string, Result | undefined>> {
  const asked = new Map<string, Result | undefined>();
  const waiting = groups.values();
  const askNext = async (): Promise<void> => {
    for (const group of waiting) {
      asked.set(group, await askOne(group).catch(ignoring("group_deleted")));
      if (deadline.remainingMs <= 0) return;
    }
  };
  await Promise.all(Array.from({ length: concurrentGroups }, askNext));
  return asked;
}

/**
 * Asks the nodes for their statuses. A deploy restarts them, and a survey may itself have created them. The election
 * that follows is no fault, so this waits for it.
 */
export function reportAfterStart(cluster: ClusterClient, target: Target): Promise<GroupReport> {
  return reportAfter(cluster, target, (report, waitedMs) => isMigrating(report) || isStarting(report, waitedMs));
}

/** The statuses load an idle object. If its code is new, it elects a leader and migrates, which may fail. */
export function reportAfterMigration(cluster: ClusterClient, target: Target): Promise<GroupReport> {
  return reportAfter(cluster, target, isMigrating);
}

async function reportAfter(
  cluster: ClusterClient,
  target: Target,
  isEarly: (report: GroupReport, waitedMs: number) => boolean,
): Promise<GroupReport> {
  for (const deadline = new Deadline(maxElectionMs); ; await pause(electionPauseMs)) {
    const report = await reportGroup(cluster, target);
    if (deadline.remainingMs <= 0 || !isEarly(report, maxElectionMs - deadline.remainingMs)) return report;
  }
}

function isMigrating({ newest, statuses }: GroupReport): boolean {
  return newest?.status.startup?.isMigrating === true && hasWorkingMajority(statuses);
}

function isStarting({ nodes, statuses, commitIndex }: GroupReport, waitedMs: number): boolean {
  const awake = statuses.filter(({ quiescent }) => !quiescent);
  if (statuses.length < nodes.length || statuses.some(({ paused }) => paused !== undefined)) return false;
  if (commitIndex === 0) return awake.length === statuses.length;
  const leader = awake.find(({ role }) => role === "leader");
  // A node has no last contact until it hears from a leader after its start.
  if (!awake.some((one) => one !== leader && one.lastContactMs === null && one.standing === "member")) return false;
  return leader === undefined || Math.min(waitedMs, leader.elected?.ageMs ?? Infinity) <= leader.timing.heartbeatMs;
}

export function summaryOf({ id, reachable, version, store, quiescent }: NodeState): NodeSummary {
  return { id, reachable, version, store, ...(reachable && { quiescent: quiescent === true }) };
}
