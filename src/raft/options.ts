/** The protocol's parameters. */

import { assert } from "./assert.ts";

export interface RaftOptions {
  /** The interval of the leader's heartbeats, in milliseconds. */
  readonly heartbeatMs: number;
  /**
   * The range of election timeouts, in milliseconds. Each node draws its own at random.
   *
   * A node refuses votes for the lower bound after each contact with its leader (thesis, section 4.2.3). A leader that
   * does not hear from a majority for the upper bound steps down (thesis, section 6.2).
   */
  readonly electionMinMs: number;
  readonly electionMaxMs: number;
  /**
   * The highest lower bound to which the group may raise its timeouts when round trips are slow, in milliseconds. If
   * missing, the timeouts stay as configured.
   */
  readonly electionLimitMs?: number;
  /**
   * After how long without a proposal or a read the group becomes quiescent, in milliseconds: it sends no heartbeats
   * and runs no election timers until the next request. If missing, never. Use it with `preVote`, because a quiescent
   * node refuses no votes, and a removed node could depose the leader.
   */
  readonly idleAfterMs?: number;
  /**
   * A leader that restarts while its group is quiescent continues its term (see `Leader`). Waking then needs no
   * election, so a group that was active only briefly becomes quiescent long before `idleAfterMs`. Not with `leaseReads`.
   */
  readonly keepLeader?: boolean;
  /** Quiescent followers know their leader after a restart, so a request wakes that node first. `keepLeader` implies it. */
  readonly rememberLeader?: boolean;
  /**
   * With `keepLeader`, a group becomes quiescent before `idleAfterMs` even if a lease in the state machine ends soon.
   * An outage can then end that lease.
   */
  readonly idleWithLeases?: boolean;
  /** Start an election only after a majority has agreed to vote (pre-vote; thesis, section 9.6). */
  readonly preVote: boolean;
  /** A leader steps down without a majority, and a node with a leader refuses votes. */
  readonly checkQuorum: boolean;
  /**
   * Answer reads without a round of heartbeats while the leader holds a lease (thesis, section 6.4.1). Only the
   * leader's setting matters.
   *
   * Lease reads are linearizable only if all clocks run equally fast, within `maxClockDriftMs` per `electionMinMs`.
   * The leader uses no lease while other clocks show that its own lags. Without lease reads, no read depends on a clock.
   */
  readonly leaseReads: boolean;
  /** How much earlier the leader's lease ends than the followers' promises not to vote, in milliseconds. */
  readonly maxClockDriftMs: number;
  /**
   * How far the time in an entry (`Entry.timeMs`) may be behind after a node's clock has lagged, in milliseconds
   * (`ClusterTime`). It must be more than a heartbeat. If missing, a jump of a clock counts in full as time that has
   * passed.
   */
  readonly clockMarginMs?: number;
  /** The most bytes of entries in one message. A larger entry is sent alone. */
  readonly maxAppendBytes: number;
  /** The most unacknowledged append messages per peer. */
  readonly maxInflightMessages: number;
  /** The most unacknowledged bytes of entries per peer. */
  readonly maxInflightBytes: number;
  /** The most bytes of uncommitted entries. The leader refuses commands beyond that. */
  readonly maxUncommittedBytes: number;
  /** The most bytes of entries that are applied in one transaction. */
  readonly maxApplyBytes: number;
  /**
   * Once the commands of one event have cost this much work, counted in rows of storage, the node applies no further
   * command in that event.
   */
  readonly maxApplyWork: number;
  /** The most bytes of saved entries in memory, for peers that are nearly up to date. */
  readonly maxCachedBytes: number;
}

const mebibyte = 1024 * 1024;

/** All defaults except the timing, which depends on where the nodes are. */
export const defaultOptions = {
  preVote: true,
  checkQuorum: true,
  leaseReads: false,
  maxClockDriftMs: 10,
  maxAppendBytes: mebibyte,
  maxInflightMessages: 64,
  maxInflightBytes: 8 * mebibyte,
  maxUncommittedBytes: 16 * mebibyte,
  maxApplyBytes: mebibyte,
  maxApplyWork: 4096,
  maxCachedBytes: 4 * mebibyte,
} as const;

export function assertOptions(options: RaftOptions): void {
  assert(options.heartbeatMs > 0, "heartbeatMs must be above 0");
  assert(options.heartbeatMs < options.electionMinMs, "heartbeatMs must be below electionMinMs");
  assert(options.electionMinMs <= options.electionMaxMs, "electionMinMs must not exceed electionMaxMs");
  assert(!options.leaseReads || options.checkQuorum, "leaseReads needs checkQuorum");
  assert(!options.leaseReads || options.keepLeader !== true, "keepLeader can't be combined with leaseReads");
  assert(options.maxClockDriftMs >= 0, "maxClockDriftMs must not be negative");
  const drift = options.maxClockDriftMs;
  assert(!options.leaseReads || drift < options.electionMinMs, "maxClockDriftMs must be below electionMinMs");
  assert(options.maxInflightMessages >= 1, "maxInflightMessages must be at least 1");
}

export function remembersLeader({ keepLeader, rememberLeader }: RaftOptions): boolean {
  return keepLeader === true || rememberLeader === true;
}
