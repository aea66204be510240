/** Lets the state machine compute the effects of commands before the leader proposes them (`StateMachine.prepare`). */

import type { Proposal } from "../../raft/leader.ts";
import type { Raft } from "../../raft/raft.ts";
import type { Applier } from "./applier.ts";
import { PreparationPace } from "./preparation-pace.ts";

export class Preparation {
  /** Whether the machine is preparing commands between two turns. */
  isPostponed = false;
  /** Is called when it has finished. */
  onReady = (): void => undefined;
  private readonly raft: Raft;
  private readonly applier: Applier;
  private readonly pace = new PreparationPace();

  constructor(raft: Raft, applier: Applier) {
    this.raft = raft;
    this.applier = applier;
  }

  /** Whether the machine prepares commands. */
  get isNeeded(): boolean {
    return this.applier.has("prepare");
  }

  /** Whether entries of the log are not applied yet, on whose effects the next command depends. */
  get isBehind(): boolean {
    const { appliedIndex, lastIndex } = this.raft.log;
    return this.isNeeded && appliedIndex < lastIndex;
  }

  /** Whether commands have to wait. A due timer goes first, or it would wait for as long as there are calls. */
  mustWait(nowMs: number): boolean {
    return this.isNeeded && (this.isPostponed || this.isBehind || this.raft.timerIsDue(nowMs));
  }

  /**
   * Returns the entries for each of these commands, or for the first of them only. Nothing else may be proposed before these
   * entries.
   */
  entriesFor(commands: readonly Uint8Array[], nowMs: number): readonly (readonly Uint8Array[])[] {
    const { raft, applier, pace } = this;
    if (commands.length === 0 || !this.isNeeded) return commands.map((command) => [command]);
    const machine = applier.current(nowMs);
    const { term, log } = raft;
    const most = pace.next(term, (index) => log.term(index));
    const prepared =
      machine.prepare?.(commands.slice(0, most), {
        index: log.lastIndex + 1,
        timeMs: raft.clusterTime.read(nowMs),
        most,
        rules: raft.commonRules,
        postpone: () => this.postpone(),
      }) ?? [];
    pace.prepared({ count: prepared.length, term, index: log.lastIndex + prepared.flat().length });
    return prepared;
  }

  private postpone(): () => void {
    this.isPostponed = true;
    return () => {
      this.isPostponed = false;
      this.onReady();
    };
  }
}

/** Proposes the entries of one command. Returns the position of the last one, without which the others have no effect. */
export function proposeEntries(entries: readonly Uint8Array[], propose: (entry: Uint8Array) => Proposal): Proposal {
  let proposal: Proposal = { accepted: false, reason: "not_leader" };
  for (const entry of entries) {
    proposal = propose(entry);
    if (!proposal.accepted) break;
  }
  return proposal;
}
