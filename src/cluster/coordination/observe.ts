/** Reports the first waiter of a queue, and each change of it or its value. */

import { equalBytes } from "../../bytes/compare.ts";
import type { Item, KeySpan, WatchEvent } from "../../kv/model.ts";
import { answerCopies, isolate } from "../../support/memory.ts";
import { pause } from "../../support/time.ts";
import { ApiError, hasCode } from "../errors.ts";
import type { StoreClient } from "../store/store.ts";
import { enterWatch, openWatch } from "../watch/store-watch.ts";
import { waiterOf, type QueueMoment, type Waiter, type WaitQueue } from "./wait-queue.ts";

export interface Observed extends QueueMoment {
  /** Undefined if the queue is empty. */
  readonly first: Waiter | undefined;
  /** Its whole key, if an event has brought that. */
  readonly item?: Item;
}

/** The pause after a watch has ended. */
const pauseMs = 100;
/** A value up to this length counts with the watch of its observer. */
const freeBytes = 1024;

/**
 * Yields the current first waiter, and then every value that it proclaims. First waiters that are replaced at once may be
 * skipped. Ends with the signal. Throws `overloaded` if the isolate has no memory for a value, which stays until the next one.
 */
export async function* observe(queue: WaitQueue, signal: AbortSignal): AsyncGenerator<Observed, void> {
  const slot = enterWatch(queue.store.target, queue.span);
  const share = isolate.memory().share("observers");
  const release = (): void => {
    share.release();
    slot.release();
  };
  try {
    for await (const observed of changesOf(queue, signal)) {
      if (signal.aborted) return;
      const length = observed.first?.value.length ?? 0;
      share.release();
      if (length > freeBytes) {
        if (!share.fits(answerCopies * length)) throw new ApiError("overloaded", tooManyObservers);
        share.hold(answerCopies * length);
        share.keep();
      }
      // A reader that has left may never ask for the next value.
      signal.addEventListener("abort", release);
      yield observed;
      signal.removeEventListener("abort", release);
    }
  } finally {
    release();
  }
}

const tooManyObservers = "Other observers of large values are using the memory of this Worker.";

async function* changesOf(queue: WaitQueue, signal: AbortSignal): AsyncGenerator<Observed, void> {
  let told: Waiter | undefined | null = null;
  while (!signal.aborted) {
    const { waiters: found, revision, position } = await queue.first();
    const [first] = found;
    if (told === null || told?.modRevision !== first?.modRevision) yield { first, revision, position };
    told = first;
    const span = first === undefined ? queue.span : { key: first.key, rangeEnd: null };
    for await (const { type, item } of eventsFrom(queue.store, span, revision + 1, signal)) {
      // The first key of an empty queue is its first waiter. Another read would miss the values that it has had meanwhile.
      if (told !== undefined && !equalBytes(item.key, told.key)) continue;
      if (type === "delete") break;
      told = waiterOf(item);
      yield { first: told, item, revision: item.modRevision, position };
    }
  }
}

/** Yields events until the watch ends, and then pauses. The caller must read the queue again. */
async function* eventsFrom(
  store: StoreClient,
  span: KeySpan,
  revision: number,
  signal: AbortSignal,
): AsyncGenerator<WatchEvent, void> {
  const options = { ...span, from: { revision, events: 0 }, isCounted: true, signal };
  const watch = await openWatch(store.cluster, store.target, options).catch((error: unknown) => {
    // The events were compacted, but the current state can still be read.
    if (signal.aborted || hasCode(error, "compacted")) return undefined;
    throw error;
  });
  if (watch === undefined) return;
  try {
    for (let message = await watch.next(); message?.type === "events"; message = await watch.next()) {
      yield* message.events;
    }
  } finally {
    await watch.close();
  }
  await pause(pauseMs);
}
