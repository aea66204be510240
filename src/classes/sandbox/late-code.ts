/**
 * Recognizes code of a method that goes on after its call has failed, because JavaScript can't stop it.
 *
 * Suppose that a method awaits a slow service, which the library refuses, so its call fails and its writes are undone.
 * When the service responds, the rest of the method runs anyway. This "late code" could write into another call, or
 * report something that never happened. So each run of a method stores a `MethodRun` in the async context, which all
 * code that it starts inherits. The storage and the bindings check its state. Without Node.js compatibility there is no
 * async context, and no code counts as late.
 */

import type { Instance } from "../instance/instances.ts";
import { asyncHooks as hooks, type AsyncStorage } from "../../support/platform/node-compat.ts";
import type { Gates } from "../base/gates.ts";

export interface MethodRun {
  /** `abandoned` means that the run has failed because it waited for the outside. */
  state: "valid" | "failed" | "abandoned";
  readonly instance?: Instance | undefined;
  /**
   * Set while the run waits for the event that proves that its microtasks have ended. Calls of bindings that its code
   * makes meanwhile go into this list.
   */
  deferred?: unknown[] | undefined;
  /** Called each time that its code is refused outside of its call. */
  readonly refusedLate?: (() => void) | undefined;
  /** Set once a method has ended in a transaction that can't await. */
  checkLeftWork?: (() => void) | undefined;
  /** See `RunTimers`. Missing for `onRequest`. */
  readonly timers?: { start(name: string, callback: () => unknown, delayMs: number): object | undefined };
}

export type InContext = <Result>(work: () => Result) => Result;

const runs = asyncStorage<MethodRun | undefined>();
export const attachedGates = new WeakMap<Instance, Gates>();

/** Undefined without Node.js compatibility. */
export function asyncStorage<Value>(): AsyncStorage<Value> | undefined {
  return hooks === undefined ? undefined : new hooks.AsyncLocalStorage<Value>();
}

/** All code that follows from `work` belongs to this run. */
export function runAs<Result>(run: MethodRun, work: () => Result): Result {
  return runs === undefined ? work() : runs.run(run, work);
}

/**
 * Runs `work` outside of any method's run. Use it for the library's own work that a class has started, so that its
 * timers and calls do not count as the class's.
 */
export function outsideRuns<Result>(work: () => Result): Result {
  return runs === undefined ? work() : runs.run(undefined, work);
}

/** Returns a function that runs code in the present async context. The runtime calls listeners and RPC callbacks without one. */
export function keepContext(): InContext {
  return hooks?.AsyncLocalStorage.snapshot() ?? ((work) => work());
}

/** Whether the present code must not reach a binding directly, even if no method is running. */
export function isLateCode(): boolean {
  const run = presentRun();
  if (run === undefined) return false;
  return run.state !== "valid" || run.deferred !== undefined || attachedGates.has(run.instance as Instance);
}

export function presentRun(): MethodRun | undefined {
  return runs?.getStore();
}

/** Whether the present code follows from code of a class. */
export function isInRun(): boolean {
  return runs?.getStore() !== undefined;
}

/** The state of the run to which the present code belongs. */
export function presentState(): MethodRun["state"] {
  return runs?.getStore()?.state ?? "valid";
}

/**
 * Call it before code starts a timer or reaches the outside. If a method that looked synchronous has just left this code
 * behind, it throws. That call then runs again in a transaction that awaits, where the code is a part of it.
 */
export function checkLeftWork(): void {
  presentRun()?.checkLeftWork?.();
}

export function refuseLateCode(): never {
  presentRun()?.refusedLate?.();
  throw new Error("The call of this replicated method has failed, so its code can't reach the outside any more.");
}

const hiding = new WeakSet<object>();

/** Whether reading this property would run code of its owner, which can throw an error or write. */
export function hasOwnGetter(owner: object, name: string): boolean {
  const { get } = (Object.getOwnPropertyDescriptor(owner, name) ?? {}) as { readonly get?: object };
  return get !== undefined && !hiding.has(get);
}

/** Lets late code find another value in a property. All other code finds what it did before. */
export function hideFromLateCode(owner: object, name: string, instead: (value: unknown) => unknown): void {
  const own = Object.getOwnPropertyDescriptor(owner, name);
  if (runs === undefined || (own !== undefined && !("value" in own))) return;
  let value: unknown = Reflect.get(owner, name);
  const get = (): unknown => (isLateCode() ? instead(value) : value);
  hiding.add(get);
  Reflect.defineProperty(owner, name, {
    get,
    set: (next: unknown) => {
      value = next;
    },
    configurable: true,
    enumerable: own?.enumerable ?? false,
  });
}
