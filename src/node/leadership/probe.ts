/**
 * Lets a follower probe a leader that callers doubt, and start a pre-vote without waiting for its election timeout.
 *
 * An election timeout takes seconds, and a Worker notices a failed leader much sooner. It then doubts that leader, and
 * says so in a call to the followers. The Worker's own connection may be at fault, so a follower sends the leader a
 * probe, which is a call without messages. If that fails or takes too long, the follower starts a pre-vote, which
 * succeeds only if a majority has found the same.
 */

import type { NodeId } from "../../raft/entry.ts";
import type { Raft } from "../../raft/raft.ts";
import type { MonotonicClock, Timers } from "../base/timers.ts";
import type { Peers } from "../transport/peers.ts";
import type { Driver } from "../turn/driver.ts";
import type { Handover } from "./handover.ts";

export interface LeaderProbeHost {
  readonly driver: Driver;
  readonly peers: Pick<Peers, "probe" | "callsBack">;
  readonly environment: { readonly timers: Timers; readonly clock: MonotonicClock };
  readonly handover: Handover;
  nowMs(): number;
  latestMs(): number;
}

/**
 * The shortest time that a follower waits for its probes. It is more than a round trip around the world with a commit.
 */
const minPatienceMs = 400;
/**
 * If the leader has already been silent for this share of the time that a follower usually waits for its probes, the
 * wait is cut to the same share. A heartbeat is missing by then.
 */
const overdueShare = 0.6;
/** How many probes must fail. Calls also fail in a healthy region, but rarely twice in a row. */
const attempts = 2;
/**
 * How many probes must fail in a quiescent group. There a single follower can cause an election, and no heartbeat would
 * contradict it.
 */
const attemptsAtRest = 4;

export class LeaderProbe {
  /** The term at the last change of the role. */
  private lastTerm = Number.NaN;
  private readonly host: LeaderProbeHost;
  private isRunning = false;

  constructor(host: LeaderProbeHost) {
    this.host = host;
  }

  /**
   * Called when the role or the term has changed, to shorten an election that has produced no leader.
   *
   * A leader can add entries between a pre-vote and its election. The nodes that have them then refuse their votes, but
   * the candidate's term deposes the leader all the same. So if no successor appears, those nodes start a pre-vote
   * without waiting for their election timeouts. If only the former leader did that, a degraded one would win again and
   * again.
   */
  roleChanged({ role, term }: Pick<Raft, "role" | "term">): void {
    const { driver } = this.host;
    const hasLearnedTerm = role === "follower" && term > this.lastTerm;
    this.lastTerm = term;
    const hasNoSuccessor = (): boolean =>
      driver.raft.term === term && (driver.raft.leader ?? driver.raft.vote) === null;
    if (!hasLearnedTerm || !hasNoSuccessor()) return;
    const campaign = (): void => {
      const nowMs = this.host.nowMs();
      if (hasNoSuccessor()) driver.turn(nowMs, () => driver.raft.leaderFailed(nowMs));
    };
    this.after(campaign, Math.max(minPatienceMs, driver.raft.timing.heartbeatMs));
  }

  /**
   * Called before a read that needs the leader. In a quiescent group the leader may have failed unnoticed, so it is
   * probed.
   */
  checkAfterRest(): void {
    const { quiescent, leader } = this.host.driver.raft;
    if (quiescent && leader !== null) void this.check(leader, false);
  }

  /**
   * Called for a peer whose call has named another storage than the known one. That peer may be the leader, and have
   * lost its storage. It then still responds to callers, so they do not report it, but it calls all its peers when it
   * starts. A quiescent group needs no probe, because it elects a leader when a request needs one.
   */
  checkStranger(peer: NodeId): void {
    if (!this.host.driver.raft.quiescent) void this.check(peer);
  }

  /** Probes a leader that may have failed, and starts a pre-vote if it does not respond. */
  async check(suspect: NodeId, isDoubted = true): Promise<void> {
    const { driver } = this.host;
    const { id, role, leader, isVoter, quiescent, lastContactMs, term, configuration } = driver.raft;
    // A quiescent node may have forgotten its leader at a restart.
    const mayLead = quiescent && leader === null && suspect !== id && configuration.voters.includes(suspect);
    if (this.isRunning || role !== "follower" || !isVoter || (leader !== suspect && !mayLead)) return;
    this.isRunning = true;
    const usualMs = Math.max(minPatienceMs, driver.raft.timing.heartbeatMs);
    const isOverdue =
      !quiescent && lastContactMs !== null && this.host.nowMs() - lastContactMs > overdueShare * usualMs;
    const patienceMs = isOverdue ? overdueShare * usualMs : usualMs;
    const silence = Promise.withResolvers<false>();
    const cancel = this.after(() => silence.resolve(false), patienceMs);
    const responds = await Promise.race([
      this.responds(suspect, quiescent ? attemptsAtRest : attempts),
      silence.promise,
    ]);
    cancel();
    this.isRunning = false;
    const hasNews = (): boolean => driver.raft.term !== term || driver.raft.lastContactMs !== lastContactMs;
    if (hasNews()) return;
    // A leader whose own calls fail still responds, and a quiescent follower has no timer that would notice.
    for (let left = responds ? attemptsAtRest : 0; left > 0; left -= 1) {
      if (!isDoubted || !quiescent || (await this.host.peers.callsBack(suspect)) !== false || hasNews()) return;
    }
    // This leader responds, but can't make calls. As a follower it will look healthy, and without a cooldown it would
    // get the leadership back.
    if (responds) this.host.handover.startCooldowns();
    const nowMs = this.host.nowMs();
    driver.turn(nowMs, () => driver.raft.leaderFailed(nowMs));
  }

  /** A timer counts from the system's clock. If that lags, it would fire before any call could return. */
  private after(work: () => void, afterMs: number): () => void {
    const { timers, clock } = this.host.environment;
    return timers.start(work, afterMs + clock.lagMs(this.host.latestMs()));
  }

  private async responds(leader: NodeId, most: number): Promise<boolean> {
    for (let attempt = 0; attempt < most; attempt += 1) {
      const answer = await this.host.peers.probe(leader);
      // An object that has lost its storage still responds, but with a refusal. It can't lead a node whose frames it refuses.
      if (answer.result === "ok") return true;
      // An overloaded leader counts as responding, because the load would follow each successor. It hands over by
      // `OutageReports`, or its heartbeats end.
      if (answer.isOverloaded === true) return true;
    }
    return false;
  }
}
