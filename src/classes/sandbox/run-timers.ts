/**
 * Fires a method's timers without a delay between its microtasks, so that all its code ends before the next event.
 *
 * A replicated method must end within its transaction, and so can't wait for a real timer. But some libraries call
 * `setTimeout(next, 0)` only in order to yield. So we wrap the global timer functions, and give each `Run` a
 * `RunTimers`, which imitates such an "instant" timer with microtasks.
 *
 * A class that may wait for the outside gets real timers, which let other calls in. Only its transactions can't wait,
 * and keep the instant ones. `node:timers`, and a timer function that a module has read before `wrapTimers`, remain
 * real timers.
 */

import { endTimer, startTimer } from "./gated-timers.ts";
import { presentGates } from "./gates.ts";
import { intercept } from "../../node/sandbox/global-patch.ts";
import { checkLeftWork, type MethodRun, presentRun } from "./late-code.ts";
import { endLostRun } from "../../node/sandbox/lost-run.ts";
import { quiet, quietMicrotasks } from "../base/steps.ts";

/**
 * After this many instant timers in one run, further ones count as real. Code that polls for the outside would
 * otherwise never end.
 */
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

/**
 * The instant timers of one run. Schedulers such as Effect's yield with such timers. If we refused or lost one, the
 * scheduler would stay stuck, for all objects of the isolate.
 */
export class RunTimers {
  private started = 0;
  private last: Promise<unknown> | undefined;
  private observer: TimerObserver;

  constructor(observer: TimerObserver) {
    this.observer = observer;
  }

  /**
   * Replaces the observer when the run ends. A pending callback keeps this object in memory, and the old observer would
   * keep all that the run has read and written.
   */
  end(): void {
    let yields = 0;
    this.observer = { progress: () => yields, yielded: () => void (yields += 1), waits: checkLeftWork };
  }

  /** Returns undefined where a real timer is needed. */
  start(name: string, fire: () => unknown, delayMs: number): object | undefined {
    const { progress, yielded, waits } = this.observer;
    const gates = presentGates();
    if (delayMs > 0 || this.started === maxInstantTimers || gates?.mayWait === true) {
      if (gates === undefined) waits(name);
      return undefined;
    }
    this.started += 1;
    const timer = new InstantTimer();
    yielded();
    // The timer fires once the run's other code is quiet, but before the call would be ended for lack of progress.
    this.last = Promise.resolve(this.last)
      .then(() => (timer.isCanceled ? undefined : quiet(progress, quietMicrotasks / 2)))
      .then(yielded);
    const fireNow = (): unknown => timer.isCanceled || fire();
    // The transaction that started the timer may have ended meanwhile. The callback then gets a new segment, so that
    // its writes are not undone with that transaction.
    void this.last.then(() => (gates?.mayWait === true ? gates.nextSegment().then(fireNow) : fireNow()));
    return timer;
  }
}

let taker: RunTimers | undefined;
let wrapped: unknown;

/**
 * Lets `timers` take every timer that is started from now on, whichever code starts it. With undefined, each run gets
 * only its own again. Nothing shows which microtask of a run is its last, so the global functions stay wrapped, and
 * recognize a run by its async context.
 */
export function takeAllTimers(timers: RunTimers | undefined): void {
  taker = timers;
  wrapTimers();
}

function presentTimers(): MethodRun["timers"] {
  return taker ?? presentRun()?.timers;
}

export function wrapTimers(): void {
  if (wrapped === setTimeout) return;
  for (const name of ["setTimeout", "setImmediate"] as const) {
    intercept(globalThis, name, (real, args) => {
      endLostRun();
      const [callback, ...rest] = args;
      const delayMs = name === "setTimeout" ? Number(rest.shift()) : 0;
      const instant = presentTimers()?.start(name, () => (callback as Callback)(...rest), delayMs);
      return instant ?? startTimer(name, real, args);
    });
  }
  for (const name of ["clearTimeout", "clearInterval", "clearImmediate"]) {
    intercept(globalThis, name, (real, [timer]) => {
      if (timer instanceof InstantTimer) return void (timer.isCanceled = true);
      endTimer(timer);
      return real(timer);
    });
  }
  wrapped = setTimeout;
}
