/** Finds the nodes that respond to clients, but not to their leader. */

import type { NodeStatus } from "../../node/protocol/calls.ts";
import { pause } from "../../support/time/time.ts";
import type { Target } from "../../group/base/target.ts";
import type { ClusterClient } from "../../group/client/cluster-client.ts";
import { type GroupReport, idsOf, isMajority, reportGroup } from "../../group/administration/node-status.ts";

/**
 * The pauses before the leader is asked again about its silent peers. Most peers respond within the first pause. Both
 * pauses together exceed the round trip between any two regions.
 */
const pausesMs = [250, 750];
/**
 * A healthy peer responds to each heartbeat. A leader counts as stalled if no majority has responded for this number of
 * heartbeat intervals.
 */
const missedHeartbeats = 2;

interface Contacts {
  /** The given report, or a later one if the group has lost its leader meanwhile. */
  readonly report: GroupReport;
  readonly unheard: readonly string[];
}

/**
 * Returns the peers that the leader of a report does not hear. Their own statuses can look healthy: a follower that was
 * cut off while idle has no timer, and one whose responses are lost still hears its leader. So only the leader knows of
 * these faults. But a leader that has just woken, or was just elected, has not heard from its healthy peers either. So
 * a peer counts only if the leader still misses it a second later.
 *
 * The silence of a minority delays no write, and counts after an election timeout. That of a majority counts sooner.
 */
export async function findUnheardPeers(cluster: ClusterClient, target: Target, first: GroupReport): Promise<Contacts> {
  const { newest, statuses, nodes } = first;
  const leader = newest?.status;
  // A leader of an early release reports no timing.
  if (leader?.timing === undefined) return { report: first, unheard: [] };
  const overdueMs = missedHeartbeats * leader.timing.heartbeatMs;
  const voters = idsOf(
    nodes.map(({ member }) => member),
    "voter",
  );
  const overdue = missedBy(leader, voters, overdueMs);
  const heard = voters.filter((id) => !overdue.includes(id));
  const isStalled = !isMajority(heard, voters);
  let silenceMs = isStalled ? overdueMs : leader.timing.electionMaxMs;
  // If a peer's own status explains its silence, for example because it is paused or campaigns, the report need not
  // wait for it. The exception is a stalled leader, because a campaign does not show whether that leader is left
  // without a majority.
  const suspects = statuses.filter((peer) => takesPart(peer) && (isStalled || !campaigns(peer))).map(({ id }) => id);
  // A stalled leader also misses voters that the caller can't ask. They count against its majority, but are no reason to wait.
  let unheard = missedBy(leader, isStalled ? [...new Set([...voters, ...suspects])] : suspects, silenceMs);
  for (const pauseMs of pausesMs) {
    if (!unheard.some((id) => suspects.includes(id))) return { report: first, unheard: [] };
    await pause(pauseMs);
    silenceMs += pauseMs;
    const report = await reportGroup(cluster, target);
    const later = report.newest?.status;
    // A leader that hears no majority steps down, and a healthy one may restart. Either way, the first report is outdated.
    if (later?.role !== "leader") return { report, unheard: [] };
    unheard = later.term === leader.term ? missedBy(later, unheard, silenceMs) : [];
  }
  return { report: first, unheard };
}

/** Those of the nodes that a leader has not heard for longer than `silenceMs`. An idle leader expects no responses. */
function missedBy({ peers = [], quiescent }: NodeStatus, ids: readonly string[], silenceMs: number): string[] {
  if (quiescent) return [];
  const silent = peers.filter(({ lastContactMs }) => lastContactMs === null || lastContactMs > silenceMs);
  return ids.filter((id) => silent.some((peer) => peer.id === id));
}

const takesPart = ({ standing, paused }: NodeStatus): boolean => standing === "member" && paused === undefined;
const campaigns = ({ role }: NodeStatus): boolean => role === "preCandidate" || role === "candidate";
