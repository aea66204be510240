/** The contract between a replicated log and the state machine that it drives. */

import type { CommittedCommand } from "./contract/command.ts";
import type { StateMachineHooks } from "./contract/hooks.ts";

/**
 * A deterministic state machine over SQL (Raft paper, section 2). Every node applies the same commands in the same
 * order and must reach the same state. So in `apply` the clocks show the command's `timeMs`, and random values are the same on
 * every node. What can't be the same fails the command: the network, the values of `ctx.storage`, and SQL that varies,
 * such as `random()`. The library can't see your variables, so let no result depend on one.
 *
 * All of its tables are its state. Snapshots and exports carry them with their definitions, indexes, views and triggers,
 * also those that commands create. Values and rowids arrive exactly. A node that receives a snapshot replaces its tables in
 * one transaction, and then creates a new state machine over them. `TableHooks` lists the limits.
 */
export interface StateMachine extends StateMachineHooks {
  /**
   * Applies committed commands in order, and returns the result of each as bytes. It runs in the transaction that
   * stores the applied index, so each command takes effect exactly once.
   *
   * If it throws, the command is undone, and its caller gets `command_failed`. The node then creates a new state
   * machine, and gives it the other commands of the batch again, one at a time. A batch is also repeated in that way if it reads
   * the time or chance, or if its results share bytes. It must throw alike on every node. A command whose result was predicted
   * is never undone: the nodes stop there. A full or failing disk restarts the node even if this method catches the error.
   *
   * @param finishLater takes long results. For such a command, `apply` may return any bytes as a placeholder.
   * Without `finishLater`, return all results.
   */
  apply(commands: readonly CommittedCommand[], finishLater?: FinishLater): Uint8Array[];

  /**
   * Returns the result of a read of the present state. A write in it is refused. An exception is reported to the caller of this
   * read alone. `timeMs` is the cluster time as far as this node knows it. It may be ahead of the newest command, or
   * behind the leader.
   */
  query(query: Uint8Array, timeMs: number): Uint8Array;
}

export type { CommittedCommand };

/**
 * Lets `apply` deliver a result later, because reading it takes long. If a caller of this node waits for the command at
 * this index, `begin` is called at once, and returns the steps that read the result. The node runs all of them, and the
 * last one returns the result. Further commands may be applied between the steps, and must not delete what the steps
 * still have to read.
 */
export type FinishLater = (index: number, begin: () => LateSteps) => void;

/** The steps that read a long result. The last one returns it. */
export interface LateSteps extends Iterator<unknown, Uint8Array, void> {
  /**
   * About how many bytes of memory they hold until the last step. While they hold much, the leader proposes no further
   * commands with much work. Missing: few.
   */
  readonly heldBytes?: number;
}
