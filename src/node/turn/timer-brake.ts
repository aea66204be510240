/**
 * Slows down a timer of a user's state machine that stays due.
 *
 * If the timer's command does not move `nextTimerMs`, the leader proposes it again at once, and an unused group commits
 * dozens of entries a second. But long work also takes many commands at one due time. It differs in that it writes
 * rows, and ends.
 */

export interface TimerWatch {
  /** How many rows the state machine has written so far. */
  rowsWritten(): number;
  stuck(timerMs: number): void;
}

/** After a command that has written nothing, the pause is as long as the timer is overdue. So it doubles, even across restarts. */
const maxPauseMs = 60_000;
/** Commands that write run at full speed this often, and then with a pause. */
const maxRepetitions = 1000;
const writingPauseMs = 1000;
/** A shorter pause is not reported. A command may just have come a millisecond too early for its `apply`. */
const reportedPauseMs = 1000;

export class TimerBrake {
  private readonly watch: TimerWatch;
  /** The due time for which the last command was proposed. */
  private timerMs: number | null = null;
  /** The due time that the state shows now. */
  private dueMs: number | null = null;
  private repetitions = 0;
  private rowsBefore = 0;
  private pauseMs = 0;
  private appliedMs = 0;
  private isReported = false;

  constructor(watch: TimerWatch) {
    this.watch = watch;
  }

  proposed(timerMs: number | null): void {
    if (timerMs !== this.timerMs) [this.repetitions, this.isReported] = [0, false];
    this.timerMs = timerMs;
    this.repetitions += 1;
    this.rowsBefore = this.watch.rowsWritten();
    this.pauseMs = 0;
  }

  applied(clusterMs: number): void {
    this.appliedMs = clusterMs;
    const overdueMs = clusterMs - (this.timerMs ?? clusterMs);
    if (this.watch.rowsWritten() === this.rowsBefore) this.pauseMs = Math.min(overdueMs, maxPauseMs);
    else if (this.repetitions >= maxRepetitions) this.pauseMs = writingPauseMs;
  }

  /** The due time of a timer that is reported as stuck, until it moves. */
  get stuckMs(): number | null {
    return this.isReported && this.dueMs === this.timerMs ? this.timerMs : null;
  }

  /** Returns the cluster time at which the command for this due time may be proposed. */
  delayed(timerMs: number | null): number | null {
    this.dueMs = timerMs;
    if (timerMs === null || timerMs !== this.timerMs || this.pauseMs <= 0) return timerMs;
    if (this.pauseMs >= reportedPauseMs && !this.isReported) {
      this.isReported = true;
      this.watch.stuck(timerMs);
    }
    return this.appliedMs + this.pauseMs;
  }
}
