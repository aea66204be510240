/** The hooks by which an application makes an exception of its state machine the result of the command. */

import type { Entry } from "../../raft/entry.ts";
import type { HostedMachine } from "../contract/internal.ts";

export interface ApplySteps<Returned> {
  apply(entries: readonly Entry[]): Returned;
  /** Takes the results of commands that stay applied. */
  keep(entries: readonly Entry[], returned: Returned): void;
  /** Replaces the state machine, after commands were undone. */
  renewed(machine: HostedMachine): void;
  /** Names the entry at which an exception ends the instance, or null. */
  blame(entry: Entry | null): void;
  /** Called for a command that has thrown, when the state is that before it. It may throw, which ends the instance. */
  failed(entry: Entry, error: unknown): void;
}

export interface Failures {
  /** Applies commands in order, and undoes each one that throws. Throws an error that other nodes may not get. */
  attempt<Returned>(entries: readonly Entry[], steps: ApplySteps<Returned>): void;
}
