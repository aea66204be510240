/**
 * Translates between the keys of a collection and those of the store.
 *
 * A collection's key `42` is stored as its prefix and that key, such as `orders/42`. The store sorts keys as bytes, so
 * `9` would come after `10`. With `keyType: "number"`, numbers are therefore padded to 16 digits. `Collection` uses
 * this class for single keys, and for the ranges of lists and watches.
 */

import { invalid, warnOfCollection } from "../base/arguments.ts";
import { RaftError } from "../base/errors.ts";
import type { Span } from "../base/types.ts";
import type { CollectionListOptions, CollectionOptions } from "./collection-types.ts";

interface Selection {
  readonly key?: unknown;
  readonly prefix?: unknown;
  readonly start?: unknown;
  readonly end?: unknown;
}

/** Enough for every safe integer. */
const digits = 16;
const complement = 10n ** BigInt(digits);
const beyondSafe = 2 ** 53;
const decimal = /^-?\d+(?:\.\d+)?$/;

export class CollectionKeys {
  readonly #prefix: string;
  readonly #type: CollectionOptions["keyType"];

  constructor(prefix: string, type: CollectionOptions["keyType"]) {
    if (typeof prefix !== "string" || prefix === "") throw invalid('A collection needs a prefix, such as "users/".');
    if (![undefined, "string", "number"].includes(type)) throw invalid('`keyType` must be "string" or "number".');
    this.#prefix = prefix;
    this.#type = type;
  }

  /** Returns the store's key. An id that was never set must not become the key `users/undefined`. */
  stored(key: unknown): string {
    if (this.#type === "number") {
      const number = numberOf(key);
      if (Number.isSafeInteger(number)) return this.#prefix + sortable(number);
      throw this.#refusal("A key", `a whole number between -2^53 and 2^53, but is ${shown(key)}`);
    }
    if (typeof key === "string" || Number.isFinite(key)) return this.#prefix + String(key);
    throw this.#refusal("A key", "text or a number");
  }

  /** Returns the collection's key, or an error for a key that a collection with numeric keys can't have written. */
  parse(stored: string): string | number | RaftError {
    const text = stored.slice(this.#prefix.length);
    if (this.#type !== "number") return text;
    const number = /^-\d+$/.test(text) ? Number(BigInt(text.slice(1)) - complement) : Number(text);
    if (Number.isSafeInteger(number) && sortable(number) === text) return number;
    const message = `The key ${shown(stored)} was not written with \`keyType: "number"\`, which stores ${digits} digits. Put its value through this collection, and delete the old key.`;
    return new RaftError("invalid_stored_value", message, { facts: { key: stored, field: "", issues: [] } });
  }

  /** The range of a list. */
  range({ prefix = "", start = "", end = "" }: Selection): { prefix: string; start?: string; end?: string } {
    return {
      prefix: this.#part(prefix),
      ...(start !== "" && { start: this.#bound(start) }),
      ...(end !== "" && { end: this.#bound(end) }),
    };
  }

  /**
   * Returns the keys of a watch. An application may pass the watch on to a browser, so a `key` or `prefix` that is
   * undefined throws instead of selecting the whole collection.
   */
  span(options: Selection): Span {
    if (("key" in options && "prefix" in options) || "start" in options || "end" in options) {
      throw invalid("Use either `key` or `prefix`.");
    }
    if ("key" in options) return { key: this.stored(options.key) };
    return { prefix: "prefix" in options ? this.#part(options.prefix) : this.#prefix };
  }

  /**
   * Warns if a list depends on the order of numbers that are stored as text, where 9 comes after 10. It looks at the
   * listed keys and not at the writes, because another program may have written them. There is no warning if less than
   * half of the keys are numbers, as when a random id consists of digits by chance. Padded numbers get none either,
   * because they sort correctly.
   */
  checkOrder(options: CollectionListOptions<string | number>, listed: readonly { readonly key: unknown }[]): void {
    if (this.#type !== undefined) return;
    const bounds = [options.start ?? "", options.end ?? ""].filter((bound) => bound !== "");
    const isCut = (options.limit ?? options.maxEntries ?? options.pageSize ?? Infinity) < Infinity;
    if (options.reverse !== true && bounds.length === 0 && !isCut) return;
    const keys = (listed.length > 0 ? listed.map(({ key }) => key) : bounds).map(String);
    const numbers = keys.filter((key) => decimal.test(key));
    if (numbers.length === 0 || 2 * numbers.length < keys.length || numbers.some((key) => /^0\d/.test(key))) return;
    warnOfCollection(
      this.#prefix,
      "This collection lists numbers in text order, where 9 comes after 10. For numeric order, copy its " +
        'entries to a collection with `keyType: "number"`. If text order is right, declare `keyType: "string"`.',
    );
  }

  #part(prefix: unknown): string {
    if (this.#type !== "number") return this.stored(prefix);
    if (prefix === "") return this.#prefix;
    throw invalid("Numeric keys have no `prefix`. List them with `start` and `end`, or watch one `key`.");
  }

  /**
   * Returns the store's key for the `start` or `end` of a range. A numeric bound may have a fraction, as
   * `Date.now() / 1000` does. It is rounded up, which selects the same keys.
   */
  #bound(given: unknown): string {
    if (this.#type !== "number") return this.stored(given);
    const number = Math.ceil(numberOf(given));
    if (Number.isNaN(number)) throw this.#refusal("A bound", `a number, but is ${shown(given)}`);
    return this.#prefix + sortable(Math.max(-beyondSafe, Math.min(number, beyondSafe)));
  }

  #refusal(subject: string, expected: string): RaftError {
    return invalid(`${subject} of ${shown(this.#prefix)} must be ${expected}.`);
  }
}

/**
 * Converts a key to a number, or returns NaN if it is not numeric. An id is a bigint if it comes from `increment`, and
 * text if it comes from a URL, so both are accepted.
 */
function numberOf(key: unknown): number {
  const isDigits = typeof key === "string" && decimal.test(key);
  return typeof key === "number" || typeof key === "bigint" || isDigits ? Number(key) : NaN;
}

/** This format is stored. A minus sign sorts before the digits, and the complement puts -2 before -1. */
function sortable(number: number): string {
  const [sign, rest] = number < 0 ? ["-", complement + BigInt(number)] : ["", number];
  return sign + String(rest).padStart(digits, "0");
}

function shown(key: unknown): string {
  return typeof key === "string" ? JSON.stringify(key) : String(key);
}
