/** How a state machine stays within its storage. */

/** What the leader knows beside the state when it chooses or checks a command. */
export interface LeaderView {
  /** The present cluster time. */
  readonly timeMs: number;
  /** The rules by which the next command is applied (`StateMachine.rules`). */
  readonly rules: number;
  /** For `grows` and `spaceCommand`: whether a member's reserve is at stake, which is for commands that leave nothing behind. */
  readonly isInReserve?: boolean;
}
