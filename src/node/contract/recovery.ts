/** The numbers of a state machine whose log has lost commands. */

/** For a counter of its own, such as a revision, that must never repeat a number. */
export interface RecoveryHooks {
  /**
   * Called when the group is recovered by force, or restored from an export. Commands are gone then, but clients may hold
   * numbers from them. So a state machine with a counter of its own continues above `number`, which exceeds all numbers
   * that the group has handed out, if those were at most 1,000 a millisecond. A command's `index` needs no hook.
   * It runs on one node alone, after all commands of its log. All other nodes receive the state as a snapshot.
   */
  recovered?(number: number): void;

  /**
   * Called in a forced recovery before the commands that are not known to be committed. They are applied as usual, because
   * they may have been answered. If they were not, lost commands may have had the same numbers, so `recovered` can give
   * them new ones.
   */
  recovering?(): void;

  /**
   * Called on the empty state of a group that takes the name of a deleted one. Clients may hold numbers of that group, all of
   * them below `number`. So continue above it. Each of the first members runs this for itself: the result must depend on the
   * argument alone.
   */
  recreated?(number: number): void;
}
