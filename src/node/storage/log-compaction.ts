/** Decides which of the oldest log entries a node may delete. */

import { type Entry, entryBytes } from "../../raft/entry.ts";
import type { Raft } from "../../raft/raft.ts";
import type { NodeStorage } from "./storage.ts";

export interface LogLimits {
  /**
   * What a leader keeps before the last entry of its slowest live follower, and a follower before its own applied index.
   * The stricter of the two limits applies. A follower within them catches up from the log, without a snapshot.
   */
  readonly keepEntries: number;
  readonly keepBytes: number;
  /** The most entries to keep, however far followers are behind. Only an outgoing snapshot can require more. */
  readonly maxEntries: number;
  readonly maxBytes: number;
}

const mebibyte = 1024 * 1024;

export const defaultLogLimits: LogLimits = {
  keepEntries: 10_000,
  keepBytes: 16 * mebibyte,
  maxEntries: 100_000,
  maxBytes: 64 * mebibyte,
};

/** Keeps the log within a part of a small storage, so that the state has the rest. */
export function fitLogLimits<Limits extends LogLimits>(limits: Limits, storeBytes: number): Limits {
  const keepBytes = Math.min(limits.keepBytes, Math.ceil(storeBytes / 16));
  return { ...limits, keepBytes, maxBytes: Math.min(limits.maxBytes, Math.ceil(storeBytes / 4)) };
}

/** The most that one turn deletes, so that no caller waits for it. */
const maxStepBatches = 64;
const maxStepBytes = 4 * mebibyte;
/** The log is checked each time that this fraction of a limit was added. */
const checksPerLimit = 16;

export class LogCompaction {
  private readonly storage: NodeStorage;
  private readonly limits: LogLimits;
  private addedEntries = Number.POSITIVE_INFINITY;
  private addedBytes = 0;
  private ledTerm = 0;
  private ledSinceMs = 0;

  constructor(storage: NodeStorage, limits: LogLimits) {
    this.storage = storage;
    this.limits = limits;
  }

  /** Called when entries were added to the log. */
  saved(entries: readonly Entry[]): void {
    this.addedEntries += entries.length;
    for (const entry of entries) this.addedBytes += entryBytes(entry);
  }

  /**
   * Returns the index up to which the log may be deleted now, or null if there is nothing to delete.
   *
   * @param pinnedIndex entries after this one are needed, whatever the limits say
   */
  next(raft: Raft, pinnedIndex: number, nowMs: number): number | null {
    this.followRole(raft, nowMs);
    const { keepEntries, keepBytes } = this.limits;
    if (this.addedEntries < keepEntries / checksPerLimit && this.addedBytes < keepBytes / checksPerLimit) return null;
    this.addedEntries = 0;
    this.addedBytes = 0;
    return this.check(raft, pinnedIndex, nowMs);
  }

  private check(raft: Raft, pinnedIndex: number, nowMs: number): number | null {
    const { keepEntries, keepBytes, maxEntries, maxBytes } = this.limits;
    const { appliedIndex } = raft.log;
    const slowest = Math.min(appliedIndex, this.slowestIndex(raft, nowMs));
    const [slowestBytes, appliedBytes] = [this.storage.bytesUpTo(slowest), this.storage.bytesUpTo(appliedIndex)];
    const batches = this.storage.oldestBatches(maxStepBatches);
    const goesBeyond = batches.findIndex(({ lastIndex, endBytes }) => {
      const kept = slowest - lastIndex < keepEntries && slowestBytes - endBytes < keepBytes;
      const affordable = appliedIndex - lastIndex < maxEntries && appliedBytes - endBytes < maxBytes;
      return lastIndex > Math.min(appliedIndex, pinnedIndex) || (kept && affordable);
    });
    const forgettable = goesBeyond < 0 ? batches : batches.slice(0, goesBeyond);
    const first = forgettable[0];
    if (first === undefined) return null;
    const tooMany = forgettable.findIndex(({ endBytes }) => endBytes - first.endBytes > maxStepBytes);
    const step = tooMany < 0 ? forgettable : forgettable.slice(0, tooMany);
    // The next turn continues here.
    if (step.length === maxStepBatches || tooMany >= 0) this.addedEntries = Number.POSITIVE_INFINITY;
    return (step.at(-1) ?? first).lastIndex;
  }

  /** The last entry that all live peers have. Peers that need a snapshot anyway do not count. */
  private slowestIndex({ leadership, log, timing }: Raft, nowMs: number): number {
    if (leadership === null) return log.appliedIndex;
    // A peer that was not heard since this node became leader gets as much time to report its position.
    const heardSinceMs = nowMs - timing.electionMaxMs;
    const live = [...leadership.peers.values()].filter(
      ({ lastContactMs, matchIndex }) =>
        (lastContactMs ?? this.ledSinceMs) >= heardSinceMs && matchIndex + 1 >= log.firstIndex,
    );
    return Math.min(log.appliedIndex, ...live.map(({ matchIndex }) => matchIndex));
  }

  private followRole({ role, term }: Raft, nowMs: number): void {
    if (role !== "leader" || term === this.ledTerm) return;
    this.ledTerm = term;
    this.ledSinceMs = nowMs;
  }
}
