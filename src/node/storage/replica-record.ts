/**
 * The stored record of the comparisons of a node's state with those of its peers.
 *
 * Nodes detect a wrong state by comparing digests, one part of the state in each check (`Replica`). A part is named by
 * the text at which it begins, and the first one by the empty text. This record lets a pass over all parts continue
 * after a restart, and keeps a node with a wrong state out of service.
 */

import type { TallyRecord } from "../divergence/failure-tally.ts";
import type { Dispute, Skip } from "../divergence/note.ts";

export interface ReplicaRecord {
  /** The part that the next check compares, unless a node's first pass needs another one. */
  readonly next: string;
  /** Where the first pass over this state continues. Null when all of it was compared once. */
  readonly unchecked: string | null;
  /** For a user's state machine: the entry of the last check. */
  readonly checkedIndex?: number;
  /** For a user's state machine: which commands had no effect. */
  readonly tally?: TallyRecord;
  /** For a user's state machine: the entry of the last check in which this node has led, and every member has reported. */
  readonly comparedIndex?: number;
  /** For a user's state machine: why this node refuses its callers. */
  readonly dispute?: Dispute | undefined;
  /** The last time that this state differed from the majority's: after which entry, and whether it was replaced since. */
  readonly divergence: { readonly index: number; readonly isRebuilt: boolean } | null;
  /** When it has last differed, and when before that. */
  readonly divergedAtMs?: readonly number[];
  /** The node that an operator has chosen to rebuild this one. */
  readonly source?: string | undefined;
  /** Whether the state was deleted to free space for the snapshot that is to replace it. */
  readonly isEmptied?: boolean;
  /** Whether the state is from a snapshot that no release up to 0.2.0 can have sent. Only kept for `HostedMachine.mayDiffer`. */
  readonly isExactCopy?: boolean;
  /** Whether a user's state machine on this node has ever had `predictResult`, even if its present code has not. */
  readonly predicts?: boolean;
  /** See `RaftLog.committedRules`. */
  readonly rules?: number;
  /**
   * The entries that an operator has told this node to skip: all that are still in the log, and the latest earlier
   * ones.
   */
  readonly skips: readonly Skip[];
}

/** That of a new node, or of one that a release up to 0.2.0 has stored. */
export const firstRecord: ReplicaRecord = { next: "", unchecked: "", divergence: null, skips: [] };

export interface ReplicaStorage {
  readonly replica: ReplicaRecord;
  /** Stores the record now. Must run in a transaction. */
  saveReplica(record: ReplicaRecord): void;
  /** Stores the record with the next write of its row, which costs no further row. A crash before that loses it. */
  saveReplicaLater(record: ReplicaRecord): void;
}
