/** Checks that a leader proposes due timers in time. */

import { entryBytes, type NodeId } from "../../../../src/raft/entry.ts";
import type { Raft } from "../../../../src/raft/raft.ts";
import type { Checks } from "./checks.ts";

/** The number of heartbeats after which a leader must have proposed a due timer. */
const latestHeartbeats = 2;
/** More than the size of a timer's entry. */
const roomBytes = 200;

export class Punctuality {
  private readonly checks: Checks;
  private readonly node: NodeId;
  /** The applied index at the end of the last turn. */
  private knownUpTo = 0;
  /** The time since which this leader could have proposed a due timer. */
  private overdueSinceMs = Number.POSITIVE_INFINITY;

  constructor(checks: Checks, node: NodeId) {
    this.checks = checks;
    this.node = node;
  }

  /** @param dueMs the next timer of the state machine in cluster time; null if there is none */
  turned(raft: Raft, dueMs: number | null, nowMs: number): void {
    const lateMs = raft.role === "leader" ? this.latenessMs(raft, dueMs, nowMs) : null;
    this.knownUpTo = raft.log.appliedIndex;
    if (lateMs === null) this.overdueSinceMs = Number.POSITIVE_INFINITY;
    else if (this.overdueSinceMs === Number.POSITIVE_INFINITY) this.overdueSinceMs = nowMs;
    const isLate = nowMs - this.overdueSinceMs > latestHeartbeats * raft.timing.heartbeatMs;
    if (lateMs !== null && isLate) this.checks.late(this.node, lateMs);
  }

  /** How long a due timer could have been proposed; null if there is none. */
  private latenessMs(
    { id, log, term, clusterTime, leadership, options, configuration }: Raft,
    dueMs: number | null,
    nowMs: number,
  ): number | null {
    const { appliedIndex, lastIndex } = log;
    const isKnown = appliedIndex === this.knownUpTo && log.term(appliedIndex) === term;
    // A leader that transfers its leadership, or is about to lose its vote, accepts no entries.
    const isLeaving = leadership?.acceptsProposals !== true || !configuration.voters.includes(id);
    if (!isKnown || dueMs === null || isLeaving) return null;
    const lateMs = clusterTime.read(nowMs) - dueMs;
    if (lateMs < 0) return null;
    const first = appliedIndex + 1;
    const coming = lastIndex < first ? [] : log.read(first, lastIndex, Number.POSITIVE_INFINITY);
    // At this limit of pending bytes a leader accepts no entries.
    const onItsWayBytes = coming.reduce((sum, entry) => sum + entryBytes(entry), 0);
    const isFull = onItsWayBytes + roomBytes > options.maxUncommittedBytes;
    return isFull || this.checks.hasTimer(coming) ? null : lateMs;
  }
}
