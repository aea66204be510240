/**
 * Runs a method so that it does the same each time: time and chance come from the call, and nothing else gets in.
 *
 * `enterSameWorld` replaces globals of the whole isolate: `Date.now` returns the time of the call, and random numbers
 * follow from its seed. If the class may not wait for the outside, `fetch`, `setInterval` and the like throw an error
 * that names an alternative. The run learns of such a refusal even if the code catches it.
 */

import { Chance } from "../../node/sandbox/chance.ts";
import { GlobalPatch } from "../../node/sandbox/global-patch.ts";
import { closingWaysOut, patchTimeAndChance } from "../../node/sandbox/same-world.ts";
import { type RunTimers, takeAllTimers } from "./run-timers.ts";

/** The time and the random seed that a method sees during one call. */
export interface Moment {
  readonly timeMs: number;
  /** 32 random bytes. */
  readonly seed: Uint8Array;
}

export interface WorldObserver {
  readonly timers: RunTimers;
  /** Whether the code reaches the outside through gates, so that nothing is refused. */
  readonly hasGates?: boolean;
  /**
   * Whether the code seems to catch each refusal and try again. It then gets a promise that never settles in place of
   * each error, which ends the loop.
   */
  readonly isLooping?: () => boolean;
  readonly refused: (error: Error) => void;
}

let present: WorldObserver | undefined;

const noWaiting = "it can't wait, so use this.schedule() or an alarm for later work";
/** What code must not reach during a call, with what to use in its place. */
const outside = {
  fetch: "call other services first, and pass their response as an argument",
  setInterval: noWaiting,
  scheduler: noWaiting,
  caches: "use it before or after the call",
  WebSocket: "reach clients with this.send()",
} as const;

/**
 * Replaces the globals, and returns the function that restores them. Call that function before the isolate's next
 * event, because its other objects need the real globals.
 */
export function enterSameWorld({ timeMs, seed }: Moment, observer: WorldObserver): () => void {
  present = observer;
  const chance = new Chance(seed);
  const patch = new GlobalPatch();
  const { hasGates = false } = observer;
  takeAllTimers(hasGates ? undefined : observer.timers);
  patchTimeAndChance(patch, { timeMs: () => timeMs, chance: () => chance });
  if (!hasGates) closeWaysOut(patch);
  return () => {
    if (!patch.isOpen) return;
    present = undefined;
    takeAllTimers(undefined);
    patch.end();
  };
}

export function isInSameWorld(): boolean {
  return present !== undefined;
}

/** Fails the call of the running method, even if its code catches the error. */
export function reportRefusal(error: Error): void {
  present?.refused(error);
}

export function refuseTimer(name: string, observer: WorldObserver): never {
  return refuseUse(`${name}()`, noWaiting, observer);
}

function refuseUse(name: string, advice: string, observer = present): never {
  const error = new Error(`${name} can't be used in a replicated method: ${advice}.`);
  observer?.refused(error);
  throw error;
}

const never = (): Promise<never> => new Promise(() => {});

const closeWaysOut = closingWaysOut((name, isFunction) => {
  if (present?.isLooping?.() === true) return isFunction ? never() : never;
  return refuseUse(isFunction ? `${name}()` : name, outside[name]);
});
