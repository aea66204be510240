/**
 * Serves all watches of the store on this node.
 *
 * Events are not queued for each watch. They are read from the history. Each watch writes to a sink, which is its
 * connection, and is full while too many bytes wait there for its reader.
 */

import { isWithin, type KeyText } from "../../model/key-text.ts";
import type { RestoreMarks } from "../../model/restore-records.ts";
import { firstOwnRevision } from "../mvcc/foreign-revision.ts";
import type { Sink, Subscription } from "../../../node/contract/streams.ts";
import type { StoreParts } from "../store-parts.ts";
import { ReadyWatches } from "./ready-watches.ts";
import { sendBacklog, SendBudget, sendLive, WatcherGroups } from "./delivery.ts";
import { BufferedMessages } from "./buffered-messages.ts";
import { encodeMessage } from "./messages.ts";
import { type Extent, type HistoryPosition, positionOf } from "./history-position.ts";
import { decodeWatchStart, encodeResumption } from "../../model/watch-codec.ts";
import { promptProgressMs, type WatchLimits } from "./watch-limits.ts";
import { Watcher } from "./watcher.ts";

/**
 * For a range with fewer keys than this, the index shows whether a watch has missed a change (`hasMissed`). A watch of
 * more keys reads the history to find out.
 */
const maxIndexedKeys = 32;
/** That lookup in the index takes as long as reading this many rows of the history. */
const lookUpRows = 64;
/**
 * A new watch that starts more rows back than this does not catch up at once, but queues with the other watches that
 * are behind.
 */
const maxOpeningRows = 64;

/**
 * A watch is live or behind. Live watches receive changes as they are published. A watch whose reader is too slow falls
 * behind: it receives nothing until its reader has caught up, and then the missed events from the history, in parts. So
 * the messages that wait for readers are bounded, regardless of the number of changes. Each watch knows its position in
 * the history, so no event is lost or repeated.
 */
export class WatchHub {
  /** The index of the last command that this instance of the store has applied. 0 before the first. */
  appliedIndex = 0;
  private readonly parts: StoreParts;
  private readonly limits: WatchLimits;
  private readonly marks: (() => RestoreMarks | undefined) | undefined;
  private readonly groups = new WatcherGroups();
  /** The watches that are behind, in the order in which they get their next part of the history. */
  private readonly behind = new Set<Watcher>();
  /** The watches that are behind, and whose readers have taken everything. */
  private readonly ready = new ReadyWatches((watchers) => this.catchUpReady(watchers));
  /** Watches that start at a future revision. */
  private readonly waiting = new Set<Watcher>();
  /** The part of the history that live watches have received. */
  private published: Extent;
  private readonly buffered: BufferedMessages;
  /**
   * The watches that have asked for the log index after their events (`withIndex`), and have had events since the last
   * `publish`.
   */
  private readonly awaitingIndex = new Set<Watcher>();
  private totalPendingBytes = 0;
  private lastTickMs = Number.NEGATIVE_INFINITY;

  constructor(parts: StoreParts, limits: WatchLimits, marks?: () => RestoreMarks | undefined) {
    this.marks = marks;
    this.parts = parts;
    this.limits = limits;
    this.published = extentOf(parts);
    this.buffered = new BufferedMessages(limits.turnBytes);
  }

  subscribe(bytes: Uint8Array, sink: Sink): Subscription {
    const start = decodeWatchStart(bytes);
    if (start === undefined) return this.refuse(sink);
    const { request, isResumed, rows } = start;
    const onPending = (more: number): void => {
      this.totalPendingBytes += more;
    };
    const watcher = new Watcher(request, sink, onPending);
    this.begin(watcher, request.startRevision, rows, isResumed);
    return {
      resumption: () => this.resumption(watcher),
      tick: (nowMs) => this.tick(watcher, nowMs),
      close: () => this.remove(watcher),
    };
  }

  /** True while some watches are behind. */
  get hasPendingMessages(): boolean {
    return this.behind.size > 0;
  }

  /** False if a put of this key gives no watch an event. */
  mayWantPut(key: KeyText): boolean {
    const notLive = [...this.behind, ...this.waiting];
    return this.groups.mayWantPut(key) || notLive.some(({ range }) => isWithin(key, range));
  }

  /**
   * Called before a compaction deletes rows. If live watches have not received all changes that it may delete, this
   * encodes their messages now, and buffers them until they can be sent.
   */
  hold(): void {
    if (this.parts.meta.compactRevision <= this.published.revision) return;
    this.sendLive((watcher, message) => this.buffered.add(watcher, message), true);
  }

  publish(): void {
    this.buffered.send();
    this.sendLive((watcher, message) => watcher.write(message), false);
    for (const watcher of this.awaitingIndex) if (watcher.progress.kind === "live") this.sendIndex(watcher);
    this.awaitingIndex.clear();
    for (const watcher of this.waiting) {
      const { progress } = watcher;
      if (progress.kind !== "waiting" || progress.revision > this.published.revision) continue;
      this.continueAt(watcher, progress.revision, progress.rows);
    }
    this.catchUpAll();
  }

  private sendLive(write: (watcher: Watcher, message: Uint8Array | string) => void, isBuffered: boolean): void {
    const extent = extentOf(this.parts);
    const { history } = this.parts;
    sendLive(history, this.groups, this.published, extent, {
      limits: this.limits,
      largeBytes: isBuffered ? Number.POSITIVE_INFINITY : this.limits.turnBytes,
      write: (watcher, message) => {
        write(watcher, message);
        if (watcher.request.withIndex) this.awaitingIndex.add(watcher);
      },
      isFull: (watcher, bytes) => (isBuffered && !this.buffered.fits(bytes)) || this.isFull(watcher),
      fallBehind: (watcher, position, isDeferred) => this.fallBehind(watcher, position, isDeferred),
    });
    this.published = extent;
  }

  private begin(watcher: Watcher, startRevision: number, rows: number, isResumed: boolean): void {
    const { published } = this;
    const own = isResumed ? undefined : firstOwnRevision(this.parts, this.marks, startRevision, watcher.range);
    const oldest = own === undefined ? this.parts.meta.compactRevision : Math.min(own, published.revision + 1);
    if (startRevision > 0 && startRevision < oldest) {
      this.cancel(watcher, "compacted", startRevision, oldest);
      return;
    }
    if (!isResumed) watcher.send({ type: "created", revision: published.revision, storages: watcher.sink.storages });
    if (startRevision === 0 || (startRevision === published.revision + 1 && rows === 0)) this.join(watcher);
    else if (startRevision > published.revision) {
      watcher.progress = { kind: "waiting", revision: startRevision, rows };
      this.waiting.add(watcher);
    } else {
      this.continueAt(watcher, startRevision, rows);
      if (!this.awaitsTurn(watcher)) this.catchUp(watcher, this.newBudget());
    }
  }

  /**
   * Whether a new watch has to queue before it catches up. Otherwise many watches that resume together would read their
   * history ahead of all requests and heartbeats.
   */
  private awaitsTurn(watcher: Watcher): boolean {
    const { progress, sink } = watcher;
    if (progress.kind !== "behind" || sink.onRoom === undefined) return false;
    const rows = this.published.lastPosition - progress.position.position;
    return rows > maxOpeningRows && this.hasMissed(watcher, progress.position);
  }

  /**
   * Lets a watch continue at a revision. No other method converts a watch's revision to a position, because that needs
   * the check here: for a compacted revision, the search would find a later row and skip changes.
   */
  private continueAt(watcher: Watcher, revision: number, rows: number): void {
    if (revision < this.parts.meta.compactRevision) this.cancel(watcher, "compacted", revision);
    else this.fallBehind(watcher, positionOf(this.parts.history, revision, rows, this.published));
  }

  /** Answers an invalid request. */
  private refuse(sink: Sink): Subscription {
    const { revision } = this.published;
    const { compactRevision } = this.parts.meta;
    const [type, reason] = ["canceled", "ended"] as const;
    sink.write(encodeMessage({ type, revision, reason, compactRevision, resumeRevision: revision + 1 }, "binary"));
    sink.end();
    return { resumption: () => new Uint8Array(0), close: () => undefined };
  }

  /** The first call of a turn continues the watches that are behind. */
  private tick(watcher: Watcher, nowMs: number): void {
    if (nowMs !== this.lastTickMs) {
      this.lastTickMs = nowMs;
      this.catchUpAll();
    }
    if (watcher.progress.kind === "behind" && this.isTooLate(watcher, nowMs)) {
      this.cancel(watcher, "slow", this.nextOf(watcher).revision);
    } else this.sendProgress(watcher, nowMs);
  }

  /**
   * Whether a watch has been behind for too long, because its reader takes nothing or this node has no time for it.
   * Another node may have time.
   */
  private isTooLate(watcher: Watcher, nowMs: number): boolean {
    const { progress } = watcher;
    // A large message to many watches takes longer than `maxIdleMs` at any node.
    const isFull = this.isFull(watcher) || (progress.kind === "behind" && progress.isDeferred === true);
    watcher.fullSinceMs = isFull ? (watcher.fullSinceMs ?? nowMs) : null;
    watcher.idleSinceMs = isFull ? null : (watcher.idleSinceMs ?? nowMs);
    const { maxFullMs, maxIdleMs } = this.limits;
    return nowMs - (watcher.fullSinceMs ?? nowMs) >= maxFullMs || nowMs - (watcher.idleSinceMs ?? nowMs) >= maxIdleMs;
  }

  private sendProgress(watcher: Watcher, nowMs: number): void {
    const { kind } = watcher.progress;
    const { progressMs } = watcher.request;
    if (kind === "ended" || kind === "behind" || progressMs === 0) return;
    watcher.silentSinceMs ??= nowMs;
    if (nowMs - watcher.silentSinceMs < progressMs || this.isFull(watcher)) return;
    watcher.send({ type: "progress", revision: this.published.revision });
    watcher.silentSinceMs = nowMs;
  }

  /** Continues the watches that are behind and whose connections do not report when they have drained. */
  private catchUpAll(): void {
    const { turnRows, turnBytes } = this.limits;
    const turn = new SendBudget(turnRows, turnBytes);
    const queue = [...this.behind];
    for (const watcher of queue) {
      if (turn.isSpent) return;
      if (watcher.sink.onRoom !== undefined) continue;
      // A watch that is still behind after this moves to the end of the queue.
      this.behind.delete(watcher);
      this.behind.add(watcher);
      this.catchUp(watcher, this.newBudget().within(turn));
    }
  }

  private catchUp(watcher: Watcher, budget: SendBudget): void {
    const { progress } = watcher;
    if (progress.kind !== "behind") return;
    watcher.idleSinceMs = null;
    if (this.isFull(watcher)) return this.awaitDrain(watcher);
    if (progress.position.revision < this.parts.meta.compactRevision) {
      this.cancel(watcher, "compacted", progress.position.revision);
      return;
    }
    const position = this.hasMissed(watcher, progress.position)
      ? this.sendMissed(watcher, progress.position, budget)
      : null;
    budget.spend(lookUpRows, 0);
    if (position === null || position.position > this.published.lastPosition) return this.join(watcher);
    watcher.progress = { kind: "behind", position };
    this.awaitDrain(watcher);
  }

  private awaitDrain(watcher: Watcher): void {
    const { sink } = watcher;
    if (sink.onRoom === undefined) return;
    if (watcher.pendingBytes === 0) return this.ready.add(watcher);
    this.ready.delete(watcher);
    sink.onRoom(() => this.catchUpReady([watcher]));
  }

  /** Continues as many of these watches as one budget allows. */
  private catchUpReady(watchers: Iterable<Watcher>): void {
    this.buffered.send();
    const budget = this.newBudget();
    for (const watcher of watchers) {
      this.catchUp(watcher, budget);
      if (budget.isSpent) return;
    }
  }

  private sendMissed(watcher: Watcher, position: HistoryPosition, budget: SendBudget): HistoryPosition {
    const { limits } = this;
    const isFull = (): boolean => this.isFull(watcher);
    return sendBacklog(this.parts.history, watcher, position, this.published, budget, { limits, isFull });
  }

  private newBudget(): SendBudget {
    return new SendBudget(this.limits.watchRows, this.limits.watchBytes);
  }

  /** If a range has few keys, the index shows whether one has changed. So a watch need not read what others have changed. */
  private hasMissed({ range }: Watcher, { revision }: HistoryPosition): boolean {
    let keys = 0;
    for (const { modRevision } of this.parts.index.scan(range, { withDeleted: true })) {
      keys += 1;
      if (modRevision >= revision || keys === maxIndexedKeys) return true;
    }
    return false;
  }

  private isFull(watcher: Watcher): boolean {
    const { pendingBytes } = watcher;
    const { maxPendingBytes, maxTotalPendingBytes } = this.limits;
    return pendingBytes > maxPendingBytes || (pendingBytes > 0 && this.totalPendingBytes > maxTotalPendingBytes);
  }

  private join(watcher: Watcher): void {
    this.behind.delete(watcher);
    watcher.progress = { kind: "live" };
    this.groups.join(watcher);
    const { revision } = this.published;
    if (watcher.request.progressMs === promptProgressMs) watcher.send({ type: "progress", revision });
    if (watcher.request.withIndex) this.sendIndex(watcher);
  }

  private sendIndex(watcher: Watcher): void {
    watcher.send({ type: "progress", revision: this.published.revision, index: this.appliedIndex });
  }

  private fallBehind(watcher: Watcher, position: HistoryPosition, isDeferred = false): void {
    this.groups.leave(watcher);
    this.waiting.delete(watcher);
    watcher.progress = { kind: "behind", position, isDeferred };
    watcher.fullSinceMs = null;
    watcher.idleSinceMs = null;
    this.behind.add(watcher);
    this.awaitDrain(watcher);
  }

  private remove(watcher: Watcher): void {
    this.groups.leave(watcher);
    this.behind.delete(watcher);
    this.waiting.delete(watcher);
    this.ready.delete(watcher);
    watcher.leave();
  }

  private cancel(
    watcher: Watcher,
    reason: "compacted" | "slow",
    nextRevision: number,
    compactRevision = this.parts.meta.compactRevision,
  ): void {
    this.remove(watcher);
    const resumeRevision = Math.max(nextRevision, compactRevision);
    watcher.end({ type: "canceled", revision: this.published.revision, reason, compactRevision, resumeRevision });
  }

  private resumption(watcher: Watcher): Uint8Array {
    this.buffered.send();
    const { revision, rows } = this.nextOf(watcher);
    return encodeResumption({ ...watcher.request, startRevision: revision }, rows);
  }

  /** The next revision and row that a watch must receive. */
  private nextOf({ progress }: Watcher): { readonly revision: number; readonly rows: number } {
    switch (progress.kind) {
      case "behind":
        return progress.position;
      case "waiting":
        return progress;
      case "live":
      case "ended":
        return { revision: this.published.revision + 1, rows: 0 };
    }
  }
}

function extentOf({ meta: { revision, lastPosition } }: StoreParts): Extent {
  return { revision, lastPosition };
}
