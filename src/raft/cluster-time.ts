/**
 * Cluster time: a clock for the whole group, which each leader continues from the one before.
 *
 * A state machine ends leases by time, and all nodes must end them at the same entry. So it may not read its node's
 * clock. The leader instead writes a time into each entry, the entry's stamp. That can't simply be the wall clock: no
 * client can renew a lease while the group has no leader, so an outage would end all leases.
 *
 * The margin is `RaftOptions.clockMarginMs`, by which a lease ends later than its time. The next timer is the earliest
 * time at which the state machine has something to do.
 */

import type { NodeId } from "./entry.ts";
import type { RaftLog } from "./log.ts";
import type { OtherClocks } from "./other-clocks.ts";
import type { ElectionTiming } from "./timing.ts";

/** What a node with `RaftOptions.keepLeader` stores of its leadership. Releases before 0.3.0 have stored none. */
export interface KeptLeadership {
  /** At a follower: its leader. */
  readonly leader?: NodeId;
  /** At a leader that may continue its term after a restart: the number of its last round of heartbeats. */
  readonly round?: number;
}

/** When and how a node became quiescent. */
export interface QuiescentState extends KeptLeadership {
  /** The term in which the group became quiescent. */
  readonly term: number;
  /** Whether this node led that term. */
  readonly led: boolean;
  /** The cluster time at that moment, as far as this node knew it. */
  readonly timeMs: number;
  /** The same moment on the node's own clock (`nowMs`). In the stored form of this state, it is on the wall clock. */
  readonly sinceMs: number;
  /**
   * Only stored together with a `round`: the host's record of the latest attempts of writes (`WriteAttempts.toStore`).
   * The core does not read it.
   */
  readonly attempts?: unknown;
}

/** The cluster time as an active node has known it. Releases before 0.4.0 have stored none. */
export interface KnownTime {
  /** The term of the leader whose clock it is. */
  readonly term: number;
  readonly timeMs: number;
}

/**
 * A leader stamps every entry with the cluster time. Cluster time passes while a node leads or the group is quiescent,
 * and stops while there is no leader. It may be late, but never early, because leases in the state machine end by it.
 *
 * A new leader continues from the later of two times. Neither can be early:
 *
 * 1. The stamp of the last entry in its log. The log holds all committed entries (leader completeness, Raft paper,
 *    section 5.4.3), so stamps never decrease.
 * 2. The clock of the previous leader as this node knows it, but only if that leader led the term directly before. A
 *    term has at most one leader (election safety), so no other node has led since, not even one that committed
 *    nothing. After an earlier term, another leader may have come and gone, and the outage between the two must not
 *    count.
 *
 * A follower knows the leader's clock from heartbeats:
 *
 * 3. While it is awake, its copy stops between heartbeats.
 * 4. While it is quiescent, its copy runs, by the node's own clock and across an eviction by the wall clock. A
 *    quiescent group counts as led, because the first request elects a leader at once.
 * 5. When it wakes, its copy stops again until a leader is known.
 * 6. If the quiescent leader is lost, the first node that is woken is elected in the next term. By 4 it has counted the
 *    time until it was woken, and by 2 this time counts.
 * 7. If the leader is heard again, its time replaces what the follower has counted. The leader may have counted less,
 *    and stamps entries by that.
 *
 * A node cannot tell a clock that was set from time that has passed. So the time that counts is bounded:
 *
 * 8. While it leads, a gap counts for at most the longest election timeout, because after that another node may lead.
 * 9. Quiescence counts in full if it ends near the next timer. All nodes have alarms for that time. If none has fired
 *    long after it, all nodes were down or the clock was set forward, and it counts until `maxLossMs` before the timer.
 *    That leaves time to renew a lease. A timer of 0 is work that a deploy has brought, and had no alarm. The end of the
 *    next lease takes its place.
 * 10. A clock that was set back shortens the time, at most to zero.
 *
 * A node's clock may also lag, and then jump. An entry that is stamped in between would seem older than it is:
 *
 * 11. Cluster time runs by the latest reading of any clock (`OtherClocks`). So a stamp is right if the caller's clock is.
 *     That clock may also be ahead, so one reading counts for at most the margin.
 * 12. A follower reads its clock after the entry was stamped, and its acknowledgement carries the reading. Until the entry
 *     is committed, cluster time stays within a share of the margin of the stamp: overdue timers let a clock catch up in steps of any size.
 *     So a lease that ends one margin late is not early if the clock of the leader or of that follower is right.
 *     The errors of 11 and 12 add up, so the rest of the margin is for clocks that are ahead.
 *
 * The last entry can be days old, but a fault may lose only its own duration and a constant. That takes 9 and two more rules:
 *
 * 13. If a term was skipped, a node continues from its copy less `maxLossMs`. A leader in between may have counted less, so
 *     the log must have no entry of it. By 9 the result is well before the timer that ends a quiescence.
 * 14. An active node stores its copy when a restart would lose more than `maxLossMs`, and when 7 has set it back.
 *
 * Two errors remain possible while the group is quiescent. A wall clock may be set forward by less than the time to the
 * next timer. And an outage may begin and end before any node receives a request. Both count as time that has passed.
 */
export class ClusterTime {
  /** The cluster time of the state machine's next timer; infinite for none. */
  timerMs = Number.POSITIVE_INFINITY;
  /** The same for the end of its next lease. */
  leaseEndMs = Number.POSITIVE_INFINITY;
  /** See `StateMachine.needsRenewalBy`. */
  needsRenewalBy: ((timeMs: number) => boolean) | undefined;
  /** The stamp of this leader's oldest uncommitted entry; infinite for none (12). */
  uncommittedMs = Number.POSITIVE_INFINITY;
  private readonly timing: ElectionTiming;
  private readonly clocks: OtherClocks;
  private readonly marginMs: number;
  /** The term of the leader whose clock this is. */
  private term = 0;
  private timeMs = 0;
  /** When the cluster time was `timeMs`, on the clock of `nowMs`. */
  private atMs = 0;
  /** The latest time that the leader has sent. */
  private leaderTimeMs = 0;
  private pace: "paused" | "leading" | "quiescent" = "paused";
  private led = false;
  private kept: KeptLeadership = {};
  private saved: QuiescentState | false;
  private savedTime: KnownTime;
  /**
   * A cached stamp of an entry in the log, not always the last one. To look for a later one can cost a read of the
   * storage.
   */
  private stampMs = 0;
  /** See `skipTo`. */
  private floorMs = 0;

  /** @param marginMs see `RaftOptions.clockMarginMs` */
  constructor(
    stored: QuiescentState | false,
    timing: ElectionTiming,
    clocks: OtherClocks,
    marginMs = Number.POSITIVE_INFINITY,
    storedTime: KnownTime = { term: 0, timeMs: 0 },
  ) {
    this.timing = timing;
    this.clocks = clocks;
    this.marginMs = marginMs;
    this.saved = stored;
    this.savedTime = storedTime;
    this.term = storedTime.term;
    this.timeMs = storedTime.timeMs;
    if (stored === false) return;
    const { term, timeMs, sinceMs, led, ...kept } = stored;
    this.term = term;
    this.timeMs = timeMs;
    this.leaderTimeMs = timeMs;
    this.atMs = sinceMs;
    this.led = led;
    this.kept = kept;
    this.pace = "quiescent";
  }

  /** The cluster time now, as far as this node knows it, in whole milliseconds. */
  read(nowMs: number): number {
    // Each read of a leader's clock starts a new gap, and each gap is bounded (8).
    if (this.pace === "leading") this.advance(nowMs);
    return Math.floor(this.timeAt(nowMs));
  }

  /** When the next timer is due, on the clock of `nowMs`; infinite without a timer, or while cluster time stops. */
  get timerAtMs(): number {
    return this.pace === "paused" ? Number.POSITIVE_INFINITY : this.atMs + (this.timerMs - this.timeMs);
  }

  /** Records the reading of another clock (11). */
  observeClock(readingMs: number, nowMs: number): void {
    if (this.pace === "leading") this.advance(nowMs);
    const aheadMs = this.clocks.observe(readingMs, nowMs);
    if (this.pace === "quiescent") this.atMs += Math.max(0, aheadMs - this.marginMs);
    if (this.pace !== "leading") return;
    this.timeMs += Math.min(aheadMs, this.marginMs, this.maxJumpMs);
    this.atMs += aheadMs;
  }

  /** Starts this node's leadership (1, 2 and 13). `lastStampMs` and `lastTerm` are those of its last log entry, 0 for an empty log. */
  lead(term: number, lastStampMs: number, nowMs: number, lastTerm = term - 1): void {
    const afterSkip = this.term >= lastTerm ? this.timeAt(nowMs) - this.maxLossMs : 0;
    const known = this.term === term - 1 ? this.timeAt(nowMs) : afterSkip;
    // The first leader of a group starts with its wall clock.
    this.atMs = this.clocks.latestMs(nowMs);
    this.timeMs = Math.max(Math.max(lastStampMs, known) || this.atMs, this.floorMs);
    this.leaderTimeMs = this.timeMs;
    this.uncommittedMs = Number.POSITIVE_INFINITY;
    this.term = term;
    this.pace = "leading";
  }

  /** Takes the time from a leader's heartbeat, which may be delayed. */
  observeLeaderTime(term: number, timeMs: number, nowMs: number): void {
    this.leaderTimeMs = this.term === term ? Math.max(this.leaderTimeMs, timeMs) : timeMs;
    this.term = term;
    this.atMs = this.clocks.latestMs(nowMs);
    this.adoptLeaderTime();
  }

  /** Replaces what this node has counted by the leader's latest time (7). */
  adoptLeaderTime(): void {
    this.timeMs = this.leaderTimeMs;
    this.pace = "paused";
  }

  /** Starts quiescence, at the leader or a follower (4). */
  quiesce(led: boolean, nowMs: number, kept: KeptLeadership = {}): void {
    this.advance(nowMs);
    this.kept = kept;
    this.led = led;
    this.pace = "quiescent";
  }

  /** Continues the leader's clock, after quiescence too. */
  resume(nowMs: number): void {
    this.advance(nowMs);
    this.pace = "leading";
  }

  /** Stops the clock: this node neither leads nor is quiescent (3 and 5). */
  pause(nowMs: number): void {
    this.advance(nowMs);
    this.pace = "paused";
  }

  /** Jumps forward to a time, which no later leadership of this node begins before. Only the clock of a test calls it. */
  skipTo(timeMs: number, nowMs: number): void {
    if (timeMs <= this.floorMs) return;
    this.floorMs = timeMs;
    this.advance(nowMs);
    this.timeMs = Math.max(this.timeMs, timeMs);
    this.leaderTimeMs = Math.max(this.leaderTimeMs, timeMs);
  }

  /** The quiescent state; false while the node is active. */
  get quiescentState(): QuiescentState | false {
    const { pace, term, led, timeMs, atMs } = this;
    return pace === "quiescent" && { term, led, timeMs, sinceMs: atMs, ...this.kept };
  }

  /** Whether the stored state lets this node continue its term after a restart. */
  get isResumable(): boolean {
    return this.saved !== false && this.saved.round !== undefined;
  }

  /** Returns the quiescent state to save, or null if it is unchanged. From then on it counts as saved. */
  takeUnsaved(): QuiescentState | false | null {
    const { quiescentState } = this;
    // While a member is missing, the others are asked again at each heartbeat. Small clock differences are not worth a
    // write.
    if (sameQuiescentState(quiescentState, this.saved, this.timing.electionMinMs)) return null;
    this.saved = quiescentState;
    return quiescentState;
  }

  /** Returns the time to save (14), or null. From then on it counts as saved. */
  takeUnsavedTime(log: Pick<RaftLog, "lastIndex" | "timeMs">): KnownTime | null {
    const { pace, term, timeMs, savedTime, maxLossMs } = this;
    if (pace === "quiescent") return null;
    const isAhead = (): boolean => timeMs - Math.max(savedTime.timeMs, this.stampMs) > maxLossMs;
    if (isAhead()) this.stampMs = log.timeMs(log.lastIndex);
    // A log without a stamp is about to get its first entry.
    const isDue = (this.stampMs > 0 && isAhead()) || timeMs < savedTime.timeMs;
    if (!isDue) return null;
    this.savedTime = { term, timeMs };
    return this.savedTime;
  }

  private advance(nowMs: number): void {
    this.timeMs = this.timeAt(nowMs);
    const latestMs = this.clocks.latestMs(nowMs);
    // A turn keeps the time at which it began, while its host may read a later one. The time between them counts once.
    this.atMs = this.pace === "leading" ? Math.max(this.atMs, latestMs) : latestMs;
  }

  private timeAt(nowMs: number): number {
    const passedMs = Math.max(0, this.clocks.latestMs(nowMs) - this.atMs);
    switch (this.pace) {
      case "paused":
        return this.timeMs;
      case "leading":
        return this.timeMs + Math.min(passedMs, this.maxJumpMs, this.timing.electionMaxMs);
      case "quiescent":
        return Math.max(this.timeMs, this.withoutOutage(this.timeMs + passedMs));
    }
  }

  private get maxLossMs(): number {
    return 2 * outageTimeouts * this.timing.electionMaxMs;
  }

  private get maxJumpMs(): number {
    return Math.max(0, this.uncommittedMs + uncommittedShare * this.marginMs - this.timeMs);
  }

  /** The time that a quiescence reaches (9). */
  private withoutOutage(timeMs: number): number {
    const alarmMs = this.timerMs === 0 ? this.leaseEndMs : this.timerMs;
    return timeMs > alarmMs + outageTimeouts * this.timing.electionMaxMs ? alarmMs - this.maxLossMs : timeMs;
  }
}

/** True if both states are equal, except for clock differences of at most `withinMs`. */
export function sameQuiescentState(
  one: QuiescentState | false,
  other: QuiescentState | false,
  withinMs: number,
): boolean {
  if (one === false || other === false) return one === other;
  if (one.term !== other.term || one.led !== other.led || one.round !== other.round) return false;
  return Math.abs(one.timeMs - one.sinceMs - (other.timeMs - other.sinceMs)) <= withinMs;
}

/** The share of the margin that may pass while an entry waits for its commit (12). */
const uncommittedShare = 0.75;

/** How many of the longest election timeouts after a timer the alarm of every quiescent node should have fired. */
const outageTimeouts = 20;
