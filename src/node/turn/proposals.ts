/** Proposes the commands and membership changes of callers, commands in batches. */

import type { CallOutcome } from "../../protocol/calls.ts";
import type { Proposal } from "../../raft/leader.ts";
import type { Raft } from "../../raft/raft.ts";
import { CommandPace } from "./command-pace.ts";
import { type Preparation, proposeEntries } from "./preparation.ts";
import { type CommandSequence, ProposalBatcher, type QueuedProposal, refuseRest } from "./proposal-batcher.ts";
import { changeRefused, notLeader, notProposed, overloaded, type Refused } from "../refusals.ts";
import { type RequestGate, tooManyRequests } from "./request-gate.ts";
import type { ProposalGate } from "../room/proposal-gate.ts";
import type { Turns } from "./turns.ts";
import type { Waiters } from "./waiters.ts";

/** Decides when a command can be proposed. */
export interface ProposalLimits {
  /** See `StateMachine.workOf`. */
  workOf(command: Uint8Array): number;
  /** See `StateMachine.mustWait`. */
  mustWait(command: Uint8Array): boolean;
  /** Whether all commands with much work have to wait. */
  mustHold(): boolean;
  /** Undefined if every command fits. */
  readonly room: ProposalGate | undefined;
}

/** How long a command waits at most for the state machine to make room, and for no more than half of its time. */
const maxRoomWaitMs = 2000;

export class Proposals {
  private readonly raft: Raft;
  private readonly waiters: Waiters;
  private readonly gate: RequestGate;
  private readonly turns: Turns;
  private readonly preparation: Preparation;
  private readonly limits: ProposalLimits;
  private readonly batcher: ProposalBatcher;
  private readonly pace = new CommandPace();
  /** Whether a command had to wait for room or for a backlog when commands were last proposed. */
  private isHeldUp = false;
  /** The time of the last turn. */
  private turnMs = 0;

  /** @param schedule schedules a call of `waited` (see `ProposalBatcher`) */
  constructor(
    raft: Raft,
    waiters: Waiters,
    gate: RequestGate,
    turns: Turns,
    preparation: Preparation,
    limits: ProposalLimits,
    schedule: (afterMs: number) => void,
  ) {
    this.raft = raft;
    this.waiters = waiters;
    this.gate = gate;
    this.turns = turns;
    this.preparation = preparation;
    this.limits = limits;
    this.batcher = new ProposalBatcher(schedule);
    preparation.onReady = () => turns.take(this.turnMs, () => this.proposeBatch(this.turnMs));
  }

  /** See `Driver.propose`. */
  propose(command: Uint8Array, expiresAtMs: number, nowMs: number): Promise<CallOutcome> {
    if (this.leads && this.gate.refusesWrite([command])) return Promise.resolve(tooManyRequests);
    const outcome = this.enqueue(command, { refusal: null }, expiresAtMs, nowMs);
    this.gate.acceptWrite(outcome, nowMs);
    this.proposeSoon(nowMs);
    return outcome;
  }

  /** See `Driver.proposeAll`. */
  proposeAll(
    commands: readonly Uint8Array[],
    expiresAtMs: number,
    nowMs: number,
    sequence: CommandSequence = { refusal: null },
  ): Promise<readonly CallOutcome[]> {
    if (this.leads && this.gate.refusesWrite(commands)) {
      return Promise.resolve(commands.map(() => refuseRest(sequence, tooManyRequests)));
    }
    const outcomes = Promise.all(commands.map((command) => this.enqueue(command, sequence, expiresAtMs, nowMs)));
    this.gate.acceptWrite(outcomes, nowMs);
    this.proposeSoon(nowMs);
    return outcomes;
  }

  /** Proposes an entry in a turn of its own. Resolves when it is applied or refused, or at the deadline. */
  replicate(propose: () => Proposal, expiresAtMs: number, nowMs: number): Promise<CallOutcome> {
    if (!this.turns.areTaken()) return Promise.resolve(notLeader);
    return new Promise((settle) => {
      this.turns.take(nowMs, () => {
        const proposal = propose();
        if (!proposal.accepted) return settle(changeRefused(proposal.reason));
        this.waiters.addProposal(proposal.index, { term: proposal.term, proposedAtMs: nowMs, expiresAtMs, settle });
      });
    });
  }

  /** Called in each turn, before the core is asked what to do. */
  proposeDue(nowMs: number): void {
    this.turnMs = nowMs;
    if (this.batcher.isDue(this.batchUnderWay)) this.proposeBatch(nowMs);
  }

  /** Called when a scheduled time has come. Must run in a turn. */
  waited(nowMs: number): void {
    this.batcher.waited();
    this.proposeBatch(nowMs);
  }

  /** Proposes the collected commands. Must run in a turn. */
  private proposeBatch(nowMs: number): void {
    const { raft, pace, preparation } = this;
    pace.begin(raft.term, raft.log.appliedIndex, this.limits.mustHold());
    if (this.leads) this.limits.room?.begin();
    this.isHeldUp = false;
    const isRefused = (queued: QueuedProposal): boolean => this.refusalOf(queued, nowMs) !== null;
    const mustWait = preparation.mustWait(nowMs);
    const mayTake = (queued: QueuedProposal): boolean =>
      !mustWait &&
      !this.meetsBacklog(queued) &&
      pace.take(this.workIn(queued), queued.command.length) &&
      this.judge(queued, nowMs);
    const taken = lightFirst(this.batcher.take((queued) => isRefused(queued) || mayTake(queued)));
    if (preparation.isNeeded) this.proposePrepared(taken, nowMs);
    else for (const queued of taken) this.proposeNext(queued, [queued.command], nowMs);
  }

  /** Schedules the next batch if commands are waiting. */
  ensureProposed(): void {
    if (!this.preparation.isPostponed) this.batcher.ensureTaken(this.batchUnderWay);
  }

  /** Refuses the collected commands. */
  stop(): void {
    for (const { settle } of this.batcher.take()) settle(notLeader);
  }

  /** What follows a command that can't be proposed has to be prepared again. */
  private proposePrepared(taken: readonly QueuedProposal[], nowMs: number): void {
    const open = taken.filter((queued) => !this.refuse(queued, nowMs));
    const commands = open.map(({ command }) => command);
    const prepared = this.preparation.entriesFor(commands, nowMs);
    const refused = open.findIndex((queued, position) => {
      const entries = prepared[position];
      return entries === undefined || !this.proposeNext(queued, entries, nowMs);
    });
    if (refused >= 0) this.batcher.putBack(open.slice(Math.min(refused + 1, prepared.length)));
    if (open.length > 0 && prepared.length === 0) this.batcher.postponed();
  }

  /** Returns whether the command is in the log. */
  private proposeNext(queued: QueuedProposal, entries: readonly Uint8Array[], nowMs: number): boolean {
    if (this.refuse(queued, nowMs)) return false;
    const { sequence, settle, expiresAtMs, proposedAtMs } = queued;
    const proposal = proposeEntries(entries, (entry) => this.raft.propose(entry, nowMs));
    if (proposal.accepted) {
      const work = this.workIn(queued);
      if (work > 0) this.pace.proposed(proposal.index, work);
      if (typeof queued.room === "number") this.limits.room?.proposed(proposal.index, queued.room);
      this.waiters.addProposal(proposal.index, { term: proposal.term, settle, expiresAtMs, proposedAtMs });
    } else if (proposal.reason === "overloaded") {
      settle(refuseQueued(sequence, overloaded));
    } else {
      sequence.refusal = notLeader;
      settle(notLeader);
    }
    return proposal.accepted;
  }

  /** Refuses a command that must not be proposed any more. */
  private refuse(queued: QueuedProposal, nowMs: number): boolean {
    const { sequence, room, settle } = queued;
    const refusal = this.refusalOf(queued, nowMs);
    sequence.refusal = refusal;
    if (refusal !== null) settle(refusal);
    else if (typeof room === "object") settle(refuseQueued(sequence, room));
    return refusal !== null || typeof room === "object";
  }

  private meetsBacklog({ command }: QueuedProposal): boolean {
    const mustWait = this.limits.mustWait(command);
    this.isHeldUp ||= mustWait;
    return mustWait;
  }

  /** Returns false if it is not known yet whether the command fits. */
  private judge(queued: QueuedProposal, nowMs: number): boolean {
    const { command, proposedAtMs, expiresAtMs } = queued;
    const mayWait = nowMs - proposedAtMs < Math.min(maxRoomWaitMs, (expiresAtMs - proposedAtMs) / 2);
    const verdict = this.limits.room?.judge(command, mayWait) ?? 0;
    if (verdict === "later") this.isHeldUp = true;
    else queued.room = verdict;
    return verdict !== "later";
  }

  /** Why a command that has waited must not be proposed any more. */
  private refusalOf({ sequence, term, expiresAtMs }: QueuedProposal, nowMs: number): Refused | null {
    if (sequence.refusal !== null) return sequence.refusal;
    // After a loss of the majority, or during a transfer, another leader may take it at once.
    if (term !== this.raft.term || this.raft.leadership?.acceptsProposals !== true) return notLeader;
    return expiresAtMs <= nowMs ? notProposed : null;
  }

  /** Looks at each command once. */
  private workIn(proposal: QueuedProposal): number {
    proposal.work ??= this.limits.workOf(proposal.command);
    return proposal.work;
  }

  private enqueue(
    command: Uint8Array,
    sequence: CommandSequence,
    expiresAtMs: number,
    nowMs: number,
  ): Promise<CallOutcome> {
    if (!this.turns.areTaken() || !this.leads) {
      if (this.raft.quiescent) this.turns.wakeGroup(nowMs);
      return Promise.resolve(notLeader);
    }
    const { maxUncommittedBytes } = this.raft.options;
    if (sequence.stoppedBy !== undefined) return Promise.resolve(sequence.stoppedBy);
    if (this.batcher.isFull(command.length, maxUncommittedBytes)) {
      return Promise.resolve(refuseRest(sequence, overloaded));
    }
    return new Promise((settle) => {
      this.batcher.add({ command, sequence, term: this.raft.term, proposedAtMs: nowMs, expiresAtMs, settle });
    });
  }

  private proposeSoon(nowMs: number): void {
    this.batcher.called();
    if (this.batcher.isDue(this.batchUnderWay)) this.turns.take(nowMs, () => {});
    else this.ensureProposed();
  }

  private get leads(): boolean {
    return this.raft.role === "leader";
  }

  /** After commands with much work, others get a few milliseconds before the next ones. */
  private get batchUnderWay(): boolean {
    return this.leads && (this.pace.isBusy || this.isHeldUp || this.raft.log.commitIndex < this.raft.log.lastIndex);
  }
}

/** Records the refusal of a command behind which later ones of its sequence may be waiting, and returns it. */
function refuseQueued(sequence: CommandSequence, refusal: Refused): Refused {
  refuseRest(sequence, refusal);
  sequence.refusal ??= sequence.stoppedBy ?? null;
  return refusal;
}

/** Puts commands without much work before the others, but none before an earlier command of its sequence. */
function lightFirst(taken: readonly QueuedProposal[]): readonly QueuedProposal[] {
  const heavy: QueuedProposal[] = [];
  const held = new Set<CommandSequence>();
  const light = taken.filter((queued) => {
    const { work = 0, sequence } = queued;
    if (work === 0 && !held.has(sequence)) return true;
    held.add(sequence);
    heavy.push(queued);
    return false;
  });
  return [...light, ...heavy];
}
