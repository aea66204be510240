/**
 * Walks through the values that contain other values: arrays, maps, sets, errors and plain objects.
 *
 * The codec looks into the arguments and results of calls in order to encode them. The output gate searches them for
 * streams and functions. If the gate missed a kind of container that the codec carries, a stream in it could leave too
 * early. So both rely on `contentsOf`.
 */

import { bindingProxies } from "./binding-proxies.ts";

export type Field = [name: string, item: unknown];

export interface Contents {
  readonly kind: "array" | "map" | "set" | "error" | "plain";
  /** The keys and values of a map alternate. An array is its own list, and can have holes. */
  readonly items: readonly unknown[];
  /** Returns the named properties. For an error, they include properties that are not enumerable, such as `cause`. */
  readonly fields: () => Field[];
}

/**
 * Properties that are added to the error of a failed call. They describe that call, and would be wrong if the class
 * throws the same error again to its own caller. So they are copied only if they are enumerable.
 */
const callFlags = new Set(["remote", "retryable", "overloaded", "durableObjectId", "durableObjectReset"]);

/** Subclasses count as their kind. Functions, bindings and the instances of other classes have no contents. */
export function contentsOf(value: object): Contents | undefined {
  if (typeof value === "function" || bindingProxies.has(value)) return undefined;
  if (Array.isArray(value)) return { kind: "array", items: value, fields: () => namedItems(value) };
  if (value instanceof Map) return { kind: "map", items: [...value].flat(), fields: () => [] };
  if (value instanceof Set) return { kind: "set", items: [...value], fields: () => [] };
  if (value instanceof Error) return { kind: "error", items: [], fields: () => errorFields(value) };
  const prototype: unknown = Object.getPrototypeOf(value);
  const isPlain = prototype === null || Object.getPrototypeOf(prototype) === null;
  return isPlain ? { kind: "plain", items: [], fields: () => Object.entries(value) } : undefined;
}

export interface Replacer {
  /**
   * Returns the replacement for a function, an instance of a class, or a container that `isClosed` excludes from the
   * walk.
   */
  readonly replace: (part: object) => unknown;
  /**
   * Returns the container in which the contents are replaced, such as a copy. Without `open`, the original container is
   * changed.
   */
  readonly open?: (container: object) => object;
  readonly isClosed?: (container: object, depth: number) => boolean;
}

/** Replaces each part of a value once, wherever it is within containers, and keeps their order. */
export function replaceParts(
  value: unknown,
  replacer: Replacer,
  seen = new Map<unknown, unknown>(),
  depth = 0,
): unknown {
  if (Object(value) !== value) return value;
  if (seen.has(value)) return seen.get(value);
  const part = value as object;
  const found = replacer.isClosed?.(part, depth) === true ? undefined : contentsOf(part);
  if (found === undefined) return seen.set(part, replacer.replace(part)).get(part);
  const container = replacer.open?.(part) ?? part;
  seen.set(part, container);
  const { kind, items, fields } = container === part ? found : (contentsOf(container) as Contents);
  const inner = (item: unknown): unknown => replaceParts(item, replacer, seen, depth + 1);
  if (container instanceof Map || container instanceof Set) refill(container, items.map(inner));
  // The entries of an array leave out its holes, of which it can have billions.
  for (const [name, item] of kind === "array" ? Object.entries(items) : fields()) {
    const next = inner(item);
    if (next !== item) Reflect.set(container, name, next);
  }
  return container;
}

/** Yields each value within a value. It opens each container once. */
export function* partsOf(value: unknown): Generator {
  const objects = new Set<object>([[value]]);
  for (const one of objects) {
    const contents = contentsOf(one);
    const isListed = contents !== undefined && contents.kind !== "array";
    // An instance of another class is opened too, because `structuredClone` copies its fields.
    const parts = isListed ? [...contents.items, ...contents.fields().map(([, item]) => item)] : Object.values(one);
    for (const part of parts as unknown[]) {
      if (objects.has(part as object)) continue;
      if (typeof part === "object" && part !== null && !ArrayBuffer.isView(part)) objects.add(part);
      yield part;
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

export function isEnumerable(owner: object, name: string): boolean {
  return Object.prototype.propertyIsEnumerable.call(owner, name);
}

function refill(collection: Map<unknown, unknown> | Set<unknown>, items: readonly unknown[]): void {
  collection.clear();
  if (collection instanceof Set) for (const item of items) collection.add(item);
  else for (let at = 0; at < items.length; at += 2) collection.set(items[at], items[at + 1]);
}

/**
 * Returns the properties of an array that are not its items. A number that is too large for an index, such as a
 * timestamp, counts as such a name. Most arrays have none, which we find by counting, because listing the keys would
 * create a string for each item.
 */
function namedItems(list: readonly unknown[]): Field[] {
  if (!list.includes(undefined) && Object.values(list).length === list.length) return [];
  return Object.entries(list).filter(([name]) => String(Number(name) >>> 0) !== name || Number(name) >= list.length);
}

function errorFields(error: Error): Field[] {
  const names = Object.getOwnPropertyNames(error).filter((name) => !callFlags.has(name) || isEnumerable(error, name));
  return names.map((name) => [name, Reflect.get(error, name)]);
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
  for (const [field, value] of errorFields(error)) {
    const enumerable = isEnumerable(error, field);
    Object.defineProperty(copy, field, { value, enumerable, configurable: true, writable: true });
  }
  return copy;
}
