/** Builds the conditions and operations of a transaction on one key. */

import { checkArguments, checked } from "../base/arguments.ts";
import type {
  Bytes,
  Compare,
  DeleteOperation,
  GetOperation,
  IncrementLimits,
  IncrementOperation,
  PutOperation,
  RangeOptions,
} from "../base/types.ts";

/** Begins a condition or an operation of `txn`, such as `key("a").version.is(3)` or `key("a").put("text")`. */
export function key(name: Bytes): Key {
  return new Key(name);
}

export class Key {
  private readonly name: Bytes;

  constructor(name: Bytes) {
    checkArguments({ key: name });
    this.name = name;
  }

  isPresent(): Compare {
    return { key: this.name, exists: true };
  }

  isAbsent(): Compare {
    return { key: this.name, exists: false };
  }

  /** A missing key has no value, so no condition on it holds. */
  get value(): Comparable<Bytes> {
    return new Comparable(this.name, "value");
  }

  /** How often the key was put since its creation. 0 if it does not exist. */
  get version(): Comparable<number> {
    return new Comparable(this.name, "version");
  }

  /** The store's revision when the key was created. 0 if it does not exist. */
  get createRevision(): Comparable<number> {
    return new Comparable(this.name, "createRevision");
  }

  /** The store's revision when the key was last put. 0 if it does not exist. */
  get modRevision(): Comparable<number> {
    return new Comparable(this.name, "modRevision");
  }

  put(value: Bytes, options: Omit<PutOperation["put"], "key" | "value"> = {}): PutOperation {
    return { put: { ...checked(options), key: this.name, value } };
  }

  get(options: RangeOptions = {}): GetOperation {
    return { get: { ...checked(options), key: this.name } };
  }

  delete(options: { readonly previous?: boolean } = {}): DeleteOperation {
    return { delete: { ...checked(options), key: this.name } };
  }

  /** Adds `by` to a number. A missing key counts as 0. */
  increment(by: number | bigint = 1, limits: IncrementLimits = {}): IncrementOperation {
    return { increment: { ...checked(limits), key: this.name, by } };
  }
}

type Target = Extract<Compare, { readonly to: unknown }>["target"];

/** A property of a key, for conditions. */
export class Comparable<Operand extends Bytes | number> {
  private readonly property: { readonly key: Bytes; readonly target: Target };

  constructor(name: Bytes, target: Target) {
    this.property = { key: name, target };
  }

  is(to: Operand): Compare {
    return { ...this.property, op: "=", to };
  }

  isNot(to: Operand): Compare {
    return { ...this.property, op: "!=", to };
  }

  isBelow(to: Operand): Compare {
    return { ...this.property, op: "<", to };
  }

  isAbove(to: Operand): Compare {
    return { ...this.property, op: ">", to };
  }
}
