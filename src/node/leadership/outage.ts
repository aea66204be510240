/**
 * Detects a leader that callers can't reach although its heartbeats arrive, by the reports that its followers pass on.
 *
 * Suppose that calls to the leader fail, while its own calls still get through. Its heartbeats then prevent an
 * election, and all requests fail. A Worker that can't reach the leader says so to a follower, which passes this report
 * on in its next exchange with the leader. If reports continue and no caller shows that it hears the leader, the leader
 * hands over to that follower.
 */

import type { NodeId } from "../../raft/entry.ts";
import type { Driver } from "../turn/driver.ts";
import { calmMs, endsLeadership } from "./handover-policy.ts";
import type { Handover } from "./handover.ts";

export interface OutageHost {
  readonly driver: Driver;
  readonly handover: Handover;
  nowMs(): number;
}

/** A longer pause between reports begins a new outage. */
const maxPauseMs = 15_000;

/** See `OutageEvidence`. */
interface Outage {
  readonly sinceMs: number;
  reportedAtMs: number;
  hasCalls: boolean;
  complaints: number;
}

export class OutageReports {
  private readonly host: OutageHost;
  /** At a follower: the leader that a caller could not reach, until this node has passed that report on. */
  private missedLeader: NodeId | null = null;
  private outage: Outage | null = null;
  /**
   * The count of accepted requests at the last report, by which the next report notices commands that came over
   * WebSockets. Null if an HTTP call has brought a request since.
   */
  private accepted: number | null = null;
  /** The last report of this node, and the last time that it handed over although calls arrived. */
  private lastReport = { term: Number.NaN, atMs: Number.NEGATIVE_INFINITY };
  private lastHandOver = this.lastReport;

  constructor(host: OutageHost) {
    this.host = host;
  }

  /**
   * Called for each call of a Worker. That the call has arrived does not show that the Worker gets this node's
   * responses.
   *
   * @param missed a leader that the Worker can't reach
   * @param isHeard whether the Worker has lately had a prompt response of this node (`internalHeader.unheard`)
   */
  called(missed: NodeId | null, isHeard: boolean, isRequest: boolean): void {
    const { id, leader } = this.host.driver.raft;
    if (isRequest) this.accepted = null;
    this.host.handover.called();
    // This node would be no better as leader for a caller that does not hear it either.
    if (missed !== null && missed === leader && isHeard) this.missedLeader = missed;
    if (isHeard) this.outage = null;
    if (this.outage === null) return;
    this.outage.hasCalls = true;
    if (missed === id) this.outage.complaints += 1;
  }

  /** Whether to report to this peer that a caller has missed it. Each report is made once. */
  takeReport(peer: NodeId): boolean {
    if (this.missedLeader !== peer || this.host.driver.raft.leader !== peer) return false;
    this.missedLeader = null;
    this.lastReport = { term: this.host.driver.raft.term, atMs: this.host.nowMs() };
    return true;
  }

  /**
   * Called on the leader with the report of a follower. The leader's heartbeats keep that follower from starting an
   * election, so only the leader can end the outage.
   */
  reported(follower: NodeId): void {
    const { driver } = this.host;
    const { term } = driver.raft;
    const nowMs = this.host.nowMs();
    const accepted = driver.gate.reads.accepted + driver.gate.writes.accepted;
    // Commands also arrive over WebSockets.
    const hasCommands = this.accepted !== null && accepted !== this.accepted;
    this.accepted = accepted;
    if (this.outage === null || hasCommands || nowMs - this.outage.reportedAtMs > maxPauseMs) {
      this.outage = { sinceMs: nowMs, reportedAtMs: nowMs, hasCalls: false, complaints: 0 };
    }
    this.outage.reportedAtMs = nowMs;
    const { sinceMs, hasCalls, complaints } = this.outage;
    const isSuccessor = term === this.lastReport.term + 1 && nowMs - this.lastReport.atMs < calmMs;
    const hasReturned = term !== this.lastHandOver.term && nowMs - this.lastHandOver.atMs < calmMs;
    const [isRepeated, isNeeded] = [isSuccessor || hasReturned, this.host.handover.isPatient];
    const evidence = { lastedMs: nowMs - sinceMs, hasCalls, complaints, isRepeated, isNeeded };
    if (!endsLeadership(evidence) || !this.host.handover.request(follower, "outage")) return;
    if (hasCalls) this.lastHandOver = { term, atMs: nowMs };
  }
}
