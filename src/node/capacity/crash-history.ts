/**
 * Remembers which nodes have ended themselves, so that the next instance does not fail in the same way at once.
 *
 * After an exception in the state machine or a full disk, a node aborts its Durable Object, and the platform starts a
 * new instance. That would apply the same entry and fail again, in a tight loop. So `NodeLifecycle` records each crash
 * in the memory of the isolate. After repeated crashes the next instance begins with a pause, which doubles up to five
 * minutes. After a full disk it deletes what it can do without, and takes the size at which the disk was full as its
 * limit.
 */

import { isAccountLimit, platformRefusalOf } from "../protocol/platform-refusals.ts";
import type { SnapshotPoint, StoredLog } from "../../raft/log.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import type { ApplyingEntry } from "../base/skips.ts";
import type { SnapshotStore } from "../snapshot/snapshot-store.ts";
import type { NodeStorage } from "../storage/storage.ts";
import type { StoreSize } from "./store-size.ts";

/** Why instances of a node have ended themselves, one after the other. */
export interface Crash {
  /** The number of consecutive crashes. */
  readonly count: number;
  /** When the last instance ended itself. */
  readonly atMs: number;
  readonly reason: string;
  /** Whether SQLite could not allocate another page. */
  readonly isFull: boolean;
  /**
   * The entry at which the state machine has thrown. It is missing if the crash had another cause, or if several
   * entries were applied together.
   */
  readonly entry?: { readonly index: number; readonly term: number };
}

/** The size at which a storage turned out to be full, although its configured limit is higher. */
interface Cap {
  /** Null until the next instance has measured it. */
  readonly bytes: number | null;
  readonly atMs: number;
}

const endedInApply = "The object was ended within apply(), as by the limit of CPU time or by ctx.abort()";
const firstPauseMs = 1000;
const maxPauseMs = 300_000;
/** If a node has not crashed for this long after its pause, its next crash counts as the first. */
const calmMs = 60_000;
/** How long the size of a `Cap` counts as the limit. A larger plan may have raised the platform's limit since. */
const capHoldsMs = 3_600_000;
const maxRemembered = 10_000;

/**
 * The history is in memory, because a failing instance loses what it has just written, and a full database takes no new
 * row anyway. The platform starts the next instance in the same isolate. A new isolate knows nothing, so the node fails
 * once more there before it pauses.
 */
export class CrashHistory {
  private readonly crashes = new BoundedMap<string, Crash>(maxRemembered);
  private readonly caps = new BoundedMap<string, Cap>(maxRemembered);
  private readonly applying = new BoundedMap<string, ApplyingEntry>(maxRemembered);
  private readonly memories = new BoundedMap<string, object>(maxRemembered);

  /** Returns the object in which an application hands its own findings on to the next instances. It is empty at first. */
  memoryOf(node: string): object {
    return this.memories.ensure(node, () => ({}));
  }

  applyingIn(object: string): ApplyingEntry {
    return this.applying.ensure(object, () => ({ entry: undefined }));
  }

  /** Called before a node starts. Records the crash of an instance that had no chance to do so. */
  noteUnfinished(object: string, nowMs: number): void {
    const entry = this.applying.get(object)?.entry;
    if (entry !== undefined) this.record(object, endedInApply, nowMs, entry);
  }

  record(object: string, reason: string, nowMs: number, entry: Crash["entry"] | null = null): void {
    this.applying.delete(object);
    // If the account has reached a limit, neither the node nor the entry is at fault. Such crashes do not add up,
    // because the pause would outlast the limit.
    const isOwn = !isAccountLimit(platformRefusalOf(reason));
    const before = isOwn ? this.of(object, nowMs) : null;
    this.crashes.set(object, {
      count: (before?.count ?? 0) + 1,
      atMs: nowMs,
      reason,
      isFull: isStorageFull(reason),
      ...(isOwn && entry !== null && { entry }),
    });
    if (isStorageFull(reason)) this.caps.set(object, { bytes: null, atMs: nowMs });
  }

  /** Null for an object without a recent crash. */
  of(object: string, nowMs: number): Crash | null {
    let crash = this.crashes.get(object);
    if (crash === undefined) return null;
    if (crash.atMs > nowMs) {
      // The clock was set back. The pause begins anew, instead of lasting until the clock has caught up.
      crash = { ...crash, atMs: nowMs };
      this.crashes.set(object, crash);
    }
    const isRecent = nowMs - crash.atMs < pauseMsAfter(crash) + calmMs;
    if (!isRecent) this.crashes.delete(object);
    return isRecent ? crash : null;
  }

  /**
   * Called when an instance starts, with the size of its storage. If the previous instance crashed on a full disk, this
   * size becomes the object's `Cap`.
   */
  measured(object: string, bytes: number): void {
    const cap = this.caps.get(object);
    if (cap?.bytes === null) this.caps.set(object, { ...cap, bytes });
  }

  /** What an object can store: its configured limit, or less if its storage was full before. */
  limitOf(object: string, configured: number, nowMs: number): number {
    const cap = this.caps.get(object);
    if (cap === undefined) return configured;
    if (nowMs - cap.atMs < capHoldsMs) return Math.min(configured, cap.bytes ?? configured);
    this.caps.delete(object);
    return configured;
  }

  /** Called when the cause of an object's crashes is gone. */
  forgetCrash(object: string): void {
    this.crashes.delete(object);
  }

  forgetObject(object: string): void {
    this.crashes.delete(object);
    this.caps.delete(object);
  }

  forget(): void {
    this.crashes.clear();
    this.caps.clear();
    this.applying.clear();
    this.memories.clear();
  }
}

export const crashes = new CrashHistory();

/** How long the next instance waits before it takes part again. A single crash may have been a coincidence. */
export function pauseMsAfter({ count }: Crash): number {
  return count < 2 ? 0 : Math.min(maxPauseMs, firstPauseMs * 2 ** (count - 2));
}

/** SQLite's message for SQLITE_FULL. */
export function isStorageFull(reason: string): boolean {
  return /\bdatabase or disk is full\b|\bSQLITE_FULL\b/i.test(reason);
}

/**
 * Returns a function that measures an object's storage.
 *
 * @param configuredLimit returns the limit, which can change
 */
export function storeSizeOf(
  object: string,
  sql: { readonly databaseSize: number },
  configuredLimit: () => number,
): () => StoreSize {
  crashes.measured(object, sql.databaseSize);
  return () => {
    const diskLimit = crashes.limitOf(object, Number.POSITIVE_INFINITY, Date.now());
    const [bytes, limit] = [sql.databaseSize, configuredLimit()];
    return diskLimit <= limit ? { bytes, limit: diskLimit, isDiskLimit: true } : { bytes, limit };
  };
}

/** Removes what may have ended the last instance. Returns the log, which can be shorter. */
export function startAfter(crash: Crash, storage: NodeStorage, snapshots: SnapshotStore, log: StoredLog): StoredLog {
  if (crash.isFull) return shortenLog(storage, snapshots, log, crash);
  // While a snapshot is being sent, its cut saves each changed row with a few more bytes. That can be more than SQLite
  // allows for a row.
  if (/\bstring or blob too big\b/.test(crash.reason)) snapshots.closeCut();
  return log;
}

/**
 * Deletes snapshots in transfer, which are sent again, and the applied part of the log, after the storage was full. Returns the
 * shorter log. The first time it keeps a quarter, for followers that would need a snapshot otherwise.
 */
function shortenLog(storage: NodeStorage, snapshots: SnapshotStore, log: StoredLog, crash: Crash): StoredLog {
  snapshots.discardStaging();
  snapshots.closeCut();
  const appliedBytes = storage.bytesUpTo(log.appliedIndex);
  const batches = storage.oldestBatches(Number.MAX_SAFE_INTEGER);
  const keepBytes = crash.count > 1 ? 0 : (appliedBytes - (batches[0]?.endBytes ?? 0)) / 4;
  const last = batches.findLast(
    ({ lastIndex, endBytes }) => lastIndex <= log.appliedIndex && appliedBytes - endBytes >= keepBytes,
  );
  const [entry] = last === undefined ? [] : storage.entries(last.lastIndex, last.lastIndex, 0);
  if (entry === undefined) return log;
  const point: SnapshotPoint = { index: entry.index, term: entry.term, timeMs: entry.timeMs };
  storage.compactTo(point);
  return { ...log, firstIndex: point.index + 1, previousTerm: point.term, previousTimeMs: point.timeMs };
}
