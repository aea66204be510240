/** The storage of a state machine. */

/** For a state that can fill its storage. */
export interface CapacityHooks {
  /**
   * Returns whether a command may enlarge the state. The leader asks while a node's storage is nearly full, and refuses
   * such commands. It may look at the state, which can be a few commands behind. Missing: every command may.
   * It is asked from 90% of the storage on. `isNearlyFull` begins at 95%, and `view.isInReserve` at 97%.
   *
   * @param isNearlyFull whether even a little more is too much now, as long as `spaceCommand` can free space
   * @param openBytes the size of accepted commands that the state does not show yet. They may need the same space
   * @returns in place of true also a text that tells the caller what to do
   */
  grows?(command: Uint8Array, isNearlyFull?: boolean, openBytes?: number, view?: LeaderView): boolean | string;

  /**
   * Returns the most bytes that `apply` adds to the storage for a command. The leader proposes it only if they fit. Missing:
   * the length of the command.
   * This and the next three methods may estimate, but `apply` must never refuse a command by an estimate.
   *
   * @param isNext whether the command meets the present state. Otherwise any commands may come before it. The leader waits
   *   for them, and asks again, if that number of bytes does not fit.
   */
  addedBytes?(command: Uint8Array, isNext: boolean, view: LeaderView): number;

  /** Returns how many bytes applied commands are still going to add, such as rows that are only in memory. Missing: none. */
  deferredBytes?(): number;

  /**
   * Returns the most bytes that copies of the rows take which a command changes or deletes. A node keeps such copies while it
   * sends a snapshot, and ends the transfer if they do not fit. Missing: as many as the command adds.
   */
  changedBytes?(command: Uint8Array, view: LeaderView): number;

  /**
   * Returns whether the leader has to hold a command back, because it would add to a backlog that timer commands are working
   * off, or because it is too early for it. Other commands pass it. Missing: never.
   *
   * @param timeMs the present cluster time
   */
  mustWait?(command: Uint8Array, timeMs: number): boolean;

  /**
   * Returns a command that deletes the least needed data, or null if there is none. The leader proposes it, again and
   * again, while a node's storage is at least 80% full.
   *
   * @param isFull whether the leader refuses commands that enlarge the state, so that there is more reason to delete
   */
  spaceCommand?(isFull?: boolean, view?: LeaderView): Uint8Array | null;
}

/** What the leader knows beside the state when it chooses or checks a command. */
export interface LeaderView {
  /** The present cluster time. */
  readonly timeMs: number;
  /** The rules by which the next command is applied (`StateMachine.rules`). */
  readonly rules: number;
  /** For `grows` and `spaceCommand`: whether a member's reserve is at stake, which is for commands that leave nothing behind. */
  readonly isInReserve?: boolean;
}
