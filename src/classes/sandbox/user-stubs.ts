/**
 * Refuses the stubs that a replicated class makes with `new RpcStub(target)`.
 *
 * The platform runs the target of such a stub without the async context (workerd, 2027-01), so its `fetch` and its calls
 * of bindings would bypass the output gate. The constructor is an export of a module and can't be wrapped, and a stub
 * does not show its target. So each use of the stub is refused instead. Each stub that the class receives is noted
 * (`gatedHandle`), so any other is one that it has made.
 */

import { asyncHooks } from "../../support/platform/node-compat.ts";
import { isOfPlatform, prototypeOf } from "../base/runtime.ts";
import { intercept } from "../../node/sandbox/global-patch.ts";
import { isInSameWorld, reportRefusal } from "./deterministic-globals.ts";
import { presentGates } from "./gates.ts";
import { presentRun } from "./late-code.ts";

const received = new WeakSet<object>();
let isWatching = false;

export function noteReceived(stub: object): void {
  received.add(stub);
}

function refuse(): never {
  const error = new TypeError(
    "new RpcStub() can't be used in a replicated object, because durable-raft can't hold back what its target sends. Use the target or function itself.",
  );
  const gates = presentGates();
  if (gates === undefined) reportRefusal(error);
  else gates.refuse(error);
  throw error;
}

/** Call it for each value that leaves a class, or that the library calls on its behalf. */
export function unlessUserStub<Value>(value: Value): Value {
  return isOfPlatform(value, "RpcStub") && !received.has(value as object) ? refuse() : value;
}

/**
 * Refuses the class's own calls of such stubs. The runtime invents the methods of a stub only if its prototypes have no
 * member of that name, and a proxy among them counts as having all (workerd, 2026-12).
 */
export function watchUserStubs(): void {
  const prototype = prototypeOf("RpcStub");
  if (prototype === undefined || isWatching) return;
  isWatching = true;
  const parent = Object.getPrototypeOf(prototype) as object;
  const get = (_: object, name: string | symbol, stub: object): unknown => {
    // Each promise that resolves to a stub looks for `then`.
    if (typeof name === "symbol" || name in parent || name === "then") return Reflect.get(parent, name, stub);
    if (!received.has(stub) && isClassCode()) refuse();
    Reflect.setPrototypeOf(prototype, parent);
    try {
      return Reflect.get(stub, name);
    } finally {
      Reflect.setPrototypeOf(prototype, front);
    }
  };
  const front = new Proxy(Object.create(parent) as object, { get });
  Reflect.setPrototypeOf(prototype, front);
  intercept(prototype, "dup", (real, _, stub: object) => {
    const duplicate = real() as object;
    if (received.has(stub)) received.add(duplicate);
    return duplicate;
  });
  // Nothing can intercept the call of a stub as a function. Waiting for its result at least fails the class's call.
  intercept(prototypeOf("RpcPromise"), "then", (real, args) => (isClassCode() ? refuse() : real(...args)));
}

/** The library awaits its own calls outside of any run. Without an async context, only a running method is recognized. */
function isClassCode(): boolean {
  return presentGates() !== undefined || (isInSameWorld() && (presentRun() !== undefined || asyncHooks === undefined));
}
