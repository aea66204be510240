/**
 * The contract between the checker and a model of a sequential store.
 *
 * The checker searches for an order of concurrent operations in which each response is the one that a store without
 * concurrency would give. A model describes that store, chiefly by `step`. Its optional members rule out orders that
 * the search would otherwise have to try. One of them is the "place" of an operation: a number, such as the revision in
 * its response, that shows its position in the order.
 */

import type { Completion, Operation } from "./history.ts";

export interface Model<State, Call, Answer> {
  readonly initial: State;

  /** The first state, if it depends on which responses the history contains. */
  begin?(answers: readonly Answer[]): State;

  /** The keys that a call may read or write. Operations without common keys are independent. */
  keysOf(call: Call): readonly string[];

  /**
   * Returns the states after the call took effect in `state` with this response; none if that is impossible. The
   * response is null if no client received it. An unchanged state is returned itself, not as a copy.
   */
  step(state: State, call: Call, answer: Answer | null): readonly State[];

  /** Returns whether a call with this response changes nothing in any state. */
  observes(call: Call, answer: Answer): boolean;

  /** Equal for states that no call can distinguish, and only for them. */
  fingerprint(state: State): string;

  /**
   * Returns the certain outcomes of unanswered operations, with their latest times. Only valid for linearizable
   * histories, so a counterexample must not depend on them.
   */
  infer?(operations: readonly Operation<Call, Answer>[]): ReadonlyMap<Operation<Call, Answer>, Completion<Answer>>;

  /** Returns whether an operation with this place can still follow in a state. */
  mayFollow?(state: State, place: number): boolean;

  /**
   * Orders states that have the same fingerprint: the state with the lower burden allows every operation that the other
   * one allows.
   */
  burden?(state: State): number;

  /**
   * Returns the place of an operation, or null if its response does not show one. Operations take effect in the order
   * of their places, and those with equal places in any order.
   */
  place?(call: Call, answer: Answer): number | null;

  /** The search tries operations with lower ranks first. */
  rank(call: Call, answer: Answer): number;

  describe(call: Call, answer: Answer | null): string;

  describeState(state: State): string;
}
