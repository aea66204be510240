/** Limits how much of the log a node applies in one turn, so that a node with a long backlog does other things too. */

import type { Entry } from "../../raft/entry.ts";

/** A command of few rows takes as long as reading this many. */
const leastWork = 4;
/** So many bytes of a command take as long as a row. */
const bytesPerRow = 1024;

export class ApplyPace {
  private readonly maxWork: number;
  private readonly workOf: (command: Uint8Array) => number;
  private readonly schedule: () => void;
  private left: number;
  private isScheduled = false;

  /**
   * @param maxWork after so much work a turn applies no further command
   * @param workOf see `StateMachine.workOf`
   * @param schedule schedules a turn that begins with `resume`
   */
  constructor(maxWork: number, workOf: (command: Uint8Array) => number, schedule: () => void) {
    this.maxWork = maxWork;
    this.workOf = workOf;
    this.schedule = schedule;
    this.left = maxWork;
  }

  /** Lets the next turn apply more. */
  resume(): void {
    this.isScheduled = false;
    this.left = this.maxWork;
  }

  /** Returns how many of these entries the turn can still apply, from the first one on. */
  countOf(entries: readonly Entry[]): number {
    let count = 0;
    for (const { kind, data } of entries) {
      if (this.left <= 0 && this.left < this.maxWork) break;
      // The last command may exceed the rest. A further turn for it would cost another write to the disk.
      if (kind === "command") this.left -= Math.max(this.workOf(data), leastWork) + data.length / bytesPerRow;
      count += 1;
    }
    return count;
  }

  /** Called at the end of a turn. If entries are left, turns for other events apply none until the scheduled one. */
  turnEnded(isBehind: boolean): void {
    if (this.isScheduled) return;
    this.left = isBehind ? -1 : this.maxWork;
    if (!isBehind) return;
    this.isScheduled = true;
    this.schedule();
  }
}
