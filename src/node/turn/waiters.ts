/** Holds the callers that wait for a proposal, a read or a condition of the node, until their deadline. */

import type { CallOutcome } from "../../protocol/calls.ts";
import type { LateSteps } from "../../state-machine.ts";
import { behindTimeout, commandTimeout, futureIndex, notLeader, readTimeout, superseded } from "../refusals.ts";

export type Settle = (outcome: CallOutcome) => void;

interface Proposed {
  readonly term: number;
  readonly proposedAtMs: number;
  readonly expiresAtMs: number;
  readonly settle: Settle;
}

/** A read whose state is recent enough. */
export interface Read {
  /** Null if the caller only waits for the state. */
  readonly query: Uint8Array | null;
  readonly expiresAtMs: number;
  readonly settle: Settle;
}

/** The result of an applied command, which is read in steps. */
export interface LateResult {
  readonly steps: LateSteps;
  readonly index: number;
  readonly settle: Settle;
}

interface Reading extends Read {
  readonly minIndex: number;
  readonly askedAtMs: number;
}

interface Condition {
  readonly expiresAtMs: number;
  /** Returns whether the wait has ended. */
  check(isExpired: boolean): boolean;
}

export class Waiters {
  /** By index. Several proposals wait at one index if this node has led in more than one term. */
  private readonly proposals = new Map<number, readonly Proposed[]>();
  /** Reads that wait for the proof that their leader still led. */
  private readonly reads = new Map<number, Reading>();
  /** Reads that wait until this node has applied their `minIndex`. */
  private readonly behind = new Map<number, Reading>();
  private conditions: readonly Condition[] = [];
  private nextRead: number;
  private earliestMs = Number.POSITIVE_INFINITY;

  /** @param incarnation how often this node has started; it makes the numbers of reads unique across restarts */
  constructor(incarnation: number) {
    this.nextRead = incarnation * readsPerIncarnation;
  }

  /** The earliest deadline of a waiting caller; infinite without callers. */
  get deadlineMs(): number {
    // Ignore the deadlines of answered requests: they would wake the node for nothing.
    const requestsMs = this.areAny ? this.earliestMs : Number.POSITIVE_INFINITY;
    return this.conditions.reduce((earliestMs, { expiresAtMs }) => Math.min(earliestMs, expiresAtMs), requestsMs);
  }

  addProposal(index: number, proposal: Proposed): void {
    // An earlier proposal of this node at this index is no longer in this log. Another node may still have it, and may
    // commit it as leader. Its outcome is known when the index is applied.
    this.proposals.set(index, [...(this.proposals.get(index) ?? []), proposal]);
    this.earliestMs = Math.min(this.earliestMs, proposal.expiresAtMs);
  }

  /** Whether any caller waits for a command or a read. */
  get areAny(): boolean {
    return this.proposals.size + this.reads.size + this.behind.size > 0;
  }

  /** Whether a caller waits for the entry with this index and term. */
  awaits(index: number, term: number): boolean {
    return this.proposals.get(index)?.some((proposal) => proposal.term === term) ?? false;
  }

  /** Adds a read that waits for its confirmation. Returns its number. */
  addRead(read: Reading): number {
    return this.add(this.reads, read);
  }

  /** Adds a read that only waits for an index. Returns its number, which is unique among all reads. */
  addBehind(read: Reading): number {
    return this.add(this.behind, read);
  }

  /**
   * Called when the entry at `index` is applied. All other proposals of this node for the same index can never be
   * committed. Returns when the applied entry was proposed, or null if it was not proposed here.
   *
   * @param answer returns the result to the caller, now or later
   */
  applied(index: number, term: number, answer: (settle: Settle) => void): number | null {
    const waiting = this.proposals.get(index);
    if (waiting === undefined) return null;
    this.proposals.delete(index);
    const applied = waiting.find((proposal) => proposal.term === term);
    for (const { settle } of waiting.filter((proposal) => proposal !== applied)) settle(superseded);
    if (applied === undefined) return null;
    answer(applied.settle);
    return applied.proposedAtMs;
  }

  /**
   * Serves a confirmed read: this node has applied all that was committed anywhere when the read arrived. No caller
   * can have seen a higher index, so a higher `minIndex` is refused. Returns when the read arrived, or null if it no
   * longer waits.
   */
  confirmed(context: number, appliedIndex: number, serve: (read: Read) => void): number | null {
    const read = this.reads.get(context);
    if (read === undefined) return null;
    this.reads.delete(context);
    if (read.minIndex > appliedIndex) read.settle(futureIndex);
    else serve(read);
    return read.askedAtMs;
  }

  /** Serves the reads that only waited for an index up to this one. */
  reached(appliedIndex: number, serve: (read: Read) => void): void {
    for (const [context, read] of this.behind) {
      if (read.minIndex > appliedIndex) continue;
      this.behind.delete(context);
      serve(read);
    }
  }

  /** Refuses the reads that wait for a proof of leadership, after a change of role, term or leader. */
  refuseReads(): void {
    for (const read of this.reads.values()) read.settle(notLeader);
    this.reads.clear();
  }

  /**
   * Ends the calls whose deadline is over, and returns the numbers of their reads. Their proposals stay in the log, so
   * the outcome of these is unknown.
   */
  expire(nowMs: number): readonly number[] {
    if (nowMs < this.earliestMs) return [];
    const over: number[] = [];
    this.earliestMs = Number.POSITIVE_INFINITY;
    for (const [index, waiting] of this.proposals) {
      const left = waiting.filter((proposal) => !this.isOver(proposal, commandTimeout, nowMs));
      if (left.length === 0) this.proposals.delete(index);
      else if (left.length < waiting.length) this.proposals.set(index, left);
    }
    for (const [context, read] of this.reads) {
      if (this.isOver(read, readTimeout, nowMs) && this.reads.delete(context)) over.push(context);
    }
    for (const [context, read] of this.behind) {
      if (this.isOver(read, behindTimeout, nowMs) && this.behind.delete(context)) over.push(context);
    }
    return over;
  }

  /** Resolves to the first value that `find` returns, or to undefined at the deadline. */
  waitUntil<Found>(find: () => Found | undefined, expiresAtMs: number): Promise<Found | undefined> {
    return new Promise((resolve) => {
      const check = (isExpired: boolean): boolean => {
        const found = find();
        if (found !== undefined || isExpired) resolve(found);
        return found !== undefined || isExpired;
      };
      if (!check(false)) this.conditions = [...this.conditions, { expiresAtMs, check }];
    });
  }

  /** Called after each turn. */
  checkConditions(nowMs: number): void {
    if (this.conditions.length === 0) return;
    this.conditions = this.conditions.filter((condition) => !condition.check(condition.expiresAtMs <= nowMs));
  }

  private add(waiting: Map<number, Reading>, read: Reading): number {
    const context = this.nextRead;
    this.nextRead += 1;
    waiting.set(context, read);
    this.earliestMs = Math.min(this.earliestMs, read.expiresAtMs);
    return context;
  }

  /** Ends a call if its deadline is over. Otherwise its deadline counts towards the earliest one. */
  private isOver({ expiresAtMs, settle }: Proposed | Reading, outcome: CallOutcome, nowMs: number): boolean {
    const over = expiresAtMs <= nowMs;
    if (over) settle(outcome);
    else this.earliestMs = Math.min(this.earliestMs, expiresAtMs);
    return over;
  }
}

/** The numbers of 2^21 incarnations stay below 2^53. */
const readsPerIncarnation = 2 ** 32;
