/**
 * Tracks the hard state: the term, the vote, and the promise not to vote.
 *
 * The promise serves lease reads: a follower does not vote for some time after each heartbeat, and must keep to that
 * after a restart.
 */

import { assert } from "./assert.ts";
import type { HardState, NodeId } from "./entry.ts";

export class HardStateTracker {
  private current: HardState;
  private saved: HardState;

  constructor(stored: HardState) {
    this.current = stored;
    this.saved = stored;
  }

  get term(): number {
    return this.current.term;
  }

  get vote(): NodeId | null {
    return this.current.vote;
  }

  /** Enters a term. A new term starts without a vote. */
  enterTerm(term: number): void {
    assert(term >= this.term, "the term must not decrease");
    if (term > this.term) this.current = { ...this.current, term, vote: null };
  }

  /** Votes for a candidate. The vote of a term never changes. */
  voteFor(candidate: NodeId): void {
    assert(this.vote === null || this.vote === candidate, `the vote of term ${this.term} was already given`);
    this.current = { ...this.current, vote: candidate };
  }

  get promiseMs(): number {
    return this.current.promiseMs ?? 0;
  }

  /** Promises not to vote for this long after each contact with the leader; 0 ends the promise. */
  promise(promiseMs: number): void {
    const { term, vote } = this.current;
    this.current = { term, vote, ...(promiseMs > 0 ? { promiseMs } : {}) };
  }

  /** Returns the hard state to save, or null if it is unchanged. From then on it counts as saved. */
  takeUnsaved(): HardState | null {
    const { current, saved } = this;
    const { term, vote, promiseMs } = current;
    if (term === saved.term && vote === saved.vote && promiseMs === saved.promiseMs) return null;
    this.saved = current;
    return current;
  }
}
