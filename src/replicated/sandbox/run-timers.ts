/**
 * Fires the timers without a delay that a run of a method starts between its microtasks, so that all its code ends before the next event.
 *
 * `node:timers`, and a timer function that a module has read at its top, remain real timers.
 */

import { presentRun } from "./late-code.ts";
import { endLostRun } from "./lost-run.ts";
import { quiet, quietMicrotasks } from "../base/steps.ts";

/** Code that polls for the outside would never end. */
const maxInstantTimers = 10_000;

type Callback = (...args: unknown[]) => unknown;

export interface TimerObserver {
  /** Grows while the code of the run is at work. */
  readonly progress: () => number;
  /** Called when an instant timer starts or fires. */
  readonly yielded: () => void;
  /** Called before the run gets a real timer. Throws to refuse it. */
  readonly waits: (name: string) => void;
}

/** Has the methods that libraries call on a timer of Node. */
class InstantTimer {
  isCanceled = false;

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}

/** Schedulers such as Effect's yield this way. An error or a lost timer would leave them stuck, for all objects of the isolate. */
export class RunTimers {
  private started = 0;
  private last: Promise<unknown> | undefined;
  private observer: TimerObserver;

  constructor(observer: TimerObserver) {
    this.observer = observer;
  }

  /** Any callback that the run has left keeps this object, so it must not keep what the run has read and written. */
  end(): void {
    let yields = 0;
    this.observer = { progress: () => yields, yielded: () => void (yields += 1), waits: () => undefined };
  }

  /** Returns undefined where a real timer is needed. */
  start(name: string, fire: () => unknown, delayMs: number): object | undefined {
    const { progress, yielded, waits } = this.observer;
    if (delayMs > 0 || this.started === maxInstantTimers) {
      waits(name);
      return undefined;
    }
    this.started += 1;
    const timer = new InstantTimer();
    yielded();
    // A timer follows the other code, but comes before the call would end for lack of progress.
    this.last = Promise.resolve(this.last)
      .then(() => (timer.isCanceled ? undefined : quiet(progress, quietMicrotasks / 2)))
      .then(yielded);
    void this.last.then(() => timer.isCanceled || fire());
    return timer;
  }
}

let taker: RunTimers | undefined;
const wrappers = new WeakSet<object>();

/**
 * Gives these the timers of all code, or with undefined each run its own again. Nothing shows which microtask of a run is its last. So
 * the global functions stay wrapped, and recognize a run by its async context.
 */
export function takeAllTimers(timers: RunTimers | undefined): void {
  taker = timers;
  if (wrappers.has(setTimeout)) return;
  const start = (name: string, callback: unknown, delayMs: unknown, args: unknown[]): object | undefined => {
    endLostRun();
    return (taker ?? presentRun()?.timers)?.start(name, () => (callback as Callback)(...args), Number(delayMs));
  };
  wrap("setTimeout", (real, [callback, delayMs, ...args]) => start("setTimeout", callback, delayMs, args) ?? real());
  wrap("setImmediate", (real, [callback, ...args]) => start("setImmediate", callback, 0, args) ?? real());
  for (const name of ["clearTimeout", "clearInterval", "clearImmediate"]) {
    wrap(name, (real, [timer]) => (timer instanceof InstantTimer ? void (timer.isCanceled = true) : real()));
  }
}

function wrap(name: string, instead: (real: () => unknown, args: unknown[]) => unknown): void {
  const real = Reflect.get(globalThis, name) as Callback | undefined;
  if (real === undefined || wrappers.has(real)) return;
  const wrapper = new Proxy(real, { apply: (_real, _self, args: unknown[]) => instead(() => real(...args), args) });
  wrappers.add(wrapper);
  Reflect.set(globalThis, name, wrapper);
}
