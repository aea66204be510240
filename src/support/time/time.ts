/** Pauses and deadlines of requests. */

import { backoffMs } from "./backoff.ts";

export function pause(durationMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, durationMs));
}

/**
 * Whether a promise settles without another event. It waits for some microtasks, because a promise of the runtime takes
 * a few even then.
 */
export async function settlesAtOnce(promise: Promise<unknown>, microtasks = 64): Promise<boolean> {
  const state = { isSettled: false };
  const settle = (): boolean => (state.isSettled = true);
  promise.then(settle, settle);
  for (let count = 0; count < microtasks && !state.isSettled; count += 1) await Promise.resolve();
  return state.isSettled;
}

/**
 * Waits for `work`, and returns undefined if it takes longer than `durationMs`. It cancels its timer, because an object
 * is billed while it has one.
 */
export async function awaitUpTo<Result>(work: Promise<Result>, durationMs: number): Promise<Result | undefined> {
  let end: (nothing: undefined) => void;
  const late = new Promise<undefined>((resolve) => void (end = resolve));
  // `setTimeout` fires at once for a longer delay, such as `Infinity`.
  const timer = setTimeout(() => end(undefined), Math.min(durationMs, 2 ** 31 - 1));
  try {
    return await Promise.race([work, late]);
  } finally {
    clearTimeout(timer);
  }
}

/** Like `awaitUpTo`, but after `durationMs` it throws the error that `giveUp` returns. */
export async function awaitOrThrow<Result>(
  work: Promise<Result>,
  durationMs: number,
  giveUp: () => Error,
): Promise<Result> {
  const ended = await awaitUpTo(
    work.then((result) => ({ result })),
    durationMs,
  );
  if (ended === undefined) throw giveUp();
  return ended.result;
}

/**
 * Runs `work` with a signal that aborts after the timeout. The timer of `AbortSignal.timeout` can't be canceled, and an
 * object is billed while it has a timer (Durable Objects docs, lifecycle, 2026-12). This timer ends with `work`, so
 * `work` must also read the body of a response.
 */
export async function withTimeout<Result>(
  timeoutMs: number,
  work: (signal: AbortSignal) => Promise<Result>,
  controller = new AbortController(),
): Promise<Result> {
  const abort = (): void =>
    controller.abort(new DOMException("The operation was aborted due to timeout", "TimeoutError"));
  const timer = setTimeout(abort, Math.max(1, timeoutMs));
  try {
    return await work(controller.signal);
  } finally {
    clearTimeout(timer);
  }
}

/** The end of a timeout that starts now, for a request of several steps. */
export class Deadline {
  private readonly endMs: number;

  constructor(timeoutMs: number) {
    this.endMs = Date.now() + timeoutMs;
  }

  /** Zero or less after the deadline. */
  get remainingMs(): number {
    return this.endMs - Date.now();
  }

  /** The timeout of the next step. It is positive, so that a late step fails with its own error. */
  get timeoutMs(): number {
    return Math.max(1, this.remainingMs);
  }
}

/** The pauses of one loop, by `backoffMs`. */
export class Backoff {
  private readonly firstMs: number;
  private readonly maxMs: number;
  private currentMs: number;

  constructor(firstMs: number, maxMs: number) {
    this.firstMs = firstMs;
    this.maxMs = maxMs;
    this.currentMs = firstMs;
  }

  /** Returns the next pause. `maxMs` limits the one after it, so a limit that rises lets the pauses double from there. */
  nextMs(maxMs = this.maxMs): number {
    const pauseMs = backoffMs(0, this.currentMs, Number.POSITIVE_INFINITY);
    this.currentMs = Math.min(maxMs, this.currentMs * 2);
    return pauseMs;
  }

  /** Waits for the next pause, but not beyond the deadline. */
  wait(deadline?: Deadline): Promise<void> {
    return pause(Math.max(0, Math.min(this.nextMs(), deadline?.remainingMs ?? Number.POSITIVE_INFINITY)));
  }

  reset(): void {
    this.currentMs = this.firstMs;
  }
}

/** How many characters or bytes a computation processes before it lets other events run. */
const breakAfter = 64 * 1024;

/** Decides when a long computation has to pause, so that other requests of this isolate come between its parts. */
export class YieldPoints {
  private size = 0;

  /** Call it after each part, with the size of the part. If it returns true, wait for `pause(0)`. */
  areDueAfter(size: number): boolean {
    this.size += size;
    if (this.size < breakAfter) return false;
    this.size = 0;
    return true;
  }
}

/** Maps many items, and lets other requests of this isolate run in between. `sizeOf` counts characters or bytes. */
export async function mapYielding<Item, Result>(
  items: Iterable<Item>,
  convert: (item: Item) => Result,
  sizeOf: (result: Result, item: Item) => number,
): Promise<Result[]> {
  const yields = new YieldPoints();
  const results: Result[] = [];
  for (const item of items) {
    const result = convert(item);
    results.push(result);
    if (yields.areDueAfter(sizeOf(result, item))) await pause(0);
  }
  return results;
}

export const dayMs = 86_400_000;
