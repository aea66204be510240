/** The storage that the driver needs. */

import type { KnownTime, QuiescentState } from "../../raft/cluster-time.ts";
import type { Configuration } from "../../raft/configuration.ts";
import type { Entry, HardState } from "../../raft/entry.ts";
import type { LogReader, SnapshotPoint, StoredLog } from "../../raft/log.ts";
import type { Snapshot } from "../../raft/message.ts";

/** The identity of a node, written once when its storage is created. */
export interface Identity {
  readonly group: string;
  readonly node: string;
  /** A hash of the group's name and first configuration, which distinguishes groups of the same name. */
  readonly groupId: string;
  /** Drawn at random when the storage was created. */
  readonly storageId: string;
}

export type NodeName = Pick<Identity, "group" | "node">;

export interface StoredNode {
  readonly identity: Identity;
  /** How often the node has started, including this time. */
  readonly incarnation: number;
  readonly configuration: Configuration;
  readonly hardState: HardState;
  /** The quiescent state, in the time of the system's clock; false if the node was active. */
  readonly quiescent: QuiescentState | false;
  readonly time?: KnownTime;
  readonly log: StoredLog;
}

/** Entries that were stored together. The log is deleted in whole batches. */
export interface Batch {
  readonly lastIndex: number;
  /** The total size of all batches up to this one, counted from a fixed beginning. */
  readonly endBytes: number;
  readonly bytes: number;
}

/**
 * The writes of a turn. They run inside `transaction`: all of them take effect, or none if the work throws. The state
 * machine's writes belong to the same transaction.
 */
export interface NodeStorage extends LogReader {
  transaction<T>(work: () => T): T;
  saveHardState(hardState: HardState): void;
  /**
   * Stores consecutive entries. They replace all stored entries from the first one's index on.
   *
   * @param sharedEntries the entries may be appended to the last batch, if that batch then has at most this many
   * entries
   */
  saveEntries(entries: readonly Entry[], sharedEntries?: number): void;
  saveAppliedIndex(index: number): void;
  saveConfiguration(configuration: Configuration): void;
  /** @param appliedIndex is saved in the same row, because each row is billed */
  saveQuiescent(quiescent: QuiescentState | false, appliedIndex?: number, time?: KnownTime): void;
  /** Deletes the log up to `point`, which must be the end of a batch. */
  compactTo(point: SnapshotPoint): void;
  /** Empties the log, which now begins after the snapshot. Its index is applied, and its configuration is in force. */
  restore(snapshot: Snapshot): void;
  /** Returns the oldest batches in order, at most `count`. */
  oldestBatches(count: number): readonly Batch[];
  /** Returns the `endBytes` of the batch that contains an entry, or 0 if there is none. */
  bytesUpTo(index: number): number;
}
