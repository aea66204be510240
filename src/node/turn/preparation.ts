/**
 * Lets the state machine compute the effects of commands before the leader proposes them (`StateMachine.prepare`).
 *
 * The methods of a replicated class may use the clock and randomness, so the nodes can't each run them. Instead the
 * leader runs a command once, and the log gets entries with the changed rows. A command must see the effects of all
 * earlier commands, so only one batch is under way at a time.
 *
 * A batch is postponed if the `Budget` demands a pause, or if the state machine finishes it after this turn. It is
 * blocked while the nodes still compare their states, or disagree on their code.
 */

import { firstGuardedRules } from "../../raft/entry.ts";
import type { Raft } from "../../raft/raft.ts";
import type { FreeSpace, NextEntry } from "../contract/preparation.ts";
import type { HostedMachine } from "../contract/internal.ts";
import type { Applier } from "./applier.ts";
import { Budget } from "./budget.ts";
import type { Scheduler } from "./scheduler.ts";

/**
 * Whether a restarted leader must be elected again instead of continuing its term. Its first command may depend on the
 * rules that its peers know, and only an election shows that in time.
 */
export function needsElection(machine: HostedMachine): boolean {
  return machine.prepare !== undefined && machine.needsRules !== false;
}

/** How often blocked commands are checked again. */
export const blockedPollMs = 100;
/** How long after its deadline a command that has already run is still proposed. */
const maxGraceMs = 1000;

const answers = new WeakMap<object, Uint8Array>();

/**
 * A state machine's `prepare` returns this for a command that has turned out to be a read, and so needs no entry. The
 * leader responds with the result once it has proof that it still led (thesis, section 6.4). It must not be used after
 * a command of the same batch that has entries, because the read has then seen rows that may never commit.
 */
export function withoutEntry(result: Uint8Array): readonly Uint8Array[] {
  const entries: Uint8Array[] = [];
  answers.set(entries, result);
  return entries;
}

export function answerIn(entries: readonly Uint8Array[]): Uint8Array | undefined {
  return answers.get(entries);
}

/** What `prepare` gets. A machine whose commands run an application's code asks the budget between them. */
export interface BudgetedEntry extends NextEntry {
  readonly budget?: Budget;
}

type Work = "timer" | "commands";

export class Preparation {
  /**
   * Set during the turn that finally proposes a postponed batch: whether that batch is the timer's or has callers'
   * commands. Nothing else may be proposed first, because the batch's code would then have run in vain.
   */
  resumes: Work | null = null;
  /** Whether the machine is preparing commands between two turns. */
  isPostponed = false;
  /** Whether the last batch was blocked by `isBlocked`. */
  wasBlocked = false;
  private postponedAtMs = 0;
  /**
   * How far the resuming batch had got: it has waited for the budget's pause, or its slice has begun. A further batch
   * of the same turn has to ask the budget again.
   */
  private stage: "paused" | "begun" | null = null;
  /** How many steps the budget has allowed the last batch. */
  private most = 0;
  private readonly onReady: () => void;
  /** Whether commands wait until this leader's state is compared with those of its peers. */
  readonly isBlocked: (nowMs: number) => boolean;
  private readonly raft: Raft;
  private readonly applier: Applier;
  private readonly freeSpace: () => FreeSpace | undefined;
  private readonly budget: Budget;

  /** @param onReady is called when postponed commands are prepared */
  constructor(
    raft: Raft,
    applier: Applier,
    scheduler: Scheduler,
    onReady: () => void,
    isBlocked = (_nowMs: number): boolean => false,
    freeSpace = (): FreeSpace | undefined => undefined,
  ) {
    this.budget = new Budget(scheduler, raft.options.heartbeatMs);
    this.freeSpace = freeSpace;
    this.isBlocked = isBlocked;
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
    this.wasBlocked = !this.isPostponed && !this.isBehind && this.isBlocked(nowMs);
    const followsTimer = this.resumes !== "commands" && this.raft.timerIsDue(nowMs);
    return this.isPostponed || this.isBehind || followsTimer || this.wasBlocked;
  }

  /**
   * Returns the entries for each command. The result may cover only the commands at the start of the list. Nothing else
   * may be proposed before these entries.
   */
  entriesFor(what: Work, commands: readonly Uint8Array[], nowMs: number): readonly (readonly Uint8Array[])[] {
    const { raft, applier, budget } = this;
    if (commands.length === 0 || !this.isNeeded) return commands.map((command) => [command]);
    const { term, log, commonRules, leadership } = raft;
    if (this.isPostponed) return [];
    const { stage } = this;
    this.stage = null;
    if (stage === null && budget.isSpent) {
      budget.pause(this.postpone(what, nowMs, "paused"));
      return [];
    }
    budget.review(term, (index) => log.term(index));
    const most = stage === "begun" ? this.most : (this.most = budget.begin("commands"));
    // `commonRules` is 0 while a member is away, because that member might run older code. But such code
    // refuses a log with `firstGuardedRules`. So if the log already has these rules, they stay in use.
    const rules = commonRules > 0 ? commonRules : Math.min(leadership?.rules ?? 0, firstGuardedRules);
    const timeMs = raft.clusterTime.read(nowMs);
    const machine = applier.current(nowMs);
    const postpone = (): (() => void) => this.postpone(what, nowMs, "begun");
    const next: BudgetedEntry = {
      index: log.lastIndex + 1,
      timeMs,
      most,
      rules,
      budget,
      space: this.freeSpace(),
      postpone,
    };
    const prepared = machine.prepare?.(commands.slice(0, most), next) ?? [];
    if (prepared.length === 0) return prepared;
    budget.proposed({ count: prepared.length, term, index: log.lastIndex + prepared.flat().length });
    budget.end(prepared.length);
    return prepared;
  }

  /**
   * Returns the time against which the deadlines of queued commands are checked. Under overload, commands run just
   * before their deadline. If one were refused after it has run, its class would lose its instance. So a resuming batch
   * gets up to `maxGraceMs` more.
   */
  expiryMs(nowMs: number): number {
    return this.resumes === "commands" ? Math.max(this.postponedAtMs, nowMs - maxGraceMs) : nowMs;
  }

  /** Commands can be postponed twice, and a timer can come due in between. So a due timer does not show what is postponed. */
  private postpone(what: Work, nowMs: number, stage: Preparation["stage"]): () => void {
    this.postponedAtMs = nowMs;
    this.isPostponed = true;
    return () => {
      this.isPostponed = false;
      [this.resumes, this.stage] = [what, stage];
      this.onReady();
      [this.resumes, this.stage] = [null, null];
    };
  }
}
