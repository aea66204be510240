/**
 * Decides when the leader proposes the command of the state machine's timer.
 *
 * A state machine has no clock of its own. To end a lease, for example, it names a cluster time
 * (`StateMachine.nextTimerMs`), and the leader proposes a command when that time has come. The state shows the same due
 * time until the command is applied. So `Leader` uses this class to propose it only once.
 */

import type { Core, Proposal } from "./core.ts";

export class StateMachineTimer {
  private readonly raft: Core;
  /** The next timer is unknown until this entry is applied. */
  private pendingIndex: number;
  private retryAtMs = Number.NEGATIVE_INFINITY;

  /** @param firstIndex the first entry of the leader's term. Before it is applied, the state may be out of date. */
  constructor(raft: Core, firstIndex: number) {
    this.raft = raft;
    this.pendingIndex = firstIndex;
  }

  /** When to propose the command; infinite while the next timer is unknown. */
  get deadlineMs(): number {
    return this.isKnown ? Math.max(this.raft.clusterTime.timerAtMs, this.retryAtMs) : Number.POSITIVE_INFINITY;
  }

  isDue(nowMs: number): boolean {
    const { clusterTime } = this.raft;
    return this.isKnown && nowMs >= this.retryAtMs && clusterTime.read(nowMs) >= clusterTime.timerMs;
  }

  /** Waits until all entries of the log are applied. */
  defer(): void {
    this.pendingIndex = this.raft.log.lastIndex;
  }

  /**
   * Records the proposal of the due command. If it was refused, for example because too many entries are uncommitted,
   * the leader retries later.
   */
  proposed(proposal: Proposal, nowMs: number): void {
    if (proposal.accepted) this.pendingIndex = proposal.index;
    else this.retryAtMs = nowMs + this.raft.timing.heartbeatMs;
  }

  private get isKnown(): boolean {
    return this.raft.log.appliedIndex >= this.pendingIndex;
  }
}
