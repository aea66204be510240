/** Results that are known before `apply`. */

import type { CommittedCommand } from "./command.ts";

/** For responding to a command without waiting for the leader's disk. */
export interface PredictionHooks {
  /**
   * Returns the result that `apply` would return if this command came next and alone, without writing anything. Returns
   * null if that takes more than a look at the state. The leader then answers as soon as a majority has stored the
   * command, and applies it within `maxHoldMs` or before the next read. So the caller does not wait for the
   * leader's disk. A different result in `apply` restarts the node, so share the code between both.
   */
  predictResult?(command: CommittedCommand): Uint8Array | null;

  /**
   * The same for a command that follows others, whose results were predicted and that are not applied yet. The leader then
   * applies several commands together, in one transaction. Return null if the result may depend on them. Missing: it always
   * does.
   */
  predictAfter?(earlier: readonly CommittedCommand[], command: CommittedCommand): Uint8Array | null;

  /**
   * How long a busy node may wait before it applies committed commands, so that it can apply more of them together. A timer
   * that a predicted command sets can be late by this time. Missing: 50.
   */
  readonly maxHoldMs?: number;

  /**
   * Called when a command is committed and answered with its predicted result, before it is applied. A message that is sent here does
   * not wait for the leader's disk either. It must not write.
   */
  answered?(command: CommittedCommand): void;
}
