/** Replaces a leader that callers can't reach: its followers check it, and it hands over if only its own calls work. */

import type { NodeId } from "../../raft/entry.ts";
import type { Timers } from "../timers.ts";
import type { Peers } from "../transport/peers.ts";
import type { Driver } from "../turn/driver.ts";

export interface LeaderProbeHost {
  readonly driver: Driver;
  readonly peers: Pick<Peers, "probe">;
  readonly environment: { readonly timers: Timers };
  nowMs(): number;
}

/** More than a round trip around the world with a commit. */
const minPatienceMs = 400;
/** Calls also fail in a healthy region, but rarely twice in a row. */
const attempts = 2;
/** A leader hands over when callers have missed it for so long, and none has reached it. Callers try again within a few seconds. */
const minMissedMs = 2500;
const maxMissedMs = 15_000;

export class LeaderProbe {
  private readonly host: LeaderProbeHost;
  private isRunning = false;
  /** The leader that a caller has missed since the last response to it. */
  private missedLeader: NodeId | null = null;
  private calls = 0;
  /** The first report since the last call, and the number of calls and requests until then. */
  private report = { atMs: Number.NEGATIVE_INFINITY, reached: 0 };

  constructor(host: LeaderProbeHost) {
    this.host = host;
  }

  /**
   * Called for each call of a Worker.
   *
   * @param missed a leader that it can't reach
   */
  called(missed: NodeId | null): void {
    this.calls += 1;
    if (missed !== null && missed === this.host.driver.raft.leader) this.missedLeader = missed;
  }

  /** Whether to report to this peer that a caller has missed it. Each report is made once. */
  takeReport(peer: NodeId): boolean {
    if (this.missedLeader !== peer) return false;
    this.missedLeader = null;
    return true;
  }

  /** Called with the report of a follower. Heartbeats keep it from an election, so only the leader can end the outage. */
  reported(follower: NodeId): void {
    const { driver } = this.host;
    const nowMs = this.host.nowMs();
    // Commands also arrive over WebSockets.
    const reached = this.calls + driver.gate.reads.accepted + driver.gate.writes.accepted;
    const missedMs = nowMs - this.report.atMs;
    if (reached !== this.report.reached || missedMs > maxMissedMs) this.report = { atMs: nowMs, reached };
    else if (missedMs >= minMissedMs && driver.raft.leadership?.transferee === null) driver.transfer(follower, nowMs);
  }

  /** The caller's word is no evidence, because its own connection may be at fault. */
  async check(suspect: NodeId): Promise<void> {
    const { driver } = this.host;
    const { role, leader, isVoter, quiescent, lastContactMs, term } = driver.raft;
    if (this.isRunning || role !== "follower" || leader !== suspect || !isVoter || quiescent) return;
    this.isRunning = true;
    const patienceMs = Math.max(minPatienceMs, driver.raft.timing.heartbeatMs);
    const silence = Promise.withResolvers<false>();
    const cancel = this.host.environment.timers.start(() => silence.resolve(false), patienceMs);
    const responds = await Promise.race([this.responds(suspect), silence.promise]);
    cancel();
    this.isRunning = false;
    if (responds || driver.raft.term !== term || driver.raft.lastContactMs !== lastContactMs) return;
    const nowMs = this.host.nowMs();
    driver.turn(nowMs, () => driver.raft.leaderFailed(nowMs));
  }

  private async responds(leader: NodeId): Promise<boolean> {
    for (let attempt = 0; attempt < attempts; attempt += 1) {
      const { result } = await this.host.peers.probe(leader);
      if (result !== "unreachable" && result !== "timeout") return true;
    }
    return false;
  }
}
