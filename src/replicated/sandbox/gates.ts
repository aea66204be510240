/** Connects the code of an instance that may await the outside with its input gate and its output gate. */

import type { Instance } from "../instance/instances.ts";
import type { DeferredCall } from "./deferred-calls.ts";
import { presentRun } from "./late-code.ts";

/** Both gates stay shut once their instance is dropped. */
export interface Gates {
  /** The output gate. Makes the calls in order, each when a majority has all that the instance wrote before it. */
  hold(call: DeferredCall): void;
  /** The input gate. Resolves at the start of a turn. It is called in the async context of the code that waits. */
  turn(): Promise<void>;
  /** A timer, a call or a connection is pending until the returned function is called. Throws to refuse it. */
  busy(): () => void;
}

const attached = new WeakMap<Instance, Gates>();

/** Call it before any code of the instance runs. */
export function attachGates(instance: Instance, gates: Gates): void {
  attached.set(instance, gates);
}

export function gatesOf(instance: Instance | undefined): Gates | undefined {
  return instance && attached.get(instance);
}

/** The gates of the instance to which the present code belongs. */
export function presentGates(): Gates | undefined {
  return gatesOf(presentRun()?.instance);
}

/** Settles as the promise does, but at the start of a turn. The instance is busy until then. */
export async function arrive<Value>(gates: Gates, promise: PromiseLike<Value>): Promise<Value> {
  const end = gates.busy();
  try {
    return await promise;
  } finally {
    await gates.turn();
    end();
  }
}
