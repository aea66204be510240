/**
 * Runs the timers of an instance that may wait for the outside, and stops them when it is dropped.
 *
 * A timer's callback in a class from `replicate()` can write. If it ran straight from the runtime, it would be outside
 * of any transaction that records its writes. So the wrapped `setTimeout` and its relatives call `startTimer`. When the
 * real timer fires, the callback waits at the instance's input gate, and then runs in a segment of its own.
 */

import { type Gates, presentGates, presentInstance } from "./gates.ts";
import { keepContext, outsideRuns } from "./late-code.ts";

type Callback = (...args: unknown[]) => unknown;

/** For each instance, the functions that end its pending timers. The ids of different objects can be equal. */
const pending = new WeakMap<Gates, Map<unknown, () => void>>();

/** Returns the runtime's own handle. Other code gets an ordinary timer. */
export function startTimer(
  name: "setTimeout" | "setInterval" | "setImmediate",
  real: Callback,
  args: unknown[],
): unknown {
  const [gates, [callback, ...rest]] = [presentGates(), args];
  if (gates === undefined || typeof callback !== "function") return real(...args);
  const [instance, inContext, endWait] = [presentInstance(), keepContext(), gates.busy()];
  const timers = pending.getOrInsertComputed(gates, () => new Map());
  let [isDue, isCanceled] = [false, false];
  const release = (): void => {
    instance.cleanups.delete(stop);
    if (timers.delete(key)) endWait();
  };
  const stop = (): void => {
    isCanceled = true;
    release();
    if (name !== "setImmediate") outsideRuns(() => clearTimeout(timer as number));
  };
  const fire = async (given: unknown[]): Promise<void> => {
    isDue = true;
    await gates.nextSegment();
    if (isCanceled) return;
    isDue = false;
    if (name !== "setInterval") release();
    (callback as Callback)(...given);
  };
  // An interval can be shorter than the wait for its segment. It then skips ticks, so that they do not pile up.
  const tick = (...given: unknown[]): void => void (!isDue && inContext(() => fire(given)));
  const timer = outsideRuns(() => real(tick, ...rest));
  const key = keyOf(timer);
  timers.set(key, stop);
  if (instance.hasEnded) stop();
  else instance.cleanups.add(stop);
  return timer;
}

/** Call it when code clears a timer, which may be waiting for its segment already. */
export function endTimer(timer: unknown): void {
  pending.get(presentGates() as Gates)?.get(keyOf(timer))?.();
}

/** A timer of Node.js can also be cleared by its number. */
function keyOf(timer: unknown): unknown {
  return Number(timer) || timer;
}
