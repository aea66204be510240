/**
 * A watch on the store that continues at another node if its node fails.
 *
 * A `WatchCursor` tracks the point after the last event that was read. When a node fails, the watch starts again at
 * that revision on another node, and the cursor drops the events that the reader already has. So none is lost or
 * repeated.
 */

import { areReplaced } from "../../../client/base/watch-id.ts";
import { equalBytes } from "../../../support/bytes/compare.ts";
import type { KeySpan } from "../../model/model.ts";
import type { WatchMessage, WatchRequest } from "../../model/watch-model.ts";
import { decodeWatchMessage, encodeWatchRequest } from "../../model/watch-codec.ts";
import { promptProgressMs } from "../../machine/watch/watch-limits.ts";
import { answerCopies, isolate, type Share, watchBytesFor } from "../../../support/memory/memory.ts";
import type { Slot } from "../../../support/memory/slots.ts";
import { pause } from "../../../support/time/time.ts";
import type { ClusterClient, MessageStream } from "../../../group/client/cluster-client.ts";
import type { SubscribeOptions } from "../../../group/streams/subscription.ts";
import { enterAs } from "../access/access.ts";
import { ApiError, notUnderstood } from "../../../group/base/errors.ts";
import type { Position } from "../../../group/routing/transport/node-call.ts";
import type { ReadOptions } from "../store.ts";
import type { Admit } from "../../../group/streams/node-stream.ts";
import type { Target } from "../../../group/base/target.ts";
import { idOf, type SeenMessage, WatchCursor, type WatchPoint } from "./watch-cursor.ts";
import { storeRefusal } from "../refusals.ts";

/** The read options apply to the state at the start of the watch. */
export interface WatchOptions extends KeySpan, ReadOptions {
  /** @internal */
  readonly inTurn?: SubscribeOptions["inTurn"];
  /** The start of the watch. Missing: the next change. */
  readonly from?: WatchPoint;
  /**
   * The revision of the last event that the reader has. If the store has not reached this revision, that event came
   * from a different store, and the watch fails as `compacted`.
   */
  readonly seenRevision?: number;
  /** The storages in the id from which the reader resumes. If the store has others, that id is from another store. */
  readonly seenStorages?: string;
  readonly withPrevious?: boolean;
  readonly noPut?: boolean;
  readonly noDelete?: boolean;
  /** The interval of progress messages while there are no events. Missing: none. */
  readonly progressMs?: number;
  /**
   * What happens if the first revision was compacted. If true, `openWatch` returns a watch that ends with a `canceled`
   * message. Otherwise it throws an `ApiError`.
   */
  readonly reportsCompaction?: boolean;
  /** See `WatchRequest`. */
  readonly withIndex?: true;
  /**
   * If true, the watch throws an `ApiError` when its node fails, instead of continuing at another node. The reader then
   * handles the failure itself.
   */
  readonly endsWithNode?: boolean;
  /** Whether the caller only passes the events on, which takes less memory. */
  readonly isPlain?: boolean;
  /** Whether the caller has already counted this watch with `enterWatch`, together with the steps around it. */
  readonly isCounted?: boolean;
  /** Ends the watch. */
  readonly signal?: AbortSignal;
}

const present: WatchPoint = { revision: 0, events: 0 };

/**
 * Counts a watch on these keys towards the isolate's memory. The caller may use the result for several watches, one at
 * a time. Throws `overloaded` if too many are open.
 * @internal
 */
export function enterWatch({ access }: Target, { key, rangeEnd, isPlain }: WatchOptions): Slot {
  const bytes = watchBytesFor(isPlain === true ? "plain" : "stateful", key.length + (rangeEnd?.length ?? 0));
  const slot = enterAs(access, isolate.memory().watches, bytes);
  if (slot === null) throw new ApiError("overloaded", "Too many watches are open in this Worker. Try again later.");
  return slot;
}

/**
 * Opens a watch within the target's time. It reports all writes after this function returns. Throws an `ApiError` if no node
 * can serve it, with the code `compacted` if its first revision was compacted, or its reader comes from another store.
 */
export async function openWatch(cluster: ClusterClient, target: Target, options: WatchOptions): Promise<StoreWatch> {
  const { node, consistency, bounds, signal } = options;
  const cursor = new WatchCursor(options.from ?? present);
  const request = (): Uint8Array => encodeWatchRequest(requestOf(options, cursor.restart(), "binary"));
  const resume = (): Uint8Array => {
    if (options.endsWithNode === true) throw new ApiError("unavailable", "The node closed the watch.");
    return request();
  };
  const opening = { request: request(), resume, node, consistency, bounds, signal, inTurn: options.inTurn };
  const slot = options.isCounted === true ? undefined : enterWatch(target, options);
  const stream = await cluster.subscribe(target, { ...opening, slot }).catch((error: unknown) => {
    slot?.release();
    throw error;
  });
  const watch = new StoreWatch(stream, cursor);
  const first = await watch.next().catch(async (error: unknown) => {
    await watch.close();
    throw error;
  });
  const isSameStore = !areReplaced(options.seenStorages, watch.storages);
  if (first?.type === "created" && isSameStore && first.revision >= (options.seenRevision ?? 0)) return watch;
  const { position } = stream;
  const reportsCompaction = options.reportsCompaction === true;
  if (reportsCompaction && first?.type === "canceled" && first.reason === "compacted") return watch.endWith(first);
  void watch.close();
  if (first?.type === "created") {
    // The reader comes from another store. As after a compaction, it has to read the keys again.
    const [{ revision }, next] = [first, first.revision + 1];
    const revisions = { revision, compactRevision: next, resumeRevision: next };
    if (reportsCompaction) return watch.endWith({ type: "canceled", reason: "compacted", ...revisions });
    const message = `The last event is from another store, and this one is at revision ${revision}.`;
    const facts = { compact_revision: next };
    throw new ApiError("compacted", `${message} Read the keys again, and watch from ${next}.`, { position, facts });
  }
  if (first?.type !== "canceled") throw new ApiError("unavailable", "The node closed the watch.", { position });
  if (first.reason !== "compacted") throw new ApiError("overloaded", "The node has too many watches.", { position });
  throw storeRefusal({ reason: "compacted", compactRevision: first.compactRevision }, { position });
}

/**
 * Returns the revision of the last event that a watch has in `first..last`, 0 if there is none. Throws an `ApiError` as
 * `open` does, and if the signal ends the search.
 */
export async function lastEventUpTo(
  open: (options: WatchOptions) => Promise<StoreWatch>,
  options: WatchOptions,
  [first, last]: readonly [number, number],
): Promise<number> {
  const search = { from: { revision: first, events: 0 }, withPrevious: false, progressMs: promptProgressMs };
  const watch = await open({ ...options, ...search });
  try {
    for (let found = 0; ;) {
      const message = await watch.next();
      if (message === undefined || message.type === "canceled") {
        throw new ApiError("unavailable", "The node closed the watch.", { position: watch.position });
      }
      const revisions = message.type === "events" ? message.events.map(({ item }) => item.modRevision) : [];
      found = revisions.findLast((revision) => revision <= last) ?? found;
      if ((revisions.at(-1) ?? message.revision) >= last) return found;
    }
  } finally {
    void watch.close();
  }
}

/**
 * Opens a watch as a WebSocket with JSON messages, which costs nothing while there are no events. It ends with its node. The
 * client then opens another one after the last revision it has read.
 */
export async function openSocketWatch(
  cluster: ClusterClient,
  target: Target,
  options: Omit<WatchOptions, "signal">,
): Promise<Response> {
  const { node, consistency, bounds, from = present } = options;
  if (from.events > 0) throw new ApiError("invalid_header", "A WebSocket must start with a whole revision: use from.");
  const request = encodeWatchRequest({ ...requestOf(options, from.revision, "json"), fragment: false });
  return await cluster.subscribeSocket(target, { request, node, consistency, bounds });
}

export class StoreWatch {
  private readonly stream: MessageStream;
  private readonly cursor: WatchCursor;
  /** A message that has arrived behind the events that were returned last. */
  private ahead: SeenMessage | undefined;
  /** The store's revision at the start of the watch. */
  revision = 0;
  /** See `Sink.storages`. @internal */
  storages: string | undefined;

  constructor(stream: MessageStream, cursor: WatchCursor) {
    this.stream = stream;
    this.cursor = cursor;
  }

  /** See `MessageStream.position`. */
  get position(): Position {
    return this.stream.position;
  }

  /** The id of the last event read. A new watch from this id continues after it. */
  get id(): string {
    return idOf(this.cursor.point);
  }

  /**
   * Returns the next message, undefined after the last. Events that have already arrived come together. Throws an
   * `ApiError` if no node serves the watch for too long. A large message waits at its node until the isolate has memory for
   * it, and counts until it is returned.
   *
   * @param takeSlot what a large message waits for before that
   */
  async next(takeSlot?: () => Promise<void>): Promise<SeenMessage | undefined> {
    let share: Share | undefined;
    try {
      return await this.read(async (bytes, signal) => {
        await takeSlot?.();
        await reserve((share ??= isolate.memory().share("events")), answerCopies * bytes, signal);
      });
    } finally {
      share?.release();
    }
  }

  private async read(admit: Admit): Promise<SeenMessage | undefined> {
    let first = this.ahead;
    this.ahead = undefined;
    while (first === undefined) {
      const { done, value } = await this.stream.next(admit);
      if (done === true) return undefined;
      first = this.see(value);
    }
    if (first.type !== "events") return first;
    const events = [...first.events];
    let { revision } = first;
    for (let bytes = this.stream.takeArrived(); bytes !== undefined; bytes = this.stream.takeArrived()) {
      const message = this.see(bytes);
      if (message === undefined) continue;
      if (message.type !== "events") {
        this.ahead = message;
        break;
      }
      for (const event of message.events) events.push(event);
      ({ revision } = message);
    }
    return { type: "events", revision, events };
  }

  /** Returns what is new in a message. Undefined if that is nothing. */
  private see(bytes: Uint8Array): SeenMessage | undefined {
    const message = decodeSharedMessage(bytes);
    if (message === undefined) throw notUnderstood({ position: this.position });
    const seen = this.cursor.take(message);
    if (seen?.type === "created") ({ revision: this.revision, storages: this.storages } = seen);
    return seen;
  }

  /** Sets the only message of a watch that has not begun. */
  endWith(message: SeenMessage): this {
    this.revision = message.revision;
    this.ahead = message;
    return this;
  }

  async close(): Promise<void> {
    await this.stream.return();
  }
}

/** Waits until the share has this size, or the signal is aborted. */
async function reserve(share: Share, bytes: number, signal: AbortSignal): Promise<void> {
  if (bytes <= share.bytes) return;
  const sleep = (durationMs: number): Promise<void> => pause(durationMs).then(() => signal.throwIfAborted());
  // A message that fits passes larger ones, because the queue admits only a few hundred a second.
  if (share.fits(bytes)) share.hold(bytes);
  else await share.take(bytes, Number.POSITIVE_INFINITY, sleep).catch(() => undefined);
  share.keep();
}

function requestOf(options: WatchOptions, startRevision: number, format: WatchRequest["format"]): WatchRequest {
  const { key, rangeEnd, withPrevious = false, noPut = false, noDelete = false, progressMs = 0 } = options;
  const request = { format, key, rangeEnd, startRevision, withPrevious, noPut, noDelete, progressMs, fragment: true };
  return options.withIndex ? { ...request, withIndex: true } : request;
}

/**
 * The largest message that is decoded once for all watches. Larger ones are parts of the history, which each watch
 * reads for itself.
 */
const maxSharedBytes = 32 * 1024;
/**
 * How many decoded messages are kept. One is not enough, because the messages for watches of different keys alternate.
 */
const maxKept = 16;

/** The latest messages, which all watches of this Worker share. */
const kept: { readonly bytes: Uint8Array; readonly message: WatchMessage | undefined }[] = [];

/** Watches that receive the same bytes get the same object. Undefined if they are invalid. */
function decodeSharedMessage(bytes: Uint8Array): WatchMessage | undefined {
  if (bytes.length > maxSharedBytes) return decodeWatchMessage(bytes);
  const known = kept.find((decoded) => equalBytes(decoded.bytes, bytes));
  if (known !== undefined) return known.message;
  const message = decodeWatchMessage(bytes);
  if (kept.push({ bytes, message }) > maxKept) kept.shift();
  return message;
}
