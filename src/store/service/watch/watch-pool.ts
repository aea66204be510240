/**
 * Serves any number of watches of one client with a few streams from the nodes.
 *
 * An etcd client multiplexes its watches over one call of `Watch`, and each such call has a `WatchPool`. The first few
 * watches get a stream from a node each. Further ones become members of a feed, which is one wide watch whose events
 * the Worker distributes (`WatchFeed`). A member that needs older events than its feed has catches up over a stream of
 * its own, and then joins.
 *
 * For a report of progress, the client needs a revision up to which all its watches have received their events. A
 * search finds the last event that a watch has up to such a revision, and the searches for one revision form a round.
 */

import { privateShareOf, privatePartOf } from "../../model/private-keys.ts";
import type { KeySpan } from "../../model/model.ts";
import { allKeys } from "../../model/operations.ts";
import { bytesFromLatin1, endOfKeys, keyRange, type KeyRange, wholeKeyRange } from "../../model/key-text.ts";
import { promptProgressMs } from "../../machine/watch/watch-limits.ts";
import { ApiError } from "../../../group/base/errors.ts";
import type { Position } from "../../../group/routing/transport/node-call.ts";
import type { StoreClient } from "../store.ts";
import { maxBreakMs } from "../../../group/streams/subscription.ts";
import { PatientWatch } from "./patient-watch.ts";
import { lastEventUpTo, openWatch, type StoreWatch, type WatchOptions } from "./store-watch.ts";
import { StreamSlots } from "./stream-slots.ts";
import type { SeenMessage } from "./watch-cursor.ts";
import { type FeedMember, WatchFeed } from "./watch-feed.ts";

/** The interval of progress for the members of a feed. */
const feedProgressMs = 5000;
/**
 * The most streams that are being opened at a time. A request can wait for six calls at once, and the platform would
 * queue further ones while their timeouts run.
 */
const maxOpenings = 5;

/** What the searches of all watches for one revision have in common. */
export interface SearchRound {
  readonly signal: AbortSignal;
  /** A recent index of the log. A node that has reached it can search without a round through the leader. */
  readonly minIndex: number;
}

export interface PooledWatch {
  /** The store's revision at the start of the watch. */
  readonly revision: number;
  readonly position: Position;
  /** As `StoreWatch.next`. */
  next(takeSlot?: () => Promise<void>): Promise<SeenMessage | undefined>;
  /** As `lastEventUpTo`, but it may also return `last` if the watch has a later event. `first` is the first unread revision. */
  lastEventUpTo(revisions: readonly [first: number, last: number], round: SearchRound): Promise<number>;
  close(): void;
}

interface SharedFeed {
  readonly options: WatchOptions;
  readonly opened: Promise<WatchFeed>;
  /** The members of a feed share one search for each round. */
  readonly searches: WeakMap<SearchRound, Promise<boolean>>;
  users: number;
}

/**
 * A few watches have a stream of their own. The others share one feed for each range that the caller may read. A feed
 * also receives events that no member wants. But each stream costs a call, memory in the Worker, and one of the limited
 * places at a node.
 */
export class WatchPool {
  /**
   * For `SharedWatch` only. Limits the streams of members that are behind their feed. Unlike `ownSlots`, each is given
   * back when its member has caught up, so a member can wait for one.
   */
  readonly catchUpSlots = new StreamSlots();
  private readonly store: StoreClient;
  private readonly signal: AbortSignal;
  private readonly feeds = new Map<string, SharedFeed>();
  private readonly ownSlots = new StreamSlots();
  /**
   * The last opening of each lane. A lane is a queue in which streams open one after the other, and there are at most
   * `maxOpenings` lanes.
   */
  private readonly lanes: Promise<unknown>[] = [];
  private lastRead: Promise<unknown> = Promise.resolve();
  private nextRead: Promise<number> | null = null;

  /** @param signal ends the openings that wait. The streams do not listen to it, because it would keep each in memory */
  constructor(store: StoreClient, signal: AbortSignal) {
    this.store = store;
    this.signal = signal;
  }

  /** As `openWatch`, for a watch that starts with a whole revision. The caller must close it. */
  async open(options: WatchOptions): Promise<PooledWatch> {
    const slot = {};
    const range = this.ownSlots.tryTake(slot) ? undefined : this.readableAround(keyRange(options));
    return await (range === undefined ? this.openOwn(options, slot) : this.openShared(options, range));
  }

  /**
   * Opens a stream within `timeoutMs`. If the stream has to be opened again later, that may take `maxBreakMs`, as after
   * the failure of a node. It is public only for `SharedWatch`.
   */
  async openStream(options: WatchOptions, timeoutMs = this.store.target.timeoutMs): Promise<PatientWatch> {
    return new PatientWatch(await this.openInLane(options, timeoutMs), options, (again) =>
      this.openInLane(again, maxBreakMs),
    );
  }

  private openInLane(options: WatchOptions, timeoutMs: number): Promise<StoreWatch> {
    const [{ cluster }, target] = [this.store, { ...this.store.target, timeoutMs }];
    // A stream that fails before its first message still has its lane.
    let hasLane = true;
    const inTurn: WatchOptions["inTurn"] = (open) => (hasLane ? open() : this.inLane(open));
    return this.inLane(() => openWatch(cluster, target, { ...options, inTurn }).finally(() => (hasLane = false)));
  }

  private inLane<Result>(work: () => Promise<Result>): Promise<Result> {
    const before = this.lanes.length < maxOpenings ? undefined : this.lanes.shift();
    const open = async (): Promise<Result> => {
      this.signal.throwIfAborted();
      return await work();
    };
    const opened = before?.then(open) ?? open();
    this.lanes.push(opened.then(ignore, ignore));
    return opened;
  }

  /** For `SharedWatch` only. */
  search(
    options: WatchOptions,
    revisions: readonly [number, number],
    { signal, minIndex }: SearchRound,
  ): Promise<number> {
    const open = (search: WatchOptions): Promise<StoreWatch> => this.openInLane(search, this.store.target.timeoutMs);
    return lastEventUpTo(open, { ...options, signal, consistency: "stale", bounds: { minIndex } }, revisions);
  }

  private async openOwn(options: WatchOptions, slot: object = {}): Promise<PooledWatch> {
    const release = (): void => this.ownSlots.leave(slot);
    const watch = await this.openStream(options).catch(rethrowingAfter(release));
    return {
      revision: watch.revision,
      get position() {
        return watch.position;
      },
      next: (takeSlot) => watch.next(takeSlot),
      lastEventUpTo: (revisions, round) => this.search(options, revisions, round),
      close: () => {
        release();
        watch.close();
      },
    };
  }

  private async openShared(options: WatchOptions, range: KeyRange): Promise<PooledWatch> {
    const name = JSON.stringify([range.from, range.to === endOfKeys || range.to, options.withPrevious]);
    const shared = this.feeds.get(name) ?? this.openFeed(name, range, options);
    shared.users += 1;
    const release = once(() => {
      shared.users -= 1;
      if (shared.users > 0) return;
      if (this.feeds.get(name) === shared) this.feeds.delete(name);
      shared.opened.then((feed) => feed.close(), ignore);
    });
    try {
      const [feed, revision] = await Promise.all([shared.opened, this.readRevision()]);
      return new SharedWatch(this, { ...shared, feed, release }, options, revision);
    } catch (error) {
      release();
      // The caller may have lost the right to other keys of the feed.
      if (error instanceof ApiError && error.code === "forbidden") return await this.openOwn(options);
      throw error;
    }
  }

  private openFeed(name: string, range: KeyRange, { withPrevious = false }: WatchOptions): SharedFeed {
    const options = { ...spanOf(range), withPrevious, progressMs: feedProgressMs };
    const opened = this.openStream(options).then((watch) => new WatchFeed(watch, feedProgressMs));
    const shared: SharedFeed = { options, opened, searches: new WeakMap(), users: 0 };
    this.feeds.set(name, shared);
    const forget = (): void => void (this.feeds.get(name) === shared && this.feeds.delete(name));
    opened.then((feed) => feed.reach(Number.POSITIVE_INFINITY)).then(forget, forget);
    return shared;
  }

  private readableAround({ from, to }: KeyRange): KeyRange | undefined {
    const around = (this.store.target.access?.reads ?? [wholeKeyRange]).find(
      (range) => range.from <= from && to <= range.to,
    );
    // A feed that has other keys too shows fewer private ones.
    return around && privateShareOf({ from, to }) === "all" ? privatePartOf(around) : around;
  }

  /** The present revision. Callers share a read that begins after their calls. */
  private readRevision(): Promise<number> {
    return (this.nextRead ??= this.lastRead.then(async () => {
      this.nextRead = null;
      const read = this.store.query("status", { kind: "status" });
      this.lastRead = read.catch(ignore);
      return (await read).revision;
    }));
  }
}

interface FeedUse extends Pick<SharedFeed, "options" | "searches"> {
  readonly feed: WatchFeed;
  readonly release: () => void;
}

/** A member of a feed. It has a stream of its own while it reads what the feed no longer has, or a large revision. */
class SharedWatch implements PooledWatch {
  readonly revision: number;
  private readonly pool: WatchPool;
  private readonly use: FeedUse;
  private readonly options: WatchOptions;
  private readonly member: FeedMember;
  private own: PatientWatch | null = null;
  private isClosed = false;

  constructor(pool: WatchPool, use: FeedUse, options: WatchOptions, present: number) {
    this.pool = pool;
    this.use = use;
    this.options = options;
    this.revision = Math.max(present, use.feed.seenRevision);
    const { noPut = false, noDelete = false } = options;
    const from = (options.from?.revision ?? 0) || this.revision + 1;
    const state = { lastRevision: 0, isProgressDue: false, wake: ignore };
    this.member = { range: keyRange(options), noPut, noDelete, from, ...state };
    use.feed.join(this.member);
  }

  get position(): Position {
    return (this.own ?? this.use.feed).position;
  }

  async next(takeSlot?: () => Promise<void>): Promise<SeenMessage | undefined> {
    const { feed } = this.use;
    const shared = await feed.next(this.member, takeSlot);
    if (shared !== "left") return shared;
    if (this.own === null && !this.isClosed) await this.pool.catchUpSlots.take(this);
    if (this.isClosed) return undefined;
    const own = this.own ?? (await this.openOwn());
    // It will never join again, and others would wait for that.
    if (feed.isOver) this.pool.catchUpSlots.leave(this);
    const message = await own.next(takeSlot);
    const { point } = own;
    if (message?.type === "events") this.member.lastRevision = message.events.at(-1)?.item.modRevision ?? 0;
    if (message === undefined || message.type === "canceled" || point?.events !== 0) return message;
    this.member.from = point.revision;
    if (feed.join(this.member)) this.closeOwn();
    return message;
  }

  async lastEventUpTo([first, last]: readonly [number, number], round: SearchRound): Promise<number> {
    const { feed, searches } = this.use;
    if (feed.has(this.member)) {
      const search = searches.getOrInsertComputed(round, () => this.reach(last, round));
      if ((await search) && feed.has(this.member)) return Math.min(this.member.lastRevision, last);
    }
    return await this.pool.search(this.options, [first, last], round);
  }

  close(): void {
    this.isClosed = true;
    this.use.feed.leave(this.member);
    this.closeOwn();
    this.use.release();
  }

  /** Resolves with whether the feed has distributed all its events up to this revision. */
  private async reach(revision: number, round: SearchRound): Promise<boolean> {
    const { feed, options } = this.use;
    if (feed.revision >= revision) return true;
    return await feed.reach(await this.pool.search(options, [feed.revision + 1, revision], round));
  }

  private async openOwn(): Promise<PatientWatch> {
    const from = { revision: this.member.from, events: 0 };
    const own = await this.pool.openStream(
      {
        ...this.options,
        from,
        progressMs: promptProgressMs,
        reportsCompaction: true,
      },
      maxBreakMs,
    );
    this.own = own;
    if (this.isClosed) this.closeOwn();
    return own;
  }

  private closeOwn(): void {
    this.own?.close();
    this.own = null;
    this.pool.catchUpSlots.leave(this);
  }
}

function spanOf({ from, to }: KeyRange): KeySpan {
  return {
    key: bytesFromLatin1(from),
    rangeEnd: to === endOfKeys ? allKeys.rangeEnd : bytesFromLatin1(to),
  };
}

function ignore(): void {}

function once(work: () => void): () => void {
  let isDone = false;
  return () => {
    if (!isDone) work();
    isDone = true;
  };
}

function rethrowingAfter(work: () => void): (error: unknown) => never {
  return (error) => {
    work();
    throw error;
  };
}
