/**
 * Runs the same code with transactions that are synchronous, or that last while a method awaits promises.
 *
 * Most methods of a user's class are synchronous, and run in a cheap synchronous transaction. A method that awaits
 * needs an asynchronous one, which keeps all other events from the object. The library's code around a method should
 * not exist twice for that. So it is written as generators, `Steps`, which yield where they need a transaction or a
 * wait. `Runner.now` takes the steps synchronously, and throws `MustAwait` at the first wait. The caller then starts
 * again with `Runner.later`.
 */

/** Code that yields where it begins a transaction, and where it awaits. */
export type Steps<Result> = Generator<Step, Result, unknown>;

type Step =
  | { readonly attempt: Steps<unknown> }
  | Awaiting
  /** Lets work that was started without an `await` continue, until it has stopped making progress. */
  | { readonly progress: () => number }
  /** Waits for a later event, before which other objects can run. */
  | { readonly event: Promise<unknown> };

interface Awaiting {
  readonly promise: PromiseLike<unknown>;
  /** Grows while the code behind the promise is at work. */
  readonly progress: () => number;
  /**
   * Called when `progress` has not grown for too long. Returns true if it has removed an obstacle, so that waiting goes
   * on.
   */
  readonly unblock: () => boolean;
}

export interface Transactions {
  /** Undoes all writes of `work` if it throws. */
  attempt<Result>(work: () => Result): Result;
  /** The same for work that awaits. No other event may reach the object until it has ended. */
  attemptAsync<Result>(work: () => Promise<Result>): Promise<Result>;
}

/** Thrown by `Runner.now` for steps that only `Runner.later` can take. All that they have written is undone. */
export class MustAwait extends Error {
  override readonly name = "MustAwait";
}

export class WaitsForOutside extends TypeError {}

/**
 * A method may await only promises that settle through microtasks, and nothing shows whether a promise will. So it
 * counts as waiting for the outside after this many microtasks without progress. An ORM with an async interface takes
 * only some dozens from one statement to the next.
 */
export const maxIdleMicrotasks = 100_000;
/**
 * Work that a method has started without awaiting it counts as ended after this many microtasks without progress. Until
 * then that work sees the replaced clock and globals of its call. Each call that can have such work waits for this
 * whole number of microtasks.
 */
export const quietMicrotasks = 1000;

/** Undoes all that the steps write if they throw. */
export function* attempt<Result>(steps: Steps<Result>): Steps<Result> {
  return (yield { attempt: steps }) as Result;
}

/**
 * Runs the steps and then undoes their writes. `mayHaveWritten` is called after the steps, and the rollback is skipped
 * if it returns false.
 */
export function* undone<Result>(steps: Steps<Result>, mayHaveWritten = (): boolean => true): Steps<Result> {
  const results: Result[] = [];
  function* andUndo(): Steps<Result> {
    const result = yield* steps;
    if (!mayHaveWritten()) return result;
    results.push(result);
    throw new Undo();
  }
  try {
    return yield* attempt(andUndo());
  } catch (error) {
    if (!(error instanceof Undo)) throw error;
    return results[0] as Result;
  }
}

class Undo extends Error {}

export class Runner {
  /** Whether `later` is at work. */
  canAwait = false;
  private last: Promise<unknown> = Promise.resolve();
  private readonly transactions: Transactions;
  private readonly save: () => () => void;
  private readonly hasSearches: () => boolean;

  /**
   * @param save is called when a transaction begins. It returns a function, which is called if the transaction is
   * undone
   */
  constructor(transactions: Transactions, save: () => () => void, hasSearches: () => boolean) {
    this.transactions = transactions;
    this.save = save;
    this.hasSearches = hasSearches;
  }

  attempt<Result>(work: () => Result): Result {
    const restore = this.save();
    return this.transactions.attempt(() => {
      try {
        return work();
      } catch (error) {
        this.undoing(restore);
        throw error;
      }
    });
  }

  undone<Result>(work: () => Result): Result {
    const results: Result[] = [];
    try {
      return this.attempt(() => {
        results.push(work());
        throw new Undo();
      });
    } catch (error) {
      if (!(error instanceof Undo)) throw error;
      return results[0] as Result;
    }
  }

  now<Result>(steps: Steps<Result>): Result {
    let next = steps.next();
    while (next.done !== true) {
      const step = next.value;
      let result: unknown;
      try {
        if (!("attempt" in step)) throw new MustAwait();
        result = this.attempt(() => this.now(step.attempt));
      } catch (error) {
        if (!(error instanceof MustAwait)) {
          next = steps.throw(error);
          continue;
        }
        steps.return(undefined as Result);
        throw error;
      }
      next = steps.next(result);
    }
    return next.value;
  }

  /** Steps that were passed before end first. */
  later<Result>(steps: Steps<Result>): Promise<Result> {
    const result = this.last.then(() => this.take(steps));
    this.last = Promise.allSettled([result]).then(() => undefined);
    return result;
  }

  private async take<Result>(steps: Steps<Result>): Promise<Result> {
    let next = steps.next();
    while (next.done !== true) {
      const step = next.value;
      const taken = "attempt" in step ? this.attemptLater(step.attempt) : waitFor(step);
      next = await taken.then(
        (result) => steps.next(result),
        (error: unknown) => steps.throw(error),
      );
    }
    return next.value;
  }

  /**
   * A full-text index whose creation is undone stays in SQLite's transaction, and fails it when it writes what it has in memory.
   * A savepoint makes it write that now.
   */
  private undoing(restore: () => void): void {
    if (this.hasSearches()) this.transactions.attempt(() => undefined);
    restore();
  }

  private attemptLater(steps: Steps<unknown>): Promise<unknown> {
    return this.transactions.attemptAsync(async () => {
      const [restore, { canAwait }] = [this.save(), this];
      this.canAwait = true;
      try {
        return await this.take(steps);
      } catch (error) {
        this.undoing(restore);
        throw error;
      } finally {
        this.canAwait = canAwait;
      }
    });
  }
}

/** Waits with microtasks, until `progress` has stood still for long. */
export async function quiet(progress = (): number => 0, microtasks = quietMicrotasks): Promise<void> {
  for (let [idle, seen] = [0, progress()]; idle < microtasks; idle += 1) {
    await Promise.resolve();
    if (progress() !== seen) [idle, seen] = [0, progress()];
  }
}

/**
 * Takes a step that waits. It then lets the remaining code end, even after an error, or that would write into the next
 * call.
 */
async function waitFor(step: Exclude<Step, { attempt: unknown }>): Promise<unknown> {
  if ("event" in step) return await step.event;
  try {
    return "promise" in step ? await settled(step) : undefined;
  } finally {
    await quiet(step.progress);
  }
}

/** Waits with microtasks alone, so that no code of any other object runs meanwhile. */
async function settled({ promise, progress, unblock }: Awaiting): Promise<unknown> {
  const state = { isSettled: false };
  const settle = (): void => void (state.isSettled = true);
  promise.then(settle, settle);
  for (let [idle, seen] = [0, progress()]; !state.isSettled; idle += 1) {
    await Promise.resolve();
    if (progress() !== seen) [idle, seen] = [0, progress()];
    if (idle >= maxIdleMicrotasks && unblock()) idle = 0;
    if (idle < maxIdleMicrotasks) continue;
    throw new WaitsForOutside(
      "A replicated method can only await its own storage. Call other services with this.after().",
    );
  }
  return await promise;
}
