/**
 * Recognizes bindings and their proxies, and copies the values that are passed to them.
 *
 * A replicated method must not call a binding before its writes have committed. So it gets a proxy for each, whose
 * calls are made later (`deferred-calls.ts`). The arguments are copied, because the method can change them before the
 * call leaves.
 */

import { contentsOf, replaceParts, shallowCopy } from "../base/containers.ts";
import { bindingProxies } from "../base/binding-proxies.ts";

/**
 * Deeper levels of an argument are not copied. Its receiver refuses it anyway, with an error that says more than an
 * overflow of the stack would.
 */
const maxCopiedDepth = 256;

/** Returns the binding itself for a proxy. */
export function real<Value>(value: Value): Value {
  return (bindingProxies.get(value as object)?.() ?? value) as Value;
}

/** Copies the arguments of a call that is made later, because the caller can change them meanwhile. */
export function asOfNow(args: readonly unknown[]): readonly unknown[] {
  if (!args.some((one) => typeof one === "object")) return args;
  const isClosed = (_: object, depth: number): boolean => depth > maxCopiedDepth;
  return replaceParts(args, { replace: copyOf, open: shallowCopy, isClosed }) as readonly unknown[];
}

/** Functions, stubs, streams and instances of other classes stay the same. */
function copyOf(value: object): object {
  if (typeof value === "function" || bindingProxies.has(value)) return value;
  if (value instanceof Date || value instanceof ArrayBuffer || ArrayBuffer.isView(value)) {
    return value instanceof Uint8Array ? new Uint8Array(value) : structuredClone(value);
  }
  if (value instanceof URL) return new URL(value);
  if (value instanceof Headers) return new Headers(value);
  if (value instanceof URLSearchParams) return new URLSearchParams(value);
  if (!(value instanceof FormData)) return value;
  const form = new FormData();
  for (const [name, item] of value) form.append(name, item);
  return form;
}

/**
 * Calls `replace` once for each function and each instance of a class within `value`, at any depth. The containers that
 * hold them are changed in place.
 */
export function replaceWithin(
  value: unknown,
  replace: (part: object) => unknown,
  seen?: Map<unknown, unknown>,
): unknown {
  return replaceParts(value, { replace }, seen);
}

/**
 * Returns the `[Symbol.dispose]` that a class has set on its result, or undefined. The leader keeps such a function
 * until the caller disposes the result, which costs the caller an RPC call (a "lease").
 *
 * RPC also adds a disposer to each result that the class gets from a service. That one is not enumerable, and we ignore
 * it. Otherwise each such result that the class passes on would cost a lease. We also ignore a function or an
 * `RpcTarget`, because it has a lease of its own, which disposes it.
 */
export function ownDisposer(result: unknown): Disposable | undefined {
  if (typeof result !== "object" || result === null || contentsOf(result) === undefined) {
    return undefined;
  }
  const dispose: unknown = Reflect.get(result, Symbol.dispose);
  const isAdded = Object.getOwnPropertyDescriptor(result, Symbol.dispose)?.enumerable === false;
  return typeof dispose !== "function" || isAdded
    ? undefined
    : { [Symbol.dispose]: dispose.bind(result) as () => void };
}

/**
 * Returns the name of a value's class. It reads the prototype, because a stub has a remote method for any name, even
 * `constructor`.
 */
export function kindOf(value: object): string {
  return (Object.getPrototypeOf(value) as { constructor?: { name: string } } | null)?.constructor?.name ?? "";
}

/** Whether a value of the environment is a binding. Variables are strings or JSON, so any other object is one. */
export function isBinding(value: unknown): boolean {
  return (
    typeof value === "object" &&
    value !== null &&
    !Array.isArray(value) &&
    Object.getPrototypeOf(value) !== Object.prototype
  );
}

export function isStub(value: unknown): boolean {
  try {
    const prototype =
      isBinding(value) || typeof value === "function" ? (Object.getPrototypeOf(value) as object | null) : null;
    const tag: unknown = Object.getOwnPropertyDescriptor(prototype ?? {}, Symbol.toStringTag)?.value;
    return tag === "DurableObject" || tag === "Fetcher" || tag === "LoopbackServiceStub";
  } catch {
    // A field can hold a revoked proxy, such as a draft of Immer.
    return false;
  }
}

export function isNamespace(value: unknown): boolean {
  return Object(value) === value && !isStub(value) && typeof Reflect.get(value as object, "idFromName") === "function";
}
