/**
 * Lets the calls of a transaction take effect in the order in which they were made, key by key.
 *
 * A function may write `Promise.all([tx.put(key, blob), tx.get(key)])`. The put is asynchronous, because it must first
 * read the blob, but the get should still see its value. So `TransactionRun` passes its calls through a queue for each
 * key.
 *
 * A write may wait for the program's own code: a stream, an async schema, or the function of an update. If that code
 * waits for a later call of the same key, neither ends, and the transaction fails at its `timeoutMs`. A call does not
 * show where it comes from, unless that code is still on the stack. So only the reads that it makes before its first
 * `await` skip the queue.
 */

import type { KeyId } from "../base/key-id.ts";

export class CallOrder {
  /** For each key, its last call, and whether that call was made before an earlier one had ended. */
  readonly #queues = new Map<KeyId, { readonly end: Promise<unknown>; readonly isBehind: boolean }>();
  /** The keys whose current calls are on the stack. */
  readonly #running: KeyId[] = [];

  keys(): KeyId[] {
    return [...this.#queues.keys()];
  }

  /** A key with a call that has not ended. Keys with several calls come first, because a circular wait has one. */
  blockedKey(): KeyId | undefined {
    return this.keys().find((id) => this.#queues.get(id)?.isBehind) ?? this.keys()[0];
  }

  /** Runs a synchronous step of a call. It runs at once, unless it must wait for earlier calls of its key. */
  step<Result>(id: KeyId, step: () => Result): Result | Promise<Result> {
    return this.#queues.has(id) ? this.queue(id, async () => await step()) : step();
  }

  /** Like `step`, but a read that is part of the key's current call runs at once. */
  read<Result>(id: KeyId, read: () => Result): Result | Promise<Result> {
    return this.#running.includes(id) ? read() : this.step(id, read);
  }

  /** Runs a call after the earlier ones of its key. Later ones wait for it, even if the call itself makes them. */
  queue<Result>(id: KeyId, call: () => Promise<Result>): Promise<Result> {
    const earlier = this.#queues.get(id);
    let begin = (): void => {};
    const end = new Promise<Result>((resolve, reject) => {
      begin = () => void this.during(id, async () => await call()).then(resolve, reject);
    });
    this.#queues.set(id, { end, isBehind: earlier !== undefined });
    const leave = (): void => {
      if (this.#queues.get(id)?.end === end) this.#queues.delete(id);
    };
    end.then(leave, leave);
    if (earlier === undefined) begin();
    else earlier.end.then(begin, begin);
    return end;
  }

  /** Runs code of the program, such as the function of an update, as a part of the key's current call. */
  during<Result>(id: KeyId, run: () => Result): Result {
    this.#running.push(id);
    try {
      return run();
    } finally {
      this.#running.pop();
    }
  }
}
