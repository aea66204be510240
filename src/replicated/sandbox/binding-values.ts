/** Recognizes bindings and their stand-ins, and copies the values that are passed to them. */

/** The receiver refuses deeper arguments, and its error says more than an overflow of the stack. */
const maxCopiedDepth = 256;
/** The value that each stand-in has, or will have. */
export const standIns = new WeakMap<object, () => unknown>();

/** Returns the binding itself for a stand-in. */
export function real<Value>(value: Value): Value {
  return (standIns.get(value as object)?.() ?? value) as Value;
}

/** Copies the arguments of a call that is made later, because the caller can change them meanwhile. */
export function asOfNow(args: readonly unknown[]): readonly unknown[] {
  return args.some((one) => typeof one === "object") ? (copyOf(args, new Map()) as readonly unknown[]) : args;
}

/** Functions, stubs, streams and instances of other classes stay the same. */
function copyOf(value: unknown, copies: Map<object, unknown>, depth = 0): unknown {
  const inner = (item: unknown): unknown => copyOf(item, copies, depth + 1);
  if (depth > maxCopiedDepth || typeof value !== "object" || value === null || standIns.has(value)) return value;
  if (copies.has(value)) return copies.get(value);
  const keep = <Copy>(copy: Copy): Copy => {
    copies.set(value, copy);
    return copy;
  };
  if (value instanceof Date || value instanceof ArrayBuffer || ArrayBuffer.isView(value)) {
    return keep(value instanceof Uint8Array ? new Uint8Array(value) : structuredClone(value));
  }
  if (value instanceof URL) return keep(new URL(value));
  if (value instanceof Headers) return keep(new Headers(value));
  if (value instanceof URLSearchParams) return keep(new URLSearchParams(value));
  if (value instanceof FormData) {
    const form = keep(new FormData());
    for (const [name, item] of value) form.append(name, item);
    return form;
  }
  if (value instanceof Map) {
    const map = keep(new Map<unknown, unknown>());
    for (const [key, item] of value) map.set(inner(key), inner(item));
    return map;
  }
  if (value instanceof Set) {
    const set = keep(new Set<unknown>());
    for (const item of value) set.add(inner(item));
    return set;
  }
  if (isBinding(value) && Object.getPrototypeOf(value) !== null) return value;
  const copy = keep<object>(Array.isArray(value) ? value.slice() : { ...value });
  for (const [name, item] of Object.entries(value)) Reflect.set(copy, name, inner(item));
  return copy;
}

/** Replaces the functions and the instances of classes within arrays and plain objects. It changes those in place. */
export function replaceWithin(value: unknown, replace: (part: object) => unknown, seen = new Set<unknown>()): unknown {
  if (Object(value) !== value || seen.has(value)) return value;
  const owner = value as object;
  if (typeof value === "function" || standIns.has(owner) || isBinding(value)) return replace(owner);
  seen.add(value);
  for (const [name, item] of Object.entries(owner)) {
    const next = replaceWithin(item, replace, seen);
    if (next !== item) Reflect.set(owner, name, next);
  }
  return value;
}

/** The name of its class. It asks the prototype, because a stub has a remote method for any name. */
export function kindOf(value: object): string {
  return (Object.getPrototypeOf(value) as { constructor?: { name: string } } | null)?.constructor?.name ?? "";
}

/** Variables are strings or JSON. */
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
