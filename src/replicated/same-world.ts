/** Runs a method so that it does the same each time: time and chance come from the call, and nothing else gets in. */

import { Chance } from "./chance.ts";
import { InstantTimers, type TimerObserver } from "./instant-timers.ts";
import { isInRun, knowsRuns, type MethodRun } from "./late-code.ts";
import { Loan } from "./loan.ts";

/** What a call brings with it. */
export interface Moment {
  readonly timeMs: number;
  /** 32 random bytes. */
  readonly seed: Uint8Array;
  /** Counts the calls of `new Date()`. That takes another `Date`, which libraries notice, so it is for a run that is undone. */
  readonly clock?: { reads: number };
}

export interface WorldObserver extends TimerObserver {
  readonly refused: (error: Error, isTimer: boolean) => void;
}

let present: WorldObserver | undefined;
/** Ends the last `keepTimers`. Globals must be put back in reverse order, and the microtasks of that run are over when another begins. */
let endKeptTimers: (() => void) | undefined;

const noWaiting = "a replicated method ends before anything else happens";
/** What code must not reach during a call, with what to use in its place. */
const outside = {
  fetch: "call other services first, and pass their response as an argument",
  setInterval: noWaiting,
  scheduler: noWaiting,
  caches: "use it before or after the call",
  WebSocket: "reach clients with this.send()",
} as const;

/**
 * Returns the function that ends it. Call that before the next event of the isolate, whose other objects need the real globals.
 */
export function enterSameWorld({ timeMs, seed, clock }: Moment, observer?: WorldObserver): () => void {
  endKeptTimers?.();
  present = observer;
  const chance = new Chance(seed);
  const loan = new Loan();
  lendTimers(loan, observer, (name) => refuseUse(`${name}()`, noWaiting));
  loan.lend(Date, "now", () => timeMs);
  if (clock !== undefined) loan.replace(globalThis, "Date", countingDate(clock));
  loan.lend(Math, "random", () => chance.number());
  loan.lend(crypto, "randomUUID", () => chance.uuid());
  loan.lend(crypto, "getRandomValues", (view: ArrayBufferView | null) => {
    if (view !== null) chance.draw(new Uint8Array(view.buffer, view.byteOffset, view.byteLength));
    return view;
  });
  for (const [name, refuse] of refusals) {
    if (typeof refuse === "function") loan.lend(globalThis, name, refuse as () => never);
    else loan.replace(globalThis, name, refuse);
  }
  return () => {
    if (loan.isOpen) present = undefined;
    loan.end();
  };
}

/**
 * For the rest of a run after its world has ended. Its timers without a delay still fire before the next event, however long it
 * computes. Other code gets real timers, so this may last beyond that event. Returns the function that ends it.
 *
 * @param refusesDelays otherwise the run gets real timers for these
 */
export function keepTimers(run: MethodRun, observer: WorldObserver, refusesDelays: boolean): () => void {
  endKeptTimers?.();
  const loan = new Loan();
  const refuse = (name: string): void => {
    if (refusesDelays) refuseUse(`${name}()`, noWaiting, observer);
  };
  if (knowsRuns) lendTimers(loan, observer, refuse, () => isInRun(run));
  return (endKeptTimers = () => loan.end());
}

/** @param refuse called before the run would get a real timer */
function lendTimers(
  loan: Loan,
  observer: TimerObserver | undefined,
  refuse: (name: string) => void,
  isOwn = (): boolean => true,
): void {
  let instant: InstantTimers | undefined;
  // Few calls have timers, and each replaced global takes time.
  const begin = (): InstantTimers => {
    const timers = new InstantTimers(observer);
    for (const name of ["clearTimeout", "clearInterval", "clearImmediate"]) {
      const clear = Reflect.get(globalThis, name) as Callback | undefined;
      loan.lend(globalThis, name, (id: unknown) => void (timers.cancel(id) || clear?.(id)));
    }
    return timers;
  };
  const start = (fire: () => void): unknown => (instant ??= begin()).start(fire);
  for (const name of ["setTimeout", "setImmediate"]) {
    const real = Reflect.get(globalThis, name) as Callback;
    loan.lend(globalThis, name, (callback: Callback, ...rest: unknown[]) => {
      if (!isOwn()) return real(callback, ...rest);
      const [delayMs, ...args] = name === "setTimeout" ? rest : [0, ...rest];
      const timer = Number(delayMs) > 0 ? undefined : start(() => callback(...args));
      if (timer === undefined) refuse(name);
      return timer ?? real(callback, ...rest);
    });
  }
}

type Callback = (...args: unknown[]) => unknown;

function refuseUse(name: string, advice: string, observer = present): never {
  const error = new Error(`${name} can't be used in a replicated method: ${advice}.`);
  observer?.refused(error, advice === noWaiting);
  throw error;
}

const refusals = Object.entries(outside).map(([name, advice]) => {
  const refuse = function (): never {
    return refuseUse(["scheduler", "caches"].includes(name) ? name : `${name}()`, advice);
  };
  // These are objects with methods.
  return [name, ["scheduler", "caches"].includes(name) ? new Proxy({}, { get: refuse }) : refuse] as const;
});

function countingDate(clock: { reads: number }): DateConstructor {
  return new Proxy(Date, {
    construct: (real, given: unknown[], made) => {
      if (given.length === 0) clock.reads += 1;
      return Reflect.construct(real, given, made) as Date;
    },
  });
}
