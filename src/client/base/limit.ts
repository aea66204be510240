/**
 * Signals that end with another signal, or after a time.
 *
 * The owner of a `Limit` releases it when the work is done, which removes the timer and the listener on the outer
 * signal.
 */

/** A timer with a longer delay fires at once. */
const maxTimerMs = 2 ** 31 - 1;

/** Returns the option `timeoutMs` as a number. It may be text, because it often comes from an environment variable. */
export function timeoutOf({ timeoutMs }: { readonly timeoutMs?: unknown }, defaultMs: number): number {
  return Number(timeoutMs ?? defaultMs);
}

export class Limit {
  readonly #controller = new AbortController();
  readonly #outer: AbortSignal | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(outer: AbortSignal | undefined, ms?: number) {
    // Vue wraps objects in proxies, which have no private members, but leaves a sealed object and its parts alone.
    Object.seal(this);
    this.#outer = outer;
    if (ms !== undefined) this.#abortIn(ms);
    outer?.addEventListener("abort", this.abort);
    if (outer?.aborted === true) this.abort();
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  get isOver(): boolean {
    return this.signal.aborted;
  }

  readonly abort = (reason?: unknown): void => {
    this.#controller.abort(reason instanceof Error ? reason : this.#outer?.reason);
    this.release();
  };

  /** Cancels the timer. The outer signal can still abort this one. */
  stopClock(): void {
    if (this.#timer !== undefined) clearTimeout(this.#timer);
  }

  release(): void {
    this.stopClock();
    this.#outer?.removeEventListener("abort", this.abort);
  }

  #abortIn(ms: number): void {
    const next = ms > maxTimerMs ? () => this.#abortIn(ms - maxTimerMs) : this.abort;
    this.#timer = setTimeout(next, Math.min(ms, maxTimerMs));
  }
}

/**
 * Waits until `ms` have passed or the signal aborts, and then returns undefined. In a Worker, the timer belongs to the
 * request that calls this function.
 *
 * @param start receives a function that ends the wait early, with a value to return. Another request may call that
 * function too.
 */
export async function pause<Value = undefined>(
  ms: number,
  signal: AbortSignal | undefined,
  start?: (resolve: (value: Value) => void) => unknown,
): Promise<Value | undefined> {
  const limit = new Limit(signal, ms);
  const value = await new Promise<Value | undefined>((resolve) => {
    limit.signal.addEventListener("abort", () => resolve(undefined));
    if (limit.isOver) resolve(undefined);
    start?.(resolve);
  });
  limit.release();
  return value;
}

/**
 * Returns the result of `work`. If the signal aborts first, it returns the result of `instead`, and the work continues
 * unobserved.
 */
export async function unlessAborted<Result>(
  work: Promise<Result>,
  signal: AbortSignal | undefined,
  instead: () => Result | Promise<Result>,
): Promise<Result> {
  const limit = new Limit(signal);
  const aborted = new Promise((resolve) => {
    limit.signal.addEventListener("abort", resolve);
    if (limit.isOver) resolve(undefined);
  });
  try {
    return await Promise.race([work, aborted.then(instead)]);
  } finally {
    limit.release();
  }
}
