/**
 * Notices whether a request reads what an undone call has left in the fields of its instance.
 *
 * The instance is dropped, but an `onRequest` that was waiting goes on with it. A field that it reads from then on, such
 * as a client of a service, is harmless if the next instance has the same in it. Private fields can't be seen.
 */

import { type MethodRun, presentRun } from "../sandbox/late-code.ts";

export class DroppedFields {
  private readonly object: object;
  private readonly values = new Map<string, unknown>();
  private readonly read = new WeakMap<MethodRun, Set<string>>();
  /** What code without an async context has read. It counts for every request. */
  private readonly readByAny = new Set<string>();

  constructor(object: object) {
    this.object = object;
    for (const [name, field] of Object.entries(Object.getOwnPropertyDescriptors(object))) {
      const value: unknown = field.value;
      if (!("value" in field) || name === "ctx" || name === "env") continue;
      this.values.set(name, value);
      const get = (): unknown => {
        const run = presentRun();
        (run === undefined ? this.readByAny : this.read.getOrInsertComputed(run, () => new Set())).add(name);
        return value;
      };
      const set = (next: unknown): void => void Reflect.defineProperty(object, name, { ...field, value: next });
      Reflect.defineProperty(object, name, { get, set });
    }
  }

  /** Returns the names of the fields that a request has read since the last call. */
  takeRead(run: MethodRun): readonly string[] {
    const names = [...(this.read.get(run) ?? []), ...this.readByAny];
    this.read.delete(run);
    return names;
  }

  /** Whether these fields have the same contents in another instance. Functions count as equal. */
  matches(names: readonly string[], other: object): boolean {
    const pairs = names.map((name): unknown[] => [this.values.get(name), Reflect.get(other, name)]);
    const seen = new Set<unknown>([this.object]);
    for (const [one, twin] of pairs) {
      if (Object.is(one, twin) || seen.has(one) || (typeof one === "function" && typeof twin === "function")) continue;
      if (Object(one) !== one || Object(twin) !== twin) return false;
      seen.add(one);
      const [parts, twinParts] = [partsOf(one as object), partsOf(twin as object)];
      if (parts.length !== twinParts.length) return false;
      for (const [at, part] of parts.entries()) pairs.push([part, twinParts[at]]);
    }
    return true;
  }
}

function partsOf(value: object): readonly unknown[] {
  if (value instanceof Map || value instanceof Set) return [...value.entries()];
  if (value instanceof Date) return [value.getTime()];
  return Object.keys(value).flatMap((name): unknown[] => [name, Object.getOwnPropertyDescriptor(value, name)?.value]);
}
