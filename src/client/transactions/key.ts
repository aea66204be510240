/** Builds the conditions and operations of a transaction on one key. */

import { checkArguments, checked, refuse } from "../base/arguments.ts";
import { detached } from "../base/bytes.ts";
import { type Defined, missingAmountIn } from "../base/missing-values.ts";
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

/**
 * Builds the conditions and operations of a `txn` for one key. To complete a condition on one of its properties, call
 * `is`, `isNot`, `isAbove` or `isBelow`, as in `key("a").version.is(3)`.
 */
export class Key {
  private readonly name: Bytes;

  /** @hidden */
  constructor(name: Bytes) {
    checkArguments({ key: name });
    this.name = detached(name);
  }

  /** Returns the condition that the key exists. */
  isPresent(): Compare {
    return { key: this.name, exists: true };
  }

  /** Returns the condition that the key does not exist. */
  isAbsent(): Compare {
    return { key: this.name, exists: false };
  }

  /** The key's value, which is compared as bytes. If the key does not exist, no condition on its value holds. */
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

  /** Returns an operation that stores a value. An `idempotencyKey` belongs in the options of `commit` instead. */
  put<Given = unknown>(
    value: Bytes,
    options: Defined<Omit<PutOperation["put"], "key" | "value">, Given> = {} as never,
  ): PutOperation {
    return { put: { ...checked(options), key: this.name, value: detached(value) } };
  }

  /** Returns an operation that reads the key. */
  get(options: RangeOptions = {}): GetOperation {
    return { get: { ...checked(options), key: this.name } };
  }

  /** Returns an operation that deletes the key. With `previous`, its result has the deleted entry. */
  delete(options: { readonly previous?: boolean } = {}): DeleteOperation {
    return { delete: { ...checked(options), key: this.name } };
  }

  /** Returns an operation that adds `by`, by default 1, to a number. A missing key counts as 0. */
  increment<Given = unknown>(
    ...call: [] | [by: number | bigint, limits?: Defined<IncrementLimits, Given> | undefined]
  ): IncrementOperation;
  increment(by: number | bigint = 1, limits: IncrementLimits = {}): IncrementOperation {
    refuse(missingAmountIn(arguments, 0));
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

  /** Returns the condition that the property equals `to`. */
  is(to: Operand): Compare {
    return { ...this.property, op: "=", to: detached(to) };
  }

  /** Returns the condition that the property differs from `to`. */
  isNot(to: Operand): Compare {
    return { ...this.property, op: "!=", to: detached(to) };
  }

  /** Returns the condition that the property is less than `to`. */
  isBelow(to: Operand): Compare {
    return { ...this.property, op: "<", to: detached(to) };
  }

  /** Returns the condition that the property is greater than `to`. */
  isAbove(to: Operand): Compare {
    return { ...this.property, op: ">", to: detached(to) };
  }
}
