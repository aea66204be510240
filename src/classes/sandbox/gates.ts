/**
 * Connects the code of an instance that may await the outside with its input gate and its output gate.
 *
 * The wrappers of `fetch`, timers and bindings are shared by the whole isolate, so they use these functions to find the
 * gates of the running code by its async context.
 */

import type { Instance } from "../instance/instances.ts";
import type { CallQueue, Gates } from "../base/gates.ts";
import { attachedGates, outsideRuns, presentRun } from "./late-code.ts";

export type { Gates };

/** A method that may not wait for the outside has only an output gate, and only while it runs. */
export type OutputGate = Pick<Gates, "hold">;

/** Call it before any code of the instance runs. */
export function attachGates(instance: Instance, gates: Gates): void {
  attachedGates.set(instance, gates);
}

export function gatesOf(instance: Instance | undefined): Gates | undefined {
  return instance && attachedGates.get(instance);
}

/** The gates of the instance to which the present code belongs. */
export function presentGates(): Gates | undefined {
  return gatesOf(presentRun()?.instance);
}

/** Settles as the promise does, but at the start of a segment. The instance is busy until then. */
export async function arrive<Value>(gates: Gates, promise: PromiseLike<Value>): Promise<Value> {
  const end = gates.busy();
  try {
    return await promise;
  } finally {
    await gates.nextSegment();
    end();
  }
}

/** Calls `work` when the gate releases it, as code of the library. Rejects if the method fails before that. */
export function whenReleased<Result>(
  gate: OutputGate,
  work: (callQueue?: CallQueue) => Result | Promise<Result>,
  isUpload = false,
): Promise<Result> {
  const { promise, resolve, reject } = Promise.withResolvers<Result>();
  const refuse = (reason: Error): void => {
    promise.catch(() => undefined);
    reject(reason);
  };
  gate.hold({ make: (callQueue) => resolve(outsideRuns(() => work(callQueue))), refuse, isUpload });
  return promise;
}

export function droppedError(): Error {
  return new Error("The instance of this replicated object was dropped.");
}

/**
 * Runs `work`, and rejects if the instance is dropped first. The gates of a dropped instance never open, so a service
 * that waits for it would otherwise hang.
 */
export function unlessDropped<Value>({ cleanups, hasEnded }: Instance, work: () => Promise<Value>): Promise<Value> {
  return new Promise((resolve, reject) => {
    const drop = (): void => reject(droppedError());
    if (hasEnded) return drop();
    cleanups.add(drop);
    void work()
      .then(resolve, reject)
      .finally(() => cleanups.delete(drop));
  });
}

/** Returns the instance to which the running code belongs. Call it only from code that has gates. */
export function presentInstance(): Instance {
  return presentRun()?.instance as Instance;
}
