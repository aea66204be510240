/** Keeps a transaction's calls of each key in the order in which they were made, while some wait for bytes or a schema. */

import type { KeyId } from "../base/key-id.ts";

interface Queue {
  /** Settles when the last call has ended. */
  readonly end: Promise<unknown>;
  /** Whether one of the calls runs a function of the program. */
  readonly hasUpdate: boolean;
}

export class CallOrder {
  readonly #queues = new Map<KeyId, Queue>();
  /** The number of update functions that have begun and not ended. */
  #functions = 0;
  /** The keys whose schema is checking a value. */
  readonly #checked = new Set<KeyId>();

  /** The keys with calls that have not ended. */
  keys(): KeyId[] {
    return [...this.#queues.keys()];
  }

  /** Runs a step that takes no time: at once, unless it must wait for earlier calls of its key. */
  step<Result>(id: KeyId, step: () => Result): Result | Promise<Result> {
    return this.#queues.has(id) && !this.mayBeNested(id) ? this.queue(id, async () => await step()) : step();
  }

  /** Runs a call after the earlier ones of its key. Later ones wait for it. */
  queue<Result>(id: KeyId, call: () => Promise<Result>, isUpdate = false): Promise<Result> {
    const earlier = this.#queues.get(id);
    const end = earlier?.end.then(call, call) ?? call();
    const queue = { end, hasUpdate: isUpdate || earlier?.hasUpdate === true };
    this.#queues.set(id, queue);
    const leave = (): void => void (this.#queues.get(id) === queue && this.#queues.delete(id));
    // The promise of `finally` would settle later, and a deletion that is not awaited would then count as unfinished work.
    end.then(leave, leave);
    return end;
  }

  /**
   * The function of an update may itself call the transaction, for example to list its collection. If that call waited for the
   * update, neither would end. A call does not show where it comes from, so none waits for an update while such a function runs.
   */
  mayBeNested(id: KeyId): boolean {
    return this.#functions > 0 && this.#queues.get(id)?.hasUpdate === true;
  }

  /** The async check of a schema may read its own key, for example in a list. So no read waits for a key during its check. */
  isChecking(id: KeyId): boolean {
    return this.#checked.has(id);
  }

  /** Runs the function of an update. */
  during(run: () => unknown): unknown {
    this.#functions += 1;
    return whenEnded(run, () => (this.#functions -= 1));
  }

  /** Runs the check of a schema, within the current call of its key. */
  check<Result>(id: KeyId, run: () => Result): Result {
    this.#checked.add(id);
    return whenEnded(run, () => this.#checked.delete(id));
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
