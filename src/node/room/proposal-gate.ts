/** The contract between a leader's proposals and the part that decides whether they fit. */

import type { LeaderView } from "../../state-machine.ts";
import type { Refused } from "../refusals.ts";

/** The bytes that a command may add, if it is to be proposed now. */
export type Verdict = number | "later" | Refused;

export interface ProposalGate {
  /** Called before a batch of commands is judged. */
  begin(): void;
  /** @param mayWait whether its caller has the time to wait until the state machine has made room */
  judge(command: Uint8Array, mayWait: boolean): Verdict;
  /** Called when a judged command is in the log. */
  proposed(index: number, bytes: number): void;
  /** The argument of `StateMachine.timerCommand`. */
  whenFull(): LeaderView | undefined;
}
