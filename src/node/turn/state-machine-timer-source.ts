/**
 * Connects the state machine's timers with the core: it reports the next due time, and proposes the command when it is
 * due.
 *
 * A state machine has no clock of its own. To end a lease, for example, it names a cluster time (`nextTimerMs`), and
 * the leader proposes its `timerCommand` when that time has come.
 */

import type { HostedMachine } from "../contract/internal.ts";
import type { Raft } from "../../raft/raft.ts";
import type { Capacity } from "../capacity/capacity-keeper.ts";
import { blockedPollMs, type Preparation } from "./preparation.ts";
import { proposeEntries } from "./proposals.ts";
import { TimerBrake, type TimerWatch } from "./timer-brake.ts";

/**
 * Long work is divided into many timer commands, and requests are served in between. A workerd process that runs all
 * nodes reads its connections only when it is idle (1.20261023). So the next command waits until the process was idle
 * for a moment, which it was if this pause ended on time.
 */
const pauseMs = 10;
/**
 * If a pause ends more than this after its planned end, the process was still busy. The pause is then repeated, for up
 * to one heartbeat interval in total.
 */
const lateMs = 5;

export class StateMachineTimerSource {
  private readonly raft: Raft;
  private readonly brake: TimerBrake | undefined;
  private isTold = false;
  private nowMs = 0;
  /**
   * The term in which `pauseEndsMs` and `lastPauseMs` were set. They are reset in another term, because another
   * leader's cluster time may be earlier.
   */
  private pauseTerm = 0;
  /** The last timer command that this node has proposed. Null when it is applied. */
  private proposed: { readonly index: number; readonly term: number } | null = null;
  /** The cluster time before which the next timer command is not proposed. */
  private pauseEndsMs = Number.NEGATIVE_INFINITY;
  /** The cluster time from which a pause that has ended late is no longer repeated. */
  private lastPauseMs = Number.NEGATIVE_INFINITY;

  /** @param watch only for a user's state machine */
  constructor(raft: Raft, watch?: TimerWatch) {
    this.raft = raft;
    this.brake = watch && new TimerBrake(watch);
  }

  /** The due time of a timer that this leader has slowed down. */
  get stuckMs(): number | null {
    return this.raft.role === "leader" ? (this.brake?.stuckMs ?? null) : null;
  }

  /** Called when the state may have changed. */
  changed(): void {
    this.isTold = false;
    const { log, term, clusterTime, timing } = this.raft;
    if (this.proposed === null || log.appliedIndex < this.proposed.index) return;
    // In a later term, another leader may have replaced the entry.
    if (this.proposed.term === term) {
      const appliedMs = clusterTime.read(this.nowMs);
      this.pauseTerm = term;
      this.pauseEndsMs = appliedMs + pauseMs;
      this.lastPauseMs = appliedMs + timing.heartbeatMs;
      this.brake?.applied(appliedMs);
    }
    this.proposed = null;
  }

  /** Reports to the core when the next timer is due. Only a leader or a quiescent node needs to know. */
  tell(
    machine: Pick<HostedMachine, "nextTimerMs" | "nextLeaseEndMs" | "needsRenewalBy"> & {
      readonly timerCommand?: unknown;
    },
  ): void {
    if (this.isTold || (this.raft.role !== "leader" && !this.raft.quiescent)) return;
    this.isTold = true;
    if (this.raft.term !== this.pauseTerm) {
      this.pauseEndsMs = Number.NEGATIVE_INFINITY;
      this.lastPauseMs = Number.NEGATIVE_INFINITY;
    }
    const dueMs = machine.timerCommand === undefined ? null : (machine.nextTimerMs?.() ?? null);
    const timerMs = this.brake?.delayed(dueMs) ?? dueMs;
    // Only a command that is due again at once needs a pause.
    if (timerMs === null || timerMs > this.pauseEndsMs) this.lastPauseMs = Number.NEGATIVE_INFINITY;
    const leaseEndMs = machine.nextLeaseEndMs === undefined ? timerMs : machine.nextLeaseEndMs();
    this.raft.clusterTime.needsRenewalBy = machine.needsRenewalBy?.bind(machine);
    this.raft.awaitTimer(timerMs === null ? null : Math.max(timerMs, this.pauseEndsMs), leaseEndMs);
  }

  /** Called at the beginning of a turn. Proposes the timer command if it is due and this node is the leader. */
  propose(current: () => HostedMachine, preparation: Preparation, nowMs: number, capacity: Capacity): void {
    // An unapplied command or a lost peer may have ended the timer, so it is read again from the current state.
    if (this.raft.timerIsDue(nowMs)) {
      this.isTold = false;
      this.tell(current());
    }
    this.nowMs = nowMs;
    if (!this.raft.timerIsDue(nowMs)) return;
    const machine = current();
    const { appliedIndex, lastIndex } = this.raft.log;
    if (preparation.isBehind || (appliedIndex < lastIndex && machine.timerNeedsCause?.() === true)) {
      this.raft.deferTimer();
      return;
    }
    const clusterMs = this.raft.clusterTime.read(nowMs);
    const isBlocked = preparation.isBlocked(nowMs);
    const hasBegun = preparation.isPostponed || preparation.resumes === "timer";
    if (isBlocked || (!hasBegun && clusterMs > this.pauseEndsMs + lateMs && clusterMs < this.lastPauseMs)) {
      this.pauseEndsMs = clusterMs + (isBlocked ? blockedPollMs : pauseMs);
      this.isTold = false;
      this.tell(machine);
      return;
    }
    const rules = Math.max(this.raft.commonRules, this.raft.leadership?.rules ?? 0);
    const command = machine.timerCommand?.(capacity.whenFull(), rules);
    if (command === undefined) return;
    const [entries = []] = preparation.entriesFor("timer", [command], nowMs);
    const proposal = proposeEntries(entries, (entry) => this.raft.proposeTimer(entry, nowMs));
    if (!proposal.accepted) return;
    this.proposed = proposal;
    this.brake?.proposed(machine.nextTimerMs?.() ?? null);
  }
}
