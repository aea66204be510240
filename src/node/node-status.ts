/** Describes a node for operators: its role, log, timing, members, storage and, at the leader, its peers. */

import type { FailedEntry, NodeStatus, SkippedEntries, StoreStatus } from "../protocol/calls.ts";
import { isJoint } from "../raft/configuration.ts";
import { dataCenter } from "./data-center.ts";
import type { Driver } from "./turn/driver.ts";
import type { GroupMembership } from "./membership/group-membership.ts";
import { generationOf } from "./membership/identity.ts";
import type { StoredNode } from "./storage/storage.ts";

/** Why a node takes no part in its group, and until when. */
export interface Pause {
  readonly reason: string;
  /** The entry at which it has failed if that is known, or else the first one that is not applied. */
  readonly entry: number;
  /** How many instances have failed in a row. */
  readonly count: number;
  readonly endsAtMs: number;
}

export interface DescribedNode {
  readonly stored: StoredNode;
  readonly driver: Driver;
  readonly membership: GroupMembership;
  readonly store: StoreStatus;
  readonly pause: Pause | null;
  readonly failed: FailedEntry | null;
}

export function nodeStatus(node: DescribedNode, nowMs: number): NodeStatus {
  const { driver, membership, store, pause, failed } = node;
  const { raft } = driver;
  const { divergence, skips, isEmptied } = driver.replica;
  const { group, groupId, storageId } = node.stored.identity;
  const { firstIndex, lastIndex, lastTerm, commitIndex, appliedIndex } = raft.log;
  const { heartbeatMs, electionMinMs, electionMaxMs } = raft.timing;
  const { leaseReads, maxClockDriftMs } = raft.options;
  return {
    id: raft.id,
    group,
    role: raft.role,
    term: raft.term,
    leader: raft.leader,
    log: { firstIndex, lastIndex, lastTerm, commitIndex, appliedIndex },
    quiescent: raft.quiescent,
    timing: { heartbeatMs, electionMinMs, electionMaxMs },
    ...(leaseReads && { lease: { maxClockDriftMs, remainingMs: Math.ceil(raft.leadership?.leaseMs(nowMs) ?? 0) } }),
    lastContactMs: passedMs(raft.lastContactMs, nowMs),
    members: membership.members,
    joint: isJoint(raft.configuration),
    standing: membership.status,
    standingReason: membership.reason,
    groupId,
    generation: generationOf(groupId),
    storageId,
    settings: membership.settings,
    store,
    ...(pause !== null && {
      paused: { reason: pause.reason, entry: pause.entry, remainingMs: Math.max(0, pause.endsAtMs - nowMs) },
    }),
    ...(failed !== null && { failed }),
    ...(skips.length > 0 && { skipped: skips.map(entriesOf) }),
    ...(divergence !== null && { divergence }),
    ...(isEmptied && { isEmptied }),
    ...(dataCenter.name !== undefined && { dataCenter: dataCenter.name }),
    ...peerStatus(node, nowMs),
  };
}

/** Only the leader knows how far its peers are. */
function peerStatus({ driver }: DescribedNode, nowMs: number): Pick<NodeStatus, "peers"> {
  const { raft } = driver;
  const { leadership } = raft;
  if (leadership === null) return {};
  const { firstIndex, lastIndex } = raft.log;
  const problemOf = (id: string): { readonly problem?: string } => {
    const problem = driver.snapshots.refusal(id) ?? driver.snapshots.refused.get(id) ?? null;
    return problem === null ? {} : { problem };
  };
  const peers = [...leadership.peers].map(([id, { matchIndex, state, lastContactMs, roundTrips }]) => ({
    id,
    matchIndex,
    state,
    lagEntries: lastIndex - matchIndex,
    lastContactMs: passedMs(lastContactMs, nowMs),
    roundTripMs: roundTrips.p99Ms,
    // The next entry for the peer is no longer in the log, or the peer waits to be rebuilt.
    ...((matchIndex + 1 < firstIndex || driver.snapshots.isDivergent(id)) && problemOf(id)),
  }));
  return { peers };
}

function entriesOf({ index, term, lastIndex }: SkippedEntries): SkippedEntries {
  return { index, term, ...(lastIndex !== undefined && { lastIndex }) };
}

function passedMs(sinceMs: number | null, nowMs: number): number | null {
  return sinceMs === null ? null : Math.max(0, nowMs - sinceMs);
}
