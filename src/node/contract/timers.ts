/** The time of a state machine. */

import type { LeaderView } from "./capacity.ts";

/** For a state that changes when a time has come, or that shows dates. */
export interface TimerHooks {
  /** The cluster time of the next timer, such as the end of a lease. Null when there is none. */
  nextTimerMs?(): number | null;

  /**
   * The command that the leader proposes when that time has come. The leader proposes it once, until it is applied.
   * If the timer is still due then, the next one follows at once. But if the command has written no row, the pauses grow to a
   * minute. After 1,000 commands for one due time, they last a second. The node logs both as `timer_stuck`, and its status has `stuckTimer`.
   *
   * @param whenFull only given while a storage is full. If the command would enlarge the state, return one that frees space
   * @param rules by which the command will be applied (`StateMachine.rules`)
   */
  timerCommand?(whenFull?: LeaderView, rules?: number): Uint8Array;

  /**
   * For a state machine whose queries show dates. Called before a query, with a function that converts the cluster time of a
   * client's command to the wall clock's time. Commands must not depend on it.
   */
  useWallTime?(toWallMs: (timeMs: number) => number): void;
}
