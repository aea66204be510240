/** Waits until a waiter is the first one in its queue. */

import { pause } from "../../support/time.ts";
import { ignoring } from "../errors.ts";
import type { StoreClient } from "../store/store.ts";
import { openWatch } from "../watch/store-watch.ts";
import type { Waiter, Rank, WaitQueue } from "./wait-queue.ts";

/** The pause after a watch has ended without an event. */
const pauseMs = 100;
/** Each earlier waiter takes at least this long to leave, and the next client to notice. */
const minTurnMs = 3;
/** For the case that all earlier waiters leave at once. */
const maxFirstPauseMs = 3000;

/**
 * Returns its rank when the waiter was first. Undefined if the waiter is gone, for example with its lease. Each waiter watches
 * only the one before it, so a waiter that leaves wakes only one client. Throws the signal's reason, and an `ApiError` if the
 * store does not respond.
 *
 * @param ahead how many waiters were earlier. With many, there is time before the watch has to begin. So when very many
 *   clients begin to wait at once, their watches begin one after the other, and the nodes serve others in between.
 */
export async function untilFirst(
  queue: WaitQueue,
  { token }: Waiter,
  ahead: number,
  signal: AbortSignal,
): Promise<Rank | undefined> {
  await unlessAborted(pause(Math.min((ahead - 1) * minTurnMs, maxFirstPauseMs)), signal);
  for (;;) {
    signal.throwIfAborted();
    const rank = await unlessAborted(queue.rank(token), signal);
    if (rank.waiter === undefined) return undefined;
    if (rank.before === undefined) return rank;
    await untilDeleted(queue.store, rank.before.key, rank.revision + 1, signal);
  }
}

/** Returns when a key that existed before this revision may have been deleted. */
async function untilDeleted(store: StoreClient, key: Uint8Array, revision: number, signal: AbortSignal): Promise<void> {
  const from = { revision, events: 0 };
  const opened = openWatch(store.cluster, store.target, { key, rangeEnd: null, from, noPut: true, signal });
  // If the events were compacted, the current state can still be read.
  const watch = await unlessAborted(opened, signal).catch(ignoring("compacted"));
  if (watch === undefined) return;
  try {
    const message = await unlessAborted(watch.next(), signal);
    if (message?.type !== "events") await unlessAborted(pause(pauseMs), signal);
  } finally {
    await watch.close();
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
