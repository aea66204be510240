/**
 * Blocks a leader's commands until states that releases up to 0.2.0 have written are compared
 * (`HostedMachine.mayDiffer`).
 *
 * A replicated class runs each call on the leader, and the log gets the changed rows by their keys. That needs exactly
 * equal states, and the snapshots of 0.2.0 were not exact. So after an upgrade, commands wait for the first check. Only
 * if that shows that a state may differ do they wait for the whole pass over all parts.
 */

import { firstGuardedRules } from "../../../raft/entry.ts";
import type { Raft } from "../../../raft/raft.ts";
import type { DigestReport } from "../note.ts";

/**
 * The longest time that commands wait for peers that can't compare their states yet. It is half of a call's default
 * timeout.
 */
const maxAwaitedMs = 5000;

export interface CheckOutcome {
  /** The version of the leader's digest. Empty if it has none. */
  readonly version: string;
  readonly reports: readonly DigestReport[];
  readonly hasMajority: boolean;
  readonly hasDifference: boolean;
}

export class CommandHold {
  private readonly sinceMs: number;
  private hasBlocked = false;
  /**
   * Whether the last check had no majority because the nodes run different code, or the leader has no digest. A
   * majority that is missing because of an outage does not count, because an outage ends by itself.
   */
  private isIncomparable = false;
  /**
   * Whether any report has said that its state may differ, or has had another digest. Null until a peer has taken part
   * in a check.
   */
  private mayDiffer: boolean | null = null;

  constructor(sinceMs: number) {
    this.sinceMs = sinceMs;
  }

  /** Whether commands are waiting for the whole pass. */
  get awaitsPass(): boolean {
    return this.hasBlocked && this.mayDiffer === true;
  }

  /**
   * Returns whether the queued commands must still wait. They need not once a check has shown that no state may differ.
   */
  holds(isDisputed: boolean, nowMs: number): boolean {
    if (this.mayDiffer === false) return false;
    this.hasBlocked = true;
    return !this.isIncomparable || isDisputed || nowMs < this.sinceMs + maxAwaitedMs;
  }

  checked({ version, reports, hasMajority, hasDifference }: CheckOutcome): void {
    const hasOtherCode = reports.some((report) => !["", version].includes(report.version));
    this.isIncomparable = !hasMajority && (hasOtherCode || version === "");
    if (hasDifference || reports.some((report) => report.mayDiffer === true)) this.mayDiffer = true;
    else if (hasMajority || (hasOtherCode && version !== "")) this.mayDiffer ??= false;
  }
}

/**
 * Whether the log may have commands that were written under an earlier version of the state machine's behaviour than
 * `rules`, or than `firstGuardedRules` if that is lower. Only the first command is examined. The entries before it show
 * nothing, because they can have earlier rules even in a new group.
 */
export function mayHaveEarlierCommands(log: Raft["log"], rules: number): boolean {
  if (log.firstIndex > 1) return true;
  for (let index = 1; index <= log.lastIndex; index += 1) {
    const [entry] = log.read(index, index, 0);
    if (entry?.kind === "command") {
      return (entry.rules ?? 0) < Math.min(rules, firstGuardedRules);
    }
  }
  return false;
}
