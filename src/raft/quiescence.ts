/**
 * Decides when an idle group becomes quiescent: the followers first, then the leader.
 *
 * Heartbeats keep every node's Durable Object in memory and are billed, even if no client uses the group. So after some
 * time without a request, the leader proposes quiescence in its heartbeats. A follower that has the whole log then
 * stops its election timer and says so in its reply. When all peers that still respond have done so, the leader stops
 * its heartbeats, and the objects can leave memory.
 *
 * Some faults keep a group awake. If a voter's calls arrive, but its entries or responses are lost, it keeps asking for
 * votes, because it would otherwise stay behind after the fault. Its group costs as much as an active one until the
 * fault ends or the voter is removed. A voter that is cut off while awake keeps asking too, at about 1,000 alarms an
 * hour.
 */

import type { Configuration } from "./configuration.ts";
import type { NodeId } from "./entry.ts";
import type { Progress } from "./progress.ts";
import { majorityReached } from "./quorum.ts";

/**
 * If waking needs no election, a group waits for at most this many heartbeats before it becomes quiescent. They cost
 * about as much as becoming quiescent and waking again, so a longer wait would save nothing.
 */
const maxBriefHeartbeats = 6;

/**
 * A peer that is gone does not keep the group awake forever. The leader ignores a peer that has been silent for the
 * idle time and some election timeouts more, if a majority is quiescent.
 *
 * This is safe, because no read and no write depends on quiescence. And it is live, because a returning peer gets the
 * entries it missed:
 *
 * 1. If the peer is quiescent since an earlier time, it gets the entries when the group wakes next, like any node that
 *    was cut off.
 * 2. If the peer is active, it hears no leader and requests votes. If the leader is still in memory, it wakes and sends
 *    heartbeats.
 * 3. If the leader is not, and the peer's log is complete, the peer is elected.
 * 4. If the leader is not, and the peer's log is behind, a voter refuses the peer and wakes. This voter finds no leader
 *    and starts an election itself (`Follower.onVoteRefused`).
 */
export class Quiescence {
  private readonly idleAfterMs: number;
  private readonly silentAfterMs: number;
  private readonly maxGapMs: number;
  private awakeSinceMs: number;
  private heartbeatAtMs: number;
  private activeAtMs: number;
  /** When the present series of requests began. A pause of more than `maxBriefHeartbeats` heartbeats ends a series. */
  private activeSinceMs: number;
  private readonly heartbeatMs: number;
  /** The first round that proposes quiescence to the peers; null when none has. */
  private proposedInRound: number | null = null;
  private readonly quiescentPeers = new Set<NodeId>();
  private entered = false;
  /**
   * Until this time the group does not become quiescent early, but only after the whole `idleAfterMs`
   * (`Leader.linger`).
   */
  lingersUntilMs = Number.NEGATIVE_INFINITY;

  constructor(idleAfterMs: number, gracePeriodMs: number, heartbeatMs: number, nowMs: number) {
    this.heartbeatMs = heartbeatMs;
    this.activeSinceMs = nowMs;
    this.idleAfterMs = idleAfterMs;
    this.silentAfterMs = idleAfterMs + gracePeriodMs;
    this.maxGapMs = gracePeriodMs / 2;
    this.heartbeatAtMs = nowMs;
    this.awakeSinceMs = nowMs;
    this.activeAtMs = nowMs;
  }

  /** Whether the leader's heartbeats propose quiescence. */
  get proposed(): boolean {
    return this.proposedInRound !== null;
  }

  /** Whether the leader is quiescent too. */
  get quiescent(): boolean {
    return this.entered;
  }

  /** Records a request to the group. Returns true if peers may be quiescent and have to be woken. */
  onActivity(nowMs: number): boolean {
    if (nowMs - this.activeAtMs > maxBriefHeartbeats * this.heartbeatMs) this.activeSinceMs = nowMs;
    this.activeAtMs = nowMs;
    if (this.entered) this.awakeSinceMs = nowMs;
    const wasAsking = this.proposed;
    this.proposedInRound = null;
    this.quiescentPeers.clear();
    this.entered = false;
    return wasAsking;
  }

  /**
   * Called at each heartbeat. After a jump of the clock, the peers seem to have been silent for long. But they have had
   * no time to respond, and the automatic repair of missing nodes has had no time to examine them. So the wait for
   * silent peers begins again.
   */
  onHeartbeat(nowMs: number): void {
    if (nowMs - this.heartbeatAtMs > this.maxGapMs) this.awakeSinceMs = nowMs;
    this.heartbeatAtMs = nowMs;
  }

  /**
   * Whether the group has been idle for long enough to propose quiescence.
   *
   * @param isCheap whether waking needs no election. Then the group waits only as long as it has been active, within bounds
   */
  isDue(nowMs: number, isCheap: boolean): boolean {
    const { heartbeatMs } = this;
    const activeMs = this.activeAtMs - this.activeSinceMs;
    const briefMs = Math.min(Math.max(activeMs, heartbeatMs / 2), maxBriefHeartbeats * heartbeatMs);
    const idleMs = nowMs - this.activeAtMs;
    const isDue = idleMs >= this.idleAfterMs || (isCheap && idleMs >= briefMs && nowMs >= this.lingersUntilMs);
    return isDue && !this.proposed;
  }

  /** Proposes quiescence from this round on. */
  propose(round: number): void {
    this.proposedInRound = round;
  }

  /** Records that a peer has become quiescent in a round. */
  peerQuiesced(peer: NodeId, round: number): void {
    if (this.proposedInRound !== null && round >= this.proposedInRound) this.quiescentPeers.add(peer);
  }

  /**
   * The peers that have to become quiescent first: those that were heard recently, or all if the group has just woken.
   */
  activePeers(peers: ReadonlyMap<NodeId, Progress>, nowMs: number): ReadonlyMap<NodeId, Progress> {
    const heardSinceMs = nowMs - this.silentAfterMs;
    if (this.awakeSinceMs > heardSinceMs) return peers;
    return new Map([...peers].filter(([, { lastContactMs }]) => (lastContactMs ?? heardSinceMs) > heardSinceMs));
  }

  /** True when all active peers are quiescent, and with the leader they are a majority. */
  canEnter(activePeers: Iterable<NodeId>, configuration: Configuration, self: NodeId): boolean {
    if (this.proposedInRound === null || this.entered) return false;
    for (const peer of activePeers) if (!this.quiescentPeers.has(peer)) return false;
    return majorityReached(configuration, (voter) => Number(voter === self || this.quiescentPeers.has(voter))) === 1;
  }

  /** @param round in which it was proposed, for a leader that has restarted since */
  enter(round = this.proposedInRound): void {
    this.proposedInRound = round;
    this.entered = true;
  }
}
