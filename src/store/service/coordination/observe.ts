/** Reports the first waiter of a queue, and each change of it or its value. */

import { equalBytes } from "../../../support/bytes/compare.ts";
import type { Item } from "../../model/model.ts";
import type { WatchEvent } from "../../model/watch-model.ts";
import { answerCopies, isolate } from "../../../support/memory/memory.ts";
import { pause } from "../../../support/time/time.ts";
import { ApiError, hasCode } from "../../../group/base/errors.ts";
import { memoryOfEvents } from "../watch/event-memory.ts";
import { enterWatch, openWatch, type StoreWatch } from "../watch/store-watch.ts";
import type { WaitQueue } from "./wait-queue.ts";
import { waiterOf, type QueueMoment, type Waiter } from "./waiter.ts";

export interface Observed extends QueueMoment {
  /** Undefined if the queue is empty. */
  readonly first: Waiter | undefined;
  /** The first waiter's complete item. Present if this report comes from an event of the watch. */
  readonly item?: Item;
}

/** The pause after a watch has ended. */
const pauseMs = 100;
/**
 * A value up to this length needs no share of the isolate's memory, because the estimate for the observer's watch
 * includes it.
 */
const freeBytes = 1024;
/**
 * The events of a message up to this size need no share either, because the observers of one election use the same
 * copy.
 */
const freeMessageBytes = 32 * 1024;

/**
 * Yields the current first waiter, and then every value that it proclaims. A first waiter that is replaced at once may
 * be skipped. Ends when the signal aborts. Each value counts against the isolate's memory budget until the next value
 * replaces it, and `overloaded` is thrown if it does not fit.
 */
export async function* observe(queue: WaitQueue, signal: AbortSignal): AsyncGenerator<Observed, void> {
  const slot = enterWatch(queue.store.target, queue.span);
  const share = isolate.memory().share("retained");
  const release = (): void => {
    share.release();
    slot.release();
  };
  const changes = new Changes(queue, signal);
  try {
    while (!changes.isOver) {
      const observed = await changes.step();
      if (observed === undefined || signal.aborted) continue;
      const length = observed.first?.value.length ?? 0;
      const bytes = (length > freeBytes ? answerCopies * length : 0) + changes.pendingBytes;
      share.release();
      if (!share.fits(bytes)) throw new ApiError("overloaded", tooManyObservers);
      share.holdBeyond(0, bytes);
      // A reader that has left may never ask for the next value.
      signal.addEventListener("abort", release);
      yield observed;
      signal.removeEventListener("abort", release);
    }
  } finally {
    release();
    await changes.close();
  }
}

const tooManyObservers = "Other observers of large values are using the memory of this Worker.";

/**
 * The state of one observer. It advances by calls of `step`, because a loop that waits would keep earlier values in
 * memory.
 */
class Changes {
  private readonly queue: WaitQueue;
  private readonly signal: AbortSignal;
  /** The first waiter that was reported last. Null before the first report. */
  private told: Pick<Waiter, "key" | "modRevision"> | undefined | null = null;
  /** The last read of the queue. Undefined if it must be read again. */
  private readAt: QueueMoment | undefined;
  private watch: StoreWatch | undefined;
  /** The events that are still to be reported, the next one last. */
  private events: WatchEvent[] = [];
  private messageBytes = 0;

  constructor(queue: WaitQueue, signal: AbortSignal) {
    this.queue = queue;
    this.signal = signal;
  }

  get isOver(): boolean {
    return this.signal.aborted;
  }

  /**
   * The memory of the events that have not been reported yet. Even one such event keeps the whole message of the watch
   * in memory.
   */
  get pendingBytes(): number {
    return this.events.length > 0 && this.messageBytes > freeMessageBytes ? this.messageBytes : 0;
  }

  /** Returns undefined if the step has found no change. */
  async step(): Promise<Observed | undefined> {
    const { readAt, told } = this;
    if (readAt === undefined) return await this.readQueue();
    const event = this.events.pop();
    if (event === undefined) {
      await this.receive(readAt.revision + 1);
      return undefined;
    }
    // If the queue was empty, the event is that of its new first waiter, and is reported. Reading the queue again
    // instead would miss the values that this waiter has had meanwhile.
    if (told && !equalBytes(event.item.key, told.key)) return undefined;
    if (event.type === "delete") {
      await this.close();
      return undefined;
    }
    const item = { ...event.item, key: event.item.key.slice(), value: event.item.value?.slice() ?? null };
    this.told = { key: item.key, modRevision: item.modRevision };
    return { first: waiterOf(item), item, revision: item.modRevision, position: readAt.position };
  }

  /** Closes the watch. The next `step` then reads the queue again. */
  async close(): Promise<void> {
    const { watch } = this;
    [this.watch, this.readAt, this.events] = [undefined, undefined, []];
    await watch?.close();
  }

  private async readQueue(): Promise<Observed | undefined> {
    const { waiters, revision, position } = await this.queue.first();
    const [first] = waiters;
    const isNew = this.told === null || this.told?.modRevision !== first?.modRevision;
    this.told = first && { key: first.key.slice(), modRevision: first.modRevision };
    this.readAt = { revision, position };
    return isNew ? { first, revision, position } : undefined;
  }

  private async receive(startRevision: number): Promise<void> {
    this.watch ??= await this.open(startRevision);
    if (this.watch === undefined) return await this.close();
    const message = await this.watch.next();
    if (message?.type !== "events") return await this.close().then(() => pause(pauseMs));
    this.events = message.events.toReversed();
    this.messageBytes = memoryOfEvents(this.events);
  }

  private open(revision: number): Promise<StoreWatch | undefined> {
    const { queue, told, signal } = this;
    const span = told ? { key: told.key, rangeEnd: null } : queue.span;
    const options = { ...span, from: { revision, events: 0 }, isCounted: true, signal };
    return openWatch(queue.store.cluster, queue.store.target, options).catch((error: unknown) => {
      // The events were compacted, but the current state can still be read.
      if (signal.aborted || hasCode(error, "compacted")) return undefined;
      throw error;
    });
  }
}
