/** Compares, reads and replaces the fields of nested values. */

import { isObject, jsonText } from "../base/json.ts";

/** The names and indexes that lead to a nested field. The path of the whole value is empty. */
export type Path = readonly PropertyKey[];

type Fields = Record<PropertyKey, unknown>;

/** True for a plain object, also one of another realm. */
export function isRecord(value: unknown): value is Fields {
  return isObject(value) && Object.getPrototypeOf(Object.getPrototypeOf(value) ?? value) === null;
}

export function fieldAt(value: unknown, path: Path): unknown {
  let field = value;
  for (const name of path) field = isObject(field) && Object.hasOwn(field, name) ? (field as Fields)[name] : undefined;
  return field;
}

/** Copies arrays and plain objects, and passes all other values through `convert`. */
export function copyOf(value: unknown, convert = (leaf: unknown) => leaf): unknown {
  if (Array.isArray(value)) return value.map((one) => copyOf(one, convert));
  if (!isRecord(value)) return convert(value);
  return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, copyOf(one, convert)]));
}

/** Returns a copy with other values at these paths. A path that leads into a string or an instance replaces all of it. */
export function withFields(value: unknown, paths: readonly Path[], make: (path: Path) => unknown): unknown {
  const replace = (owner: unknown, path: Path, depth: number): unknown => {
    const name = path[depth];
    if (name === undefined || !(Array.isArray(owner) ? typeof name === "number" : isRecord(owner))) {
      return copyOf(make(path.slice(0, depth)));
    }
    // An assignment to a field named `__proto__` would change the prototype.
    const field = replace(fieldAt(owner, [name]), path, depth + 1);
    return Object.defineProperty(owner, name, { value: field, enumerable: true, writable: true, configurable: true });
  };
  return paths.reduce((whole, path) => replace(whole, path, 0), copyOf(value));
}

/** The innermost fields that differ. An undefined field equals a missing one. */
export function differences(one: unknown, other: unknown, path: Path = []): Path[] {
  const within = (name: PropertyKey) => differences(fieldAt(one, [name]), fieldAt(other, [name]), [...path, name]);
  if (isRecord(one) && isRecord(other)) return Object.keys({ ...one, ...other }).flatMap(within);
  if (Array.isArray(one) && Array.isArray(other)) {
    return one.length === other.length ? [...one.keys()].flatMap(within) : [path];
  }
  const areAlike = isObject(one) && isObject(other) && one.constructor === other.constructor;
  // JSON has no negative zero, and NaN must equal itself.
  return one === other || Object.is(one, other) || (areAlike && isEqual(contentOf(one), contentOf(other)))
    ? []
    : [path];
}

export function isEqual(one: unknown, other: unknown): boolean {
  return differences(one, other).length === 0;
}

/**
 * Returns a form in which an instance of a class can be compared: the elements of an iterable, such as a map or a set,
 * and the JSON of any other instance, such as a date or a URL.
 */
function contentOf(instance: object): unknown {
  return Symbol.iterator in instance ? [...(instance as Iterable<unknown>)] : lossyText(instance);
}

/**
 * Serializes a value as JSON, without the usual warnings about data that JSON loses. It is for callers that compare the
 * result.
 */
export function lossyText(value: unknown): string {
  return jsonText(value ?? null, (_, one) => (typeof one === "bigint" ? String(one) : one));
}

/** Such as `items[2].price`. */
export function pathText(path: Path): string {
  return path
    .map((name, at) => (typeof name === "number" ? `[${name}]` : `${at > 0 ? "." : ""}${String(name)}`))
    .join("");
}
