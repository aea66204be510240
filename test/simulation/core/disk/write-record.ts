/** The writes of one transaction, which become durable or are lost together. */

import type { Entry, HardState } from "../../../../src/raft/entry.ts";
import type { SnapshotPoint } from "../../../../src/raft/log.ts";

/** An applied command, and the digest of all applied commands. */
export interface AppliedCommand {
  readonly index: number;
  readonly digest: number;
  readonly result: Uint8Array;
}

export interface WriteRecord {
  hardState: HardState | null;
  /** The snapshot that replaced the log before any entries were written. */
  restored: SnapshotPoint | null;
  entries: readonly Entry[];
  appliedIndex: number | null;
  readonly applied: AppliedCommand[];
  /** The last index that was compacted. */
  compactedTo: SnapshotPoint | null;
}

export function emptyRecord(): WriteRecord {
  return { hardState: null, restored: null, entries: [], appliedIndex: null, applied: [], compactedTo: null };
}
