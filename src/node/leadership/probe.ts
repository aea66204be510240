/** Lets a follower probe a leader that callers doubt, and start a pre-vote without waiting for its election timeout. */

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

/** More than a round trip around the world with a commit. */
const minPatienceMs = 400;
/** After a silence of this share of the patience, as much again suffices: a heartbeat is missing by then. */
const overdueShare = 0.6;
/** Calls also fail in a healthy region, but rarely twice in a row. */
const attempts = 2;
/** In a quiescent group the word of one follower suffices for an election, and no heartbeat contradicts it. */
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
   * A leader can add entries between a pre-vote and its election. Nodes that have them refuse their votes, and the candidate's term
   * deposes the leader all the same. So if no successor appears, they start a pre-vote without waiting for their election timeouts.
   * If only the former leader did, a sick one would win again and again.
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

  /** Called before a read that needs the leader. No node has watched the leader of a quiescent group. */
  checkAfterRest(): void {
    const { quiescent, leader } = this.host.driver.raft;
    if (quiescent && leader !== null) void this.check(leader, false);
  }

  /**
   * Called for a peer that has called with an unknown storage. A leader that has lost its storage still responds to callers, so
   * they do not report it. But it calls all its peers when it starts. A quiescent group elects when a request needs that.
   */
  checkStranger(peer: NodeId): void {
    if (!this.host.driver.raft.quiescent) void this.check(peer);
  }

  /** The caller's word is no evidence, because its own connection may be at fault. */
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
    // As a follower it will look healthy, and would get the leadership back.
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
      // The load would follow each successor. Such a leader hands over by `OutageReports`, or its heartbeats end.
      if (answer.isOverloaded === true) return true;
    }
    return false;
  }
}
