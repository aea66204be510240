/** Collects commands into batches, and decides when a batch is proposed. */

import type { Refused } from "../refusals.ts";
import type { Settle } from "./waiters.ts";

/** Commands that are proposed in their order: those of one call, or of all calls of a stream. */
export interface CommandSequence {
  /** Why one of them was not proposed. No later one is proposed then, so a client can repeat them in their order. */
  refusal: Refused | null;
  /**
   * Whether that includes a refusal for lack of room or for load. The log has not decided such a command, so in a
   * repetition of the sequence it would take effect after the later ones.
   */
  readonly stopsAtRefusal?: boolean;
  /** Refuses the commands that are offered from now on. Those that already wait come before the refused one, and go on. */
  stoppedBy?: Refused;
}

/** Records the refusal of a command that has just been offered, and returns it. */
export function refuseRest(sequence: CommandSequence, refusal: Refused): Refused {
  if (sequence.stopsAtRefusal !== true) return refusal;
  sequence.stoppedBy ??= { ...refusal, message: `An earlier command of the sequence was refused: ${refusal.message}` };
  return refusal;
}

/** A command and its waiting caller. */
export interface QueuedProposal {
  readonly command: Uint8Array;
  readonly sequence: CommandSequence;
  /** Its work (`StateMachine.workOf`). Missing until it is needed. */
  work?: number;
  /** What it may add to the storage, or why it does not fit. Missing until it is taken. */
  room?: number | Refused;
  /** The term in which the leader accepted the command. It is not proposed in any other term. */
  readonly term: number;
  readonly proposedAtMs: number;
  readonly expiresAtMs: number;
  readonly settle: Settle;
}

/**
 * How long the next batch waits at most while the previous one is on its way to a majority. Without this limit a slow
 * network would delay it.
 */
const mostWaitMs = 5;

/**
 * Group commit. The command of a single client is proposed at once. With several clients, the batch first lets all
 * queued events run, so it includes the next commands of clients that were just answered, and no client overtakes
 * another. The previous batch shows how many clients there are.
 */
export class ProposalBatcher {
  private readonly schedule: (afterMs: number) => void;
  private waiting: QueuedProposal[] = [];
  private bytes = 0;
  private callers = 0;
  private lastCallers = 0;
  /** The shortest scheduled wait that is not over. */
  private scheduledMs = Number.POSITIVE_INFINITY;
  /** How many scheduled waits are not over. */
  private scheduled = 0;

  /** @param schedule schedules a call of `waited` after this many milliseconds; with 0 it runs after all queued events */
  constructor(schedule: (afterMs: number) => void) {
    this.schedule = schedule;
  }

  add(gathered: QueuedProposal): void {
    this.waiting.push(gathered);
    this.bytes += gathered.command.length;
  }

  /** Takes back commands that `take` has returned, and that were not proposed. They come first the next time. */
  putBack(taken: readonly QueuedProposal[]): void {
    this.waiting = [...taken, ...this.waiting];
    this.countBytes();
  }

  /** Called when the whole batch was put back, so that its callers count for the next one. */
  postponed(): void {
    this.callers += this.lastCallers;
  }

  /** Called when all commands of one caller were added. */
  called(): void {
    if (this.waiting.length > 0) this.callers += 1;
  }

  /** Whether a command of this size must be refused. An empty batch takes a command of any size. */
  isFull(commandBytes: number, maxBytes: number): boolean {
    return this.waiting.length > 0 && this.bytes + commandBytes > maxBytes;
  }

  /** Whether the waiting commands are to be proposed at once. */
  isDue(batchUnderWay: boolean): boolean {
    return this.waiting.length > 0 && this.callers <= 1 && this.lastCallers <= 1 && !batchUnderWay;
  }

  /** Schedules the next batch unless it is scheduled early enough. */
  ensureTaken(batchUnderWay: boolean): void {
    const waitMs = batchUnderWay ? mostWaitMs : 0;
    if (this.waiting.length === 0 || this.scheduledMs <= waitMs) return;
    this.scheduledMs = waitMs;
    this.scheduled += 1;
    this.schedule(waitMs);
  }

  /** Called when a scheduled wait is over. Each must end before another one like it begins, or there would be ever more. */
  waited(): void {
    this.scheduled = Math.max(0, this.scheduled - 1);
    this.scheduledMs = this.scheduled === 0 ? Number.POSITIVE_INFINITY : mostWaitMs;
  }

  /**
   * Returns the commands to propose, in their order.
   *
   * @param mayTake returns whether a command can be proposed now. The later ones of its sequence wait with it.
   */
  take(mayTake: (proposal: QueuedProposal) => boolean = () => true): readonly QueuedProposal[] {
    if (this.waiting.length === 0) return [];
    const taken: QueuedProposal[] = [];
    const held = new Set<CommandSequence>();
    this.waiting = this.waiting.filter((proposal) => {
      if (held.has(proposal.sequence) || !mayTake(proposal)) held.add(proposal.sequence);
      else taken.push(proposal);
      return held.has(proposal.sequence);
    });
    this.countBytes();
    if (taken.length === 0) return taken;
    this.lastCallers = this.callers;
    this.callers = 0;
    return taken;
  }

  private countBytes(): void {
    this.bytes = this.waiting.reduce((sum, { command }) => sum + command.length, 0);
  }
}
