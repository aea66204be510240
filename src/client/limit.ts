/** Signals that end with another signal, or after a time. */

/** A timer with a longer delay fires at once. */
const maxTimerMs = 2 ** 31 - 1;

/** The option may be text, because it often comes from a variable. */
export function timeoutOf({ timeoutMs }: { readonly timeoutMs?: unknown }, defaultMs: number): number {
  return Number(timeoutMs ?? defaultMs);
}

export class Limit {
  readonly #controller = new AbortController();
  readonly #outer: AbortSignal | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;

  /** Call `release` when the work is done. */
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

  /** From now on only the other signal counts. */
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

/** Ends early when the signal is aborted. */
export async function pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
  const limit = new Limit(signal, ms);
  if (!limit.isOver) await new Promise((resolve) => limit.signal.addEventListener("abort", resolve));
}

/** The pause before the next attempt, which doubles with each retry. Jitter keeps clients from returning together. */
export function backoffMs(retries: number, firstMs: number, maxMs: number, minMs = 0): number {
  return Math.max(Math.min(firstMs * 2 ** retries, maxMs), minMs) * (0.5 + Math.random() / 2);
}
