/**
 * Keeps a transaction's calls of each key in the order in which they were made, while some wait for bytes or a schema.
 *
 * Suppose that a transaction calls `tx.put("a", blob)` and then, without awaiting it, `tx.get("a")`. The put must first
 * read the blob, but the get should still see its value. So `TransactionRun` passes its calls through a queue for each
 * key.
 *
 * A strict queue could deadlock, because a write may wait for the program's own code: a stream, an async schema, or the
 * function of an update. That code may itself wait for a later read. So reads skip the queue while such a function
 * runs, or when the calls before them make no progress.
 */

import { warn } from "../base/arguments.ts";
import type { KeyId } from "../base/key-id.ts";
import { pause } from "../base/limit.ts";

interface Queue {
  /** Settles when the last call has ended. */
  readonly end: Promise<unknown>;
  /** Whether one of the calls runs a function of the program. */
  readonly hasUpdate: boolean;
}

/**
 * Waiting reads go ahead after two seconds without progress. A write that is only slow, such as a download or a schema that
 * asks a service, looks like one that waits for a read. If the read overtook it, the transaction could commit a wrong result,
 * whereas a needless wait only costs time. So the wait is long, and each chunk of a stream or check of a schema counts as progress.
 */
const tickMs = 50;
const maxIdleTicks = 40;
const overtaken =
  "A read in a transaction did not wait for an earlier write of its key, because that write was waiting for a stream or a promise. Await the write before you read its key.";

export class CallOrder {
  readonly #queues = new Map<KeyId, Queue>();
  /** The number of update functions that have begun and not ended. */
  #functions = 0;
  /** The keys whose schema is checking a value. */
  readonly #checked = new Set<KeyId>();
  /** The reads that wait for earlier calls. Each is the function that ends its wait. */
  readonly #reads = new Set<() => void>();
  /**
   * The library's own pending work, such as requests. It ends whatever the program does, so waiting for it can't
   * deadlock.
   */
  readonly #work = new Set<Promise<unknown>>();
  /** The ticks since a call last made progress. Undefined while they are not counted. */
  #idleTicks: number | undefined;

  /** The keys with calls that have not ended. */
  keys(): KeyId[] {
    return [...this.#queues.keys()];
  }

  /** Runs a synchronous step of a call. It runs at once, unless it must wait for earlier calls of its key. */
  step<Result>(id: KeyId, step: () => Result): Result | Promise<Result> {
    return this.#queues.has(id) && !this.mayBeNested(id) ? this.queue(id, async () => await step()) : step();
  }

  /**
   * Runs a read after the earlier calls of its key, unless they wait for the program. The async check of a schema may read
   * its own key, for example in a list. So no read waits for a key during its check.
   */
  read<Result>(id: KeyId, read: () => Result): Result | Promise<Result> {
    if (!this.#queues.has(id) || this.mayBeNested(id) || this.#checked.has(id)) return read();
    return new Promise((resolve) => {
      const run = (): void => {
        if (this.#reads.delete(run)) resolve(read());
      };
      this.#reads.add(run);
      void this.queue(id, () => Promise.resolve(run()));
      if (this.#idleTicks === undefined) void this.#releaseReads();
      else this.noteProgress();
    });
  }

  /**
   * Registers pending work of the library, such as a request or the reading of a blob. Until that work ends, waiting
   * reads stay in their queues, however long it takes.
   */
  working<Result>(work: Promise<Result>): Promise<Result> {
    const end = (): void => {
      this.#work.delete(work);
      this.noteProgress();
    };
    this.#work.add(work);
    work.then(end, end);
    return work;
  }

  /**
   * Lets all waiting reads go ahead if no call makes progress although the library has no pending work. The calls then
   * wait for a promise or a stream of the program. That may itself wait for any of the reads, even for an earlier one,
   * as with a loader that batches reads.
   */
  async #releaseReads(): Promise<void> {
    this.#idleTicks = 0;
    while (this.#reads.size > 0 && (this.#idleTicks < maxIdleTicks || this.#work.size > 0)) {
      this.#idleTicks += 1;
      await (this.#work.size > 0 ? Promise.allSettled(this.#work) : pause(tickMs, undefined));
    }
    this.#idleTicks = undefined;
    if (this.#reads.size > 0) warn(overtaken);
    for (const run of this.#reads) run();
  }

  /** Begins the wait of the reads anew. */
  noteProgress(): void {
    this.#idleTicks &&= 0;
  }

  /** Runs a call after the earlier ones of its key. Later ones wait for it. */
  queue<Result>(id: KeyId, call: () => Promise<Result>, isUpdate = false): Promise<Result> {
    const earlier = this.#queues.get(id);
    const end = earlier?.end.then(call, call) ?? call();
    const queue = { end, hasUpdate: isUpdate || earlier?.hasUpdate === true };
    this.#queues.set(id, queue);
    const leave = (): void => {
      if (this.#queues.get(id) === queue) this.#queues.delete(id);
      this.noteProgress();
    };
    // The promise of `finally` would settle later, and a deletion that is not awaited would then count as unfinished work.
    end.then(leave, leave);
    return end;
  }

  /**
   * Whether a call of this key may come from within the function of an update, in which case it must not wait in the
   * queue. That function may itself call the transaction, for example to list its collection. If the call waited for
   * the update, neither would end. A call does not show where it comes from, so no call waits for an update while such
   * a function runs.
   */
  mayBeNested(id: KeyId): boolean {
    return this.#functions > 0 && this.#queues.get(id)?.hasUpdate === true;
  }

  /** Runs the function of an update. */
  during(run: () => unknown): unknown {
    this.#functions += 1;
    return whenEnded(run, () => (this.#functions -= 1));
  }

  /** Runs the check of a schema, within the current call of its key. */
  check<Result>(id: KeyId, run: () => Result): Result {
    this.#checked.add(id);
    return whenEnded(run, () => {
      this.#checked.delete(id);
      this.noteProgress();
    });
  }
}

/** Calls `end` at once after a synchronous function, so that no other call can find it running. */
function whenEnded<Result>(run: () => Result, end: () => unknown): Result {
  let result: Result | undefined;
  try {
    return (result = run());
  } finally {
    if (result instanceof Promise) result.then(end, end);
    else end();
  }
}
