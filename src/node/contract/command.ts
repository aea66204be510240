/** What a state machine receives from the log. */

/** A committed command, in log order. */
export interface CommittedCommand {
  /**
   * Its index in the log. Indexes rise strictly, with gaps, also through a recovery, a restore and a deletion of the group.
   * So an index is a fencing token. It can need 53 bits.
   */
  readonly index: number;
  readonly term: number;
  /**
   * The cluster time in milliseconds at which the leader accepted the command: the time of the previous entry plus what
   * leaders have measured since. It never decreases, and stands still while there is no leader. It begins at the wall clock's time,
   * and `Date.now()` shows it in `apply`.
   */
  readonly timeMs: number;
  /** The bytes given to `propose`. They are a copy, which you may keep or change. */
  readonly command: Uint8Array;
  /** The version of the rules by which every node applies this command (`StateMachine.rules`). Missing: the newest. */
  readonly rules?: number;
}
