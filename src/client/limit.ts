/** Signals that end with another signal, or after a time. */

/** A timer with a longer delay fires at once. */
const maxTimerMs = 2 ** 31 - 1;

export class Limit {
  private readonly controller = new AbortController();
  private readonly outer: AbortSignal | undefined;
  private timer: ReturnType<typeof setTimeout> | undefined;

  /** Call `release` when the work is done. */
  constructor(outer: AbortSignal | undefined, ms?: number) {
    this.outer = outer;
    if (ms !== undefined) this.abortIn(ms);
    outer?.addEventListener("abort", this.abort);
    if (outer?.aborted === true) this.abort();
  }

  get signal(): AbortSignal {
    return this.controller.signal;
  }

  get isOver(): boolean {
    return this.signal.aborted;
  }

  readonly abort = (reason?: unknown): void => {
    this.controller.abort(reason instanceof Error ? reason : this.outer?.reason);
    this.release();
  };

  /** From now on only the other signal counts. */
  stopClock(): void {
    if (this.timer !== undefined) clearTimeout(this.timer);
  }

  release(): void {
    this.stopClock();
    this.outer?.removeEventListener("abort", this.abort);
  }

  private abortIn(ms: number): void {
    const next = ms > maxTimerMs ? () => this.abortIn(ms - maxTimerMs) : this.abort;
    this.timer = setTimeout(next, Math.min(ms, maxTimerMs));
  }
}

/** Ends early when the signal is aborted. */
export async function pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
  const limit = new Limit(signal, ms);
  if (!limit.isOver) await new Promise((resolve) => limit.signal.addEventListener("abort", resolve));
}
