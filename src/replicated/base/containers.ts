/** Knows the values that hold other values, so that the output gate sees all that the codec can carry. */

export type Container = "array" | "map" | "set" | "error" | "plain";

/** Subclasses count as their kind. Functions and the instances of other classes are no containers. */
export function containerOf(value: object): Container | undefined {
  if (typeof value === "function") return undefined;
  if (Array.isArray(value)) return "array";
  if (value instanceof Map) return "map";
  if (value instanceof Set) return "set";
  if (value instanceof Error) return "error";
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null ? "plain" : undefined;
}

/** Replaces each item, key and field of a container in place, and keeps their order. */
export function replaceItems(container: object, replace: (item: unknown) => unknown): void {
  if (container instanceof Map) {
    const entries = Array.from(container, ([key, item]) => [replace(key), replace(item)]);
    container.clear();
    for (const [key, item] of entries) container.set(key, item);
  } else if (container instanceof Set) {
    const items = Array.from(container, (item) => replace(item));
    container.clear();
    for (const item of items) container.add(item);
  } else {
    for (const name of fieldsOf(container)) {
      const item: unknown = Reflect.get(container, name);
      const next = replace(item);
      if (next !== item) Reflect.set(container, name, next);
    }
  }
}

/** Returns a container of the same kind with the same items. */
export function shallowCopy(container: object): object {
  if (container instanceof Map) return new Map(container);
  if (container instanceof Set) return new Set(container);
  if (container instanceof Error) return copyOfError(container);
  return Array.isArray(container) ? Object.assign(Array<unknown>(container.length), container) : { ...container };
}

/** The `cause` and the `errors` of an error are not enumerable, and travel all the same. */
function fieldsOf(container: object): string[] {
  return container instanceof Error ? Object.getOwnPropertyNames(container) : Object.keys(container);
}

function copyOfError(error: Error): Error {
  const { name, message, toJSON } = error as Error & { readonly toJSON?: unknown };
  // A class can compute these from private fields, which the copy does not have.
  const json = typeof toJSON === "function" && { toJSON: (key: string): unknown => toJSON.call(error, key) };
  const inherited = Object.getOwnPropertyDescriptors({ name, message, ...json });
  const prototype = Object.create(Object.getPrototypeOf(error) as object, inherited) as object;
  const copy =
    error instanceof DOMException
      ? new DOMException(message, name)
      : (Object.setPrototypeOf(new Error(message), prototype) as Error);
  for (const field of fieldsOf(error)) {
    const [value, enumerable] = [Reflect.get(error, field) as unknown, {}.propertyIsEnumerable.call(error, field)];
    Object.defineProperty(copy, field, { value, enumerable, configurable: true, writable: true });
  }
  return copy;
}
