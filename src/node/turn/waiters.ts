/**
 * Keeps the callers that wait for a proposal, a read or a condition of the node, until their deadline.
 *
 * The driver handles each event without an `await`, so a request is usually answered in a later turn than the one that
 * accepted it. A proposal waits here under its log index, and is settled when that index is applied. A read waits under
 * a number that the core returns when it has confirmed the read. The driver sets its alarm for the earliest deadline.
 */

import type { CallOutcome } from "../protocol/calls.ts";
import type { LateSteps } from "../state-machine.ts";
import { commandTimeout, type Refused, superseded } from "../base/refusals.ts";

export type Settle = (outcome: CallOutcome) => void;

export interface Waiting {
  readonly expiresAtMs: number;
  readonly settle: Settle;
}

interface Proposed extends Waiting {
  readonly term: number;
  readonly proposedAtMs: number;
}

/** The result of an applied command, which is read in steps. */
export interface LateResult {
  readonly steps: LateSteps;
  readonly index: number;
  readonly settle: Settle;
}

interface Condition {
  readonly expiresAtMs: number;
  /** Returns whether the wait has ended. */
  check(isExpired: boolean): boolean;
}

export class Waiters {
  /** By index. Several proposals wait at one index if this node has led in more than one term. */
  private readonly proposals = new Map<number, readonly Proposed[]>();
  private readonly readLists: { readonly reads: Map<number, Waiting>; readonly timeout: Refused }[] = [];
  private conditions: readonly Condition[] = [];
  private nextRead: number;
  private earliestMs = Number.POSITIVE_INFINITY;

  /** @param incarnation how often this node has started; it makes the numbers of reads unique across restarts */
  constructor(incarnation: number) {
    this.nextRead = (incarnation % incarnations) * readsPerIncarnation;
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
    return this.proposals.size > 0 || this.readLists.some(({ reads }) => reads.size > 0);
  }

  /** Whether a caller waits for the entry with this index and term. */
  awaits(index: number, term: number): boolean {
    return this.proposals.get(index)?.some((proposal) => proposal.term === term) ?? false;
  }

  /** Returns a list of reads by their numbers. A read that is still in it at its deadline ends with `timeout`. */
  readList<Read extends Waiting>(timeout: Refused): Map<number, Read> {
    const reads = new Map<number, Read>();
    this.readLists.push({ reads, timeout });
    return reads;
  }

  /** Adds a read to a `readList`. Returns its number, which is unique among all reads. */
  addRead<Read extends Waiting>(list: Map<number, Read>, read: Read): number {
    const context = this.nextRead;
    this.nextRead += 1;
    list.set(context, read);
    this.earliestMs = Math.min(this.earliestMs, read.expiresAtMs);
    return context;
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
   * Ends the calls whose deadline has passed, and returns the numbers of the expired reads. An expired proposal stays
   * in the log, so its outcome is unknown.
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
    for (const { reads, timeout } of this.readLists) {
      for (const [context, read] of reads) {
        if (this.isOver(read, timeout, nowMs) && reads.delete(context)) over.push(context);
      }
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

  /** Ends a call if its deadline is over. Otherwise its deadline counts towards the earliest one. */
  private isOver({ expiresAtMs, settle }: Waiting, outcome: CallOutcome, nowMs: number): boolean {
    const over = expiresAtMs <= nowMs;
    if (over) settle(outcome);
    else this.earliestMs = Math.min(this.earliestMs, expiresAtMs);
    return over;
  }
}

/**
 * The numbers of reads repeat after this many starts of the node. A node of an idle group starts for each request, so
 * they would otherwise exceed 2^53. No reply is late by a million starts.
 */
const incarnations = 2 ** 20;
const readsPerIncarnation = 2 ** 32;
