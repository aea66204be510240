/**
 * Finds a leader whose code may run commands, while the voters run several versions (`StateMachine.dividingRules`).
 *
 * During the deploy of a new version of a replicated class, some voters run the new code and some the old. Each node
 * reports its rules. The state machine can name `dividingRules`, which split the voters into two sides: those below
 * that number, and the rest. The leader may prepare commands only while a majority is on its own side. Otherwise its
 * commands wait, and it passes the leadership to the other side.
 */

import type { NodeId } from "../../raft/entry.ts";
import { majorityReached } from "../../raft/quorum.ts";
import type { Driver } from "../turn/driver.ts";
import type { PeerCalls } from "./peer-calls.ts";

export interface CodeMajorityHost {
  readonly environment: { readonly calls: Pick<PeerCalls, "rulesOf"> };
  readonly driver: Driver;
  /** The newest rules that this node's state machine knows. */
  readonly rules: number;
  nowMs(): number;
}

/**
 * How many heartbeats a leader delays a transfer: for a voter that has not responded in this term (`silent`), and for
 * the next response of a voter that would be a better successor (`better`).
 */
const patience = { silent: 2, better: 4 } as const;

export class CodeMajority {
  private readonly host: CodeMajorityHost;
  private wait = { term: 0, sinceMs: 0 };

  constructor(host: CodeMajorityHost) {
    this.host = host;
  }

  /**
   * Whether this leader's commands have to wait, because no majority of the voters is known to be on its side of
   * `dividingRules`. With `needsEveryVoter`, a single other voter can also make them wait.
   */
  isMissing(): boolean {
    const { raft, machine } = this.host.driver;
    const mayRun = (rules: number | null): boolean =>
      rules === null || (rules === machine.dividingRules && rules !== this.host.rules);
    if (machine.needsEveryVoter === true && this.rulesOfPeers().some(mayRun)) return true;
    return majorityReached(raft.configuration, (voter) => Number(this.sideOf(this.rulesOf(voter)) === "same")) < 1;
  }

  /** Whether the peer runs an older version. As leader, it could pass the leadership back to this node. */
  isOlderAt(peer: NodeId): boolean {
    const { driver, environment, rules } = this.host;
    const ofPeer = environment.calls.rulesOf(peer) ?? rules;
    return driver.machine.dividingRules !== undefined && ofPeer < rules;
  }

  /**
   * Called when a peer has responded. If this leader's commands have to wait and the peer is on the other side of
   * `dividingRules`, it passes the leadership to that peer, unless a better successor may still respond.
   */
  responded(peer: NodeId): void {
    const { driver } = this.host;
    const rules = this.rulesOf(peer);
    if (driver.raft.leadership?.transferee !== null || rules === null || this.sideOf(rules) !== "other") return;
    if (this.isMissing() && !this.awaitsBetterThan(rules)) driver.transfer(peer, this.host.nowMs(), "upgrade");
  }

  /**
   * Whether to wait for the response of a better successor than one with the `offered` rules. The nearest voter
   * responds first. If it always got the leadership, two neighbours would pass that back and forth. So the leadership
   * goes to the voter on the other side whose version is closest to this node's. Step by step, that reaches the version
   * which can run.
   */
  private awaitsBetterThan(offered: number): boolean {
    const { term, timing } = this.host.driver.raft;
    const nowMs = this.host.nowMs();
    if (this.wait.term !== term) this.wait = { term, sinceMs: nowMs };
    const heartbeats = (nowMs - this.wait.sinceMs) / timing.heartbeatMs;
    const distanceOf = (rules: number): number => Math.abs(rules - this.host.rules);
    const isBetter = (rules: number): boolean =>
      this.sideOf(rules) === "other" && distanceOf(rules) < distanceOf(offered);
    return this.rulesOfPeers().some((rules) =>
      rules === null ? heartbeats < patience.silent : isBetter(rules) && heartbeats < patience.better,
    );
  }

  private sideOf(rules: number | null): "same" | "other" | "unknown" {
    const { dividingRules = null } = this.host.driver.machine;
    if (dividingRules === null) return "same";
    if (rules === null) return "unknown";
    return rules < dividingRules === this.host.rules < dividingRules ? "same" : "other";
  }

  /** Returns the rules of the other voters. */
  private rulesOfPeers(): readonly (number | null)[] {
    const { id, configuration } = this.host.driver.raft;
    const voters = [...configuration.voters, ...configuration.outgoing];
    return voters.filter((voter) => voter !== id).map((voter) => this.rulesOf(voter));
  }

  /** Null until the node has responded in this term, because a deploy can have reached it since. */
  private rulesOf(node: NodeId): number | null {
    const { raft } = this.host.driver;
    if (node === raft.id) return this.host.rules;
    const hasResponded = (raft.leadership?.peers.get(node)?.matchIndex ?? 0) > 0;
    return hasResponded ? this.host.environment.calls.rulesOf(node) : null;
  }
}
