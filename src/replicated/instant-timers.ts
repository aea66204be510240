/** Runs the timers without a delay that a call starts between its microtasks, so that their code still belongs to the call. */

import { quiet, quietMicrotasks } from "./steps.ts";

/** Code that polls for the outside would never end. */
const maxInstantTimers = 10_000;

export interface TimerObserver {
  /** Grows while the code of the call is at work. */
  readonly progress: () => number;
  /** Called when a timer starts or fires. */
  readonly yielded: () => void;
}

/** Has the methods that libraries call on a timer of Node. */
export class InstantTimer {
  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}

/** Schedulers such as Effect's yield this way. An error would leave them stuck, for all objects of the isolate. */
export class InstantTimers {
  private started = 0;
  private isRunning = false;
  private readonly open = new Map<unknown, () => void>();
  private readonly observer: TimerObserver | undefined;

  constructor(observer?: TimerObserver) {
    this.observer = observer;
  }

  /** Returns undefined if the call has started too many. */
  start(callback: () => void): InstantTimer | undefined {
    if (this.started === maxInstantTimers) return undefined;
    this.started += 1;
    const timer = new InstantTimer();
    this.open.set(timer, callback);
    this.observer?.yielded();
    if (!this.isRunning) void this.run();
    return timer;
  }

  /** Returns false for a real timer. */
  cancel(timer: unknown): boolean {
    this.open.delete(timer);
    return timer instanceof InstantTimer;
  }

  /** A timer follows the other code, but comes before the call would end for lack of progress. */
  private async run(): Promise<void> {
    this.isRunning = true;
    for (const [timer, fire] of this.open) {
      await quiet(this.observer?.progress, quietMicrotasks / 2);
      this.observer?.yielded();
      void Promise.resolve().then(() => this.open.delete(timer) && fire());
      await Promise.resolve();
    }
    this.isRunning = false;
  }
}
