/** The interface between the core and its host: what is stored, and what a turn has to do. */

import type { KnownTime, QuiescentState } from "./cluster-time.ts";
import type { Configuration } from "./configuration.ts";
import type { Entry, HardState } from "./entry.ts";
import type { StoredLog } from "./log.ts";
import type { Message, Snapshot } from "./message.ts";

/** The durable state from which a node starts. */
export interface StoredState {
  /** The stored quiescent state, with `sinceMs` on this run's clock. Missing or false if the node was active. */
  readonly quiescent?: QuiescentState | false;
  /** The last `Ready.time`. */
  readonly time?: KnownTime;
  readonly hardState: HardState;
  readonly configuration: Configuration;
  readonly log: StoredLog;
}

/** A read that the host may answer from the state machine once this `Ready` is applied. */
export interface ConfirmedRead {
  /** The context given to `readIndex`. */
  readonly context: number;
  /** The commit index that the read must see. */
  readonly index: number;
}

/**
 * The work of one turn, in this order:
 *
 * 1. Send `early`.
 * 2. In one transaction, save `hardState`, `snapshot` and `entries`, apply `committed`, then save `configuration` and
 *    `quiescent`.
 * 3. Once the transaction is durable, send `messages` and answer `reads`.
 *
 * The core counts all of it as done when it returns it.
 */
export interface Ready {
  /**
   * A leader's appends and heartbeats. They promise nothing about its own disk, so they may leave before the write and
   * run in parallel to it (thesis, section 10.2.1).
   */
  readonly early: readonly Message[];
  /** The hard state to save; null when unchanged. */
  readonly hardState: HardState | null;
  /** Replaces the whole log and state before `entries` are saved; null when there is none. */
  readonly snapshot: Snapshot | null;
  /** Present if the snapshot replaces only the state, because the log has its last entry (`Raft.suspend`). */
  readonly keepsLog?: true;
  /** The entries to save. They replace all stored entries from the first one's index on. */
  readonly entries: readonly Entry[];
  /** The committed entries to apply, in order. */
  readonly committed: readonly Entry[];
  /** The configuration after `committed`, to save with it; null when unchanged. */
  readonly configuration: Configuration | null;
  /** The quiescent state to save, or false when the node is active again; null when unchanged. */
  readonly quiescent: QuiescentState | false | null;
  /** The cluster time to save. It comes with a `quiescent` of false. */
  readonly time?: KnownTime;
  readonly messages: readonly Message[];
  readonly reads: readonly ConfirmedRead[];
}
