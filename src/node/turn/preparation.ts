/** Lets the state machine compute the effects of commands before the leader proposes them (`StateMachine.prepare`). */

import { firstGuardedRules } from "../../raft/entry.ts";
import type { Raft } from "../../raft/raft.ts";
import type { FreeSpace, StateMachine } from "../../state-machine.ts";
import type { Applier } from "./applier.ts";

/** Whether the first command may depend on the rules of the peers, which only an election shows in time. */
export function needsElection(machine: StateMachine): boolean {
  return machine.prepare !== undefined && machine.needsRules !== false;
}

/** How often held commands are looked at again. */
export const heldPollMs = 100;
/** How long after its deadline a command that has already run is still proposed. */
const maxGraceMs = 1000;

const answers = new WeakMap<object, Uint8Array>();

/**
 * What `prepare` returns for a command that has turned out to be a read, unless an earlier one of its batch has entries. The leader
 * responds with the result once it has proof that it still led (thesis, section 6.4).
 */
export function withoutEntry(result: Uint8Array): readonly Uint8Array[] {
  const entries: Uint8Array[] = [];
  answers.set(entries, result);
  return entries;
}

export function answerIn(entries: readonly Uint8Array[]): Uint8Array | undefined {
  return answers.get(entries);
}

type Work = "timer" | "commands";

export class Preparation {
  /** What was postponed, in the turn that proposes it. If anything else went first, its code would have run in vain. */
  resumes: Work | null = null;
  /** Whether the machine is preparing commands between two turns. */
  isPostponed = false;
  /** Whether the last batch was held. */
  wasHeld = false;
  private postponedAtMs = 0;
  private readonly onReady: () => void;
  /** Whether commands wait until this leader's state is compared with those of its peers. */
  readonly isHeld: (nowMs: number) => boolean;
  private readonly raft: Raft;
  private readonly applier: Applier;
  private readonly freeSpace: () => FreeSpace | undefined;
  private readonly pace = new PreparationPace();

  /** @param onReady is called when postponed commands are prepared */
  constructor(
    raft: Raft,
    applier: Applier,
    onReady: () => void,
    isHeld = (_nowMs: number): boolean => false,
    freeSpace = (): FreeSpace | undefined => undefined,
  ) {
    this.freeSpace = freeSpace;
    this.isHeld = isHeld;
    this.onReady = onReady;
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
    if (!this.isNeeded) return false;
    this.wasHeld = !this.isPostponed && !this.isBehind && this.isHeld(nowMs);
    const followsTimer = this.resumes !== "commands" && this.raft.timerIsDue(nowMs);
    return this.isPostponed || this.isBehind || followsTimer || this.wasHeld;
  }

  /**
   * Returns the entries for each of these commands, or for the first of them only. Nothing else may be proposed before these
   * entries.
   */
  entriesFor(what: Work, commands: readonly Uint8Array[], nowMs: number): readonly (readonly Uint8Array[])[] {
    const { raft, applier, pace } = this;
    if (commands.length === 0 || !this.isNeeded) return commands.map((command) => [command]);
    const { term, log, commonRules, leadership } = raft;
    const most = pace.next(term, (index) => log.term(index));
    // Once the log has guarded rules, releases up to 0.2.0 refuse it. So a member that is away need not be taken for one of them.
    const rules = commonRules > 0 ? commonRules : Math.min(leadership?.rules ?? 0, firstGuardedRules);
    const next = { index: log.lastIndex + 1, timeMs: raft.clusterTime.read(nowMs), most, rules };
    const machine = applier.current(nowMs);
    const prepared =
      machine.prepare?.(commands.slice(0, most), {
        ...next,
        space: this.freeSpace(),
        postpone: () => this.postpone(what, nowMs),
      }) ?? [];
    pace.prepared({ count: prepared.length, term, index: log.lastIndex + prepared.flat().length });
    return prepared;
  }

  /**
   * The time by which queued commands expire. Under overload they run just before their deadline, and one that is refused after it has
   * run costs a class its instance.
   */
  expiryMs(nowMs: number): number {
    return this.resumes === "commands" ? Math.max(this.postponedAtMs, nowMs - maxGraceMs) : nowMs;
  }

  /** Commands can be postponed twice, and a timer can come due in between. So a due timer does not show what is postponed. */
  private postpone(what: Work, nowMs: number): () => void {
    this.postponedAtMs = nowMs;
    this.isPostponed = true;
    return () => {
      this.isPostponed = false;
      this.resumes = what;
      this.onReady();
      this.resumes = null;
    };
  }
}

/**
 * After an election timeout without heartbeats, the others elect another leader, and the batch is lost. The clock does not show how
 * long commands take, because it can stand still while code runs. So a lost batch is the sign that it was too large.
 */
const first = 8;
const highest = 1024;
/** After a loss, by how much the limit grows with each batch that it has held up. */
const regained = 0.1;

interface Batch {
  readonly count: number;
  readonly term: number;
  /** The index of its last entry. */
  readonly index: number;
}

export class PreparationPace {
  private most = first;
  /** Less than what was lost with an earlier leadership of this node. */
  private limit = highest;
  private last: Batch | null = null;

  /**
   * Returns how many commands to prepare now, when the log is applied.
   *
   * @param termAt returns the term of an entry; undefined for one that is no longer in the log
   */
  next(term: number, termAt: (index: number) => number | undefined): number {
    const { last, most } = this;
    if (last === null) return most;
    const { count, index } = last;
    this.last = null;
    if (term === last.term) {
      if (count >= Math.floor(this.limit)) this.limit = Math.min(this.limit + regained, highest);
      this.most = Math.min(count >= most ? 2 * most : most, Math.floor(this.limit));
      return this.most;
    }
    const isLost = (termAt(index) ?? last.term) !== last.term;
    // A single command can be a timer, with up to `most` steps.
    if (isLost) this.limit = Math.max(1, Math.floor((count === 1 ? most : count) / 2));
    this.most = Math.min(first, Math.floor(this.limit));
    return this.most;
  }

  prepared(batch: Batch): void {
    this.last = batch;
  }
}
