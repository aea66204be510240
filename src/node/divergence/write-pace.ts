/**
 * Plans the checks of a user's state machine, so that their cost follows its writes.
 *
 * Each new entry pays for a few rows of the next check. So a group that is idle or only reads makes no checks, and a busy
 * one spends a small and bounded part of its time on them. Only a difference or a failed command is followed up without further writes.
 */

import type { DigestPart } from "../../support/sql/digest-tables.ts";
import type { Comparison, Part } from "./note.ts";

/** Where the comparison stands. It is part of the `ReplicaRecord`, because a group may wake for a single write. */
export interface CheckSchedule {
  readonly next: string;
  /** The entry of the last check. Missing before the first one. */
  readonly checkedIndex?: number;
}

const workPerEntry = 8;
const maxWork = 256;
const pauseMs = 1000;
const urgentPauseMs = 250;

export class WritePace {
  /** Whether a majority has agreed in any check of this leader. */
  hasAgreed = false;
  private progress: CheckSchedule;
  /** The part on which nodes have differed. */
  private repeated: Part | null = null;
  /** How many checks are due without any write. */
  private urgent = 0;
  private endedAtMs: number;
  /** More than 1 if the last part took more work than planned. */
  private pauses = 1;
  private readonly lastCommandIndex: () => number;

  /** @param lastCommandIndex returns the last command that this instance has seen committed, or 0 */
  constructor(progress: CheckSchedule, lastCommandIndex: () => number, nowMs: number) {
    this.progress = progress;
    this.lastCommandIndex = lastCommandIndex;
    // The request that has woken the group comes first.
    this.endedAtMs = nowMs;
  }

  /** Returns the part to compare now, if a check is due. */
  due(lastIndex: number, nowMs: number): Part | null {
    const { next, checkedIndex = 0 } = this.progress;
    const isDue = this.urgent > 0 || this.unchecked > 0;
    if (!isDue || nowMs < this.endedAtMs + (this.urgent > 0 ? urgentPauseMs : this.pauses * pauseMs)) return null;
    const work = Math.min(maxWork, workPerEntry * Math.max(1, lastIndex - checkedIndex));
    return this.repeated ?? { from: next, work };
  }

  /** Whether the group must stay awake. One that wakes only for moments does so for its first check, and for each full one. */
  get isOverdue(): boolean {
    const least = this.progress.checkedIndex === undefined ? 1 : maxWork / workPerEntry;
    return this.urgent > 0 || this.unchecked >= least;
  }

  /** Makes a check without a write. */
  urge(): void {
    this.urgent = Math.max(this.urgent, 1);
  }

  /** Compares this part next. It takes two checks, because the nodes learn the result of one with the next. */
  repeat({ from, work }: Part): void {
    this.repeated ??= { from, work };
    this.urgent = 2;
  }

  /**
   * @param own this node's digest. Null if it has none
   * @param wasDisputed whether the nodes already know that this part is disputed
   */
  ended(
    { check, agreed, different }: Comparison,
    own: DigestPart | null,
    wasDisputed: boolean,
    nowMs: number,
  ): CheckSchedule {
    this.hasAgreed ||= agreed !== null;
    this.urgent = Math.max(0, this.urgent - 1);
    if (different.length > 0) {
      this.repeated = { from: check.from, work: check.work };
      if (agreed !== null || !wasDisputed) this.urgent = 1;
    } else if (agreed !== null || !wasDisputed) this.repeated = null;
    const isPassed = agreed !== null && different.length === 0;
    // An earlier version of the state machine may have chosen a part for which this one has no digest.
    const next = own === null ? "" : isPassed ? own.next : this.progress.next;
    this.progress = { next, checkedIndex: check.index };
    this.endedAtMs = nowMs;
    // A single row can be larger than a part.
    this.pauses = Math.max(1, (own?.work ?? 0) / maxWork);
    return this.progress;
  }

  /** How many entries lie between the last check and the last command. */
  private get unchecked(): number {
    return Math.max(0, this.lastCommandIndex() - (this.progress.checkedIndex ?? 0));
  }
}
