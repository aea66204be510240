/**
 * Waits until a waiter is admitted, by watching the deletions ahead of it.
 *
 * Far back in the queue of a lock, a waiter watches one key at any node. Near the front it watches at the leader, which
 * knows first that the lock is free.
 */

import { equalBytes } from "../../../support/bytes/compare.ts";
import type { KeySpan } from "../../model/model.ts";
import type { WatchEvent } from "../../model/watch-model.ts";
import { oneKey } from "../../model/operations.ts";
import { pause } from "../../../support/time/time.ts";
import { ApiError, ignoring } from "../../../group/base/errors.ts";
import { openWatch, type StoreWatch } from "../watch/store-watch.ts";
import type { RequestLease } from "./request-lease.ts";
import type { WaitQueue } from "./wait-queue.ts";
import type { QueueMoment, Rank, Waiter } from "./waiter.ts";

/** The pause after a watch has ended without an event. */
const pauseMs = 100;

const deletions = { noPut: true, isCounted: true } as const;

/**
 * How long the leader may take to open a watch. It has just responded to a read, so after this time the waiter watches
 * at another node.
 */
const leaderOpeningMs = 1000;

/**
 * Waits until the waiter is first in the queue, and returns that moment. `isFresh` says that the lease `own`, which the
 * request has created, is known to have its whole TTL left. Returns undefined if the waiter is gone, for example with
 * its lease. Throws the signal's reason, and an `ApiError` if the store does not respond.
 */
export async function untilFirst(
  queue: WaitQueue,
  waiter: Waiter,
  own: RequestLease | undefined,
  signal: AbortSignal,
): Promise<(QueueMoment & { readonly isFresh?: boolean }) | undefined> {
  const { token } = waiter;
  for (;;) {
    signal.throwIfAborted();
    const rank = await unlessAborted(queue.rank(token), signal);
    if (!isRankOf(rank, waiter)) return undefined;
    const [previous, second = previous] = rank.before;
    if (previous === undefined || second === undefined) return rank;
    const isNear = rank.ahead === rank.before.length;
    if (isNear) own?.addMargin();
    const outcome = isNear ? await unlessAborted(watchAtLeader(queue, waiter, rank, signal), signal) : undefined;
    if (outcome === "gone") return undefined;
    if (outcome === undefined) {
      // Each waiter watches one key, so a deletion in a long queue wakes few clients. Far back, that is the key two
      // places ahead. The waiter then wakes one handover early, in time to add the margin to its lease (see `RequestLease`)
      // and to move its watch to the leader.
      const watched = oneKey((isNear ? previous : second).key);
      if (!(await awaitDeletions(queue, watched, rank, signal)) || own === undefined || rank.ahead > 1) continue;
    } else if (own === undefined || (await unlessAborted(own.isFresh(), signal))) return { ...outcome, isFresh: true };
    const renewed = await unlessAborted(queue.renew({ token }), signal);
    if (renewed === undefined || renewed.ahead === 0) return renewed && { ...renewed, isFresh: true };
  }
}

/** Like `untilFirst`, for a queue whose oldest `slots` waiters are admitted. */
export async function untilAdmitted(
  queue: WaitQueue,
  waiter: Waiter,
  slots: number,
  signal: AbortSignal,
): Promise<QueueMoment | undefined> {
  for (;;) {
    signal.throwIfAborted();
    const rank = await unlessAborted(queue.rank(waiter.token), signal);
    if (!isRankOf(rank, waiter)) return undefined;
    if (rank.ahead < slots) return rank;
    let { ahead } = rank;
    await awaitDeletions(queue, { ...queue.span, withPrevious: true }, rank, signal, ({ item, previous }) => {
      // If a compaction has removed the previous item, the deletion counts, and the next read decides.
      if ((previous?.createRevision ?? 0) <= waiter.token) ahead -= 1;
      return ahead < slots || equalBytes(item.key, waiter.key);
    });
  }
}

/**
 * Whether the rank is that of this waiter. A rank is looked up by the waiter's fencing token, and after a forced
 * recovery that token may belong to another key.
 */
export function isRankOf(rank: Rank, { key }: Waiter): boolean {
  return rank.waiter !== undefined && equalBytes(rank.waiter.key, key);
}

/** Watches at any node until `isEnough` accepts a deletion. Returns false if the watch ends first. */
async function awaitDeletions(
  { store }: WaitQueue,
  watched: KeySpan & { readonly withPrevious?: boolean },
  rank: Rank,
  signal: AbortSignal,
  isEnough: (event: WatchEvent) => boolean = () => true,
): Promise<boolean> {
  const from = { revision: rank.revision + 1, events: 0 };
  const opened = openWatch(store.cluster, store.target, { ...watched, ...deletions, from, signal });
  // If the events were compacted, the current state can still be read.
  const watch = await unlessAborted(opened, signal).catch(ignoring("compacted"));
  if (watch === undefined) return false;
  try {
    for (;;) {
      const message = await unlessAborted(watch.next(), signal);
      if (message?.type !== "events") break;
      if (message.events.some(isEnough)) return true;
    }
    await unlessAborted(pause(pauseMs), signal);
    return false;
  } finally {
    await watch.close();
  }
}

/**
 * Watches the deletions in the queue at the leader, which knows them first. Returns a moment at which the waiter
 * existed, and the waiters in `rank.before` were gone. Returns undefined if the watch fails.
 */
async function watchAtLeader(
  { store, span }: WaitQueue,
  waiter: Waiter,
  rank: Rank,
  signal: AbortSignal,
): Promise<QueueMoment | "gone" | undefined> {
  const from = { revision: rank.revision + 1, events: 0 };
  const atLeader = { node: rank.position.node, endsWithNode: true, withIndex: true } as const;
  const target = { ...store.target, timeoutMs: leaderOpeningMs };
  let watch: StoreWatch | undefined;
  try {
    watch = await openWatch(store.cluster, target, { ...span, ...atLeader, ...deletions, from, signal });
    for (let { before } = rank; ;) {
      const message = await watch.next();
      if (message?.type === "events") {
        const isDeleted = ({ key }: Waiter): boolean => message.events.some(({ item }) => equalBytes(item.key, key));
        if (isDeleted(waiter)) return "gone";
        before = before.filter((one) => !isDeleted(one));
      } else if (message?.type !== "progress") return undefined;
      else if (before.length === 0) {
        // Only a progress message shows that all events of the revision have arrived. It also has the log index, with
        // which the new holder's stale reads include the writes of the previous holder.
        const { revision, index = 0 } = message;
        return index === 0 ? undefined : { revision, position: { ...watch.position, index: String(index) } };
      }
    }
  } catch (error) {
    if (error instanceof ApiError) return undefined;
    throw error;
  } finally {
    await watch?.close();
  }
}

/** Awaits a promise, and throws the signal's reason if that comes first. The work behind the promise may continue. */
async function unlessAborted<Value>(promise: Promise<Value>, signal: AbortSignal): Promise<Value> {
  const stop = Promise.withResolvers<never>();
  const abort = (): void => stop.reject(signal.reason as Error);
  signal.addEventListener("abort", abort, { once: true });
  if (signal.aborted) abort();
  try {
    return await Promise.race([promise, stop.promise]);
  } finally {
    signal.removeEventListener("abort", abort);
  }
}
