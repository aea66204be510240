/** Lets a follower check its leader when a caller can't reach it, instead of waiting for an election timeout. */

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

export class LeaderProbe {
  private readonly host: LeaderProbeHost;
  private isRunning = false;

  constructor(host: LeaderProbeHost) {
    this.host = host;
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
