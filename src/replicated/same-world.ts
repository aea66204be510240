/** Runs a method so that it does the same each time: time and chance come from the call, and nothing else gets in. */

import { Chance } from "./chance.ts";
import { type InstantTimer, InstantTimers, type TimerObserver } from "./instant-timers.ts";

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
  present = observer;
  const chance = new Chance(seed);
  const undo: (() => void)[] = [];
  // A library can keep one of these functions, as `uuid` does at its first use. After the call it stands for the present one.
  const lend = (owner: object, name: string, during: (...args: never[]) => unknown): (() => void) =>
    replace(owner, name, function (...args: unknown[]): unknown {
      return Reflect.apply(
        undo.length > 0 ? during : (Reflect.get(owner, name) as typeof during),
        owner,
        args,
      ) as unknown;
    });
  let instant: InstantTimers | undefined;
  // Few calls have timers, and each replaced global takes time.
  const lendTimers = (): InstantTimers => {
    const timers = new InstantTimers(observer);
    for (const name of ["clearTimeout", "clearImmediate"]) {
      const clear = Reflect.get(globalThis, name) as ((id: unknown) => void) | undefined;
      undo.push(lend(globalThis, name, (id: unknown) => void (timers.cancel(id) || clear?.(id))));
    }
    return timers;
  };
  const startTimer = (name: string, callback: Callback, delayMs: number, args: readonly unknown[]): InstantTimer =>
    (delayMs > 0 ? undefined : (instant ??= lendTimers()).start(() => callback(...args))) ?? refuseUse(name, noWaiting);
  undo.push(
    lend(globalThis, "setTimeout", (callback: Callback, delayMs = 0, ...args: unknown[]) =>
      startTimer("setTimeout()", callback, delayMs, args),
    ),
    lend(globalThis, "setImmediate", (callback: Callback, ...args: unknown[]) =>
      startTimer("setImmediate()", callback, 0, args),
    ),
    lend(Date, "now", () => timeMs),
    ...(clock === undefined ? [] : [replace(globalThis, "Date", countingDate(clock))]),
    lend(Math, "random", () => chance.number()),
    lend(crypto, "randomUUID", () => chance.uuid()),
    lend(crypto, "getRandomValues", (view: ArrayBufferView | null) => {
      if (view !== null) chance.draw(new Uint8Array(view.buffer, view.byteOffset, view.byteLength));
      return view;
    }),
    ...refusals.map(([name, refuse]) =>
      typeof refuse === "function" ? lend(globalThis, name, refuse as () => never) : replace(globalThis, name, refuse),
    ),
  );
  return () => {
    if (undo.length > 0) present = undefined;
    for (const restore of undo.splice(0).toReversed()) restore();
  };
}

type Callback = (...args: unknown[]) => void;

function refuseUse(name: string, advice: string): never {
  const error = new Error(`${name} can't be used in a replicated method: ${advice}.`);
  present?.refused(error, advice === noWaiting);
  throw error;
}

const refusals = Object.entries(outside).map(([name, advice]) => {
  const refuse = function (): never {
    return refuseUse(["scheduler", "caches"].includes(name) ? name : `${name}()`, advice);
  };
  // These are objects with methods.
  return [name, ["scheduler", "caches"].includes(name) ? new Proxy({}, { get: refuse }) : refuse] as const;
});

/** Replaces a property, and returns the function that puts it back. */
function replace(owner: object, name: string, value: unknown): () => void {
  const before = Object.getOwnPropertyDescriptor(owner, name);
  Object.defineProperty(owner, name, {
    value,
    configurable: true,
    writable: true,
    enumerable: before?.enumerable ?? true,
  });
  return () => {
    if (before === undefined) Reflect.deleteProperty(owner, name);
    else Object.defineProperty(owner, name, before);
  };
}

function countingDate(clock: { reads: number }): DateConstructor {
  return new Proxy(Date, {
    construct: (real, given: unknown[], made) => {
      if (given.length === 0) clock.reads += 1;
      return Reflect.construct(real, given, made) as Date;
    },
  });
}
