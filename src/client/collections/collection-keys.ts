/**
 * Translates between the keys of a collection and those of the store.
 *
 * A collection's key `42` is stored as its prefix and that key, such as `orders/42`. The store sorts keys as bytes, so
 * `9` would come after `10`. With `keyType: "number"`, numbers are therefore padded to 16 digits.
 */

import { invalid } from "../base/arguments.ts";
import { RaftError } from "../base/errors.ts";
import type { Span } from "../base/types.ts";
import type { CollectionOptions } from "./collection-types.ts";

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
    if (typeof key === "string" || (this.#type === "string" && Number.isFinite(key))) return this.#prefix + String(key);
    if (!Number.isFinite(key)) throw this.#refusal("A key", "text or a number");
    throw invalid(
      `The key ${shown(key)} of ${shown(this.#prefix)} is a number, but as text 9 would come after 10. Give the collection ` +
        '`keyType: "number"` if it is new, or `keyType: "string"` if it already has keys.',
    );
  }

  /** The store's key under which a collection without `keyType: "number"` has this numeric key, if that is another one. */
  unpadded(key: unknown): string | undefined {
    const plain = this.#prefix + String(numberOf(key));
    return this.#type !== "number" || plain === this.stored(key) ? undefined : plain;
  }

  /** Returns the collection's key, or an error for a key that a collection with numeric keys can't have written. */
  parse(stored: string): string | number | RaftError {
    const text = stored.slice(this.#prefix.length);
    if (this.#type !== "number") return text;
    const number = /^-\d+$/.test(text) ? Number(BigInt(text.slice(1)) - complement) : Number(text);
    if (Number.isSafeInteger(number) && sortable(number) === text) return number;
    return notPadded(stored);
  }

  range({ prefix = "", start = "", end = "" }: Selection): { prefix: string; start?: string; end?: string } {
    return {
      prefix: this.#part(prefix),
      ...(start !== "" && { start: this.#bound("`start`", start) }),
      ...(end !== "" && { end: this.#bound("`end`", end) }),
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

  #part(prefix: unknown): string {
    if (this.#type !== "number") return this.stored(prefix);
    if (prefix === "") return this.#prefix;
    throw invalid("Numeric keys have no `prefix`. List them with `start` and `end`, or watch one `key`.");
  }

  /**
   * Returns the store's key for the `start` or `end` of a range. A numeric bound may have a fraction, as
   * `Date.now() / 1000` does. It is rounded up, which selects the same keys.
   */
  #bound(name: string, given: unknown): string {
    if (this.#type !== "number" && (typeof given === "string" || Number.isFinite(given))) return this.stored(given);
    if (this.#type !== "number") throw this.#refusal(name, `text, but is ${shown(given)}`);
    const number = Math.ceil(numberOf(given));
    if (Number.isNaN(number)) throw this.#refusal(name, `a number, but is ${shown(given)}`);
    return this.#prefix + sortable(Math.max(-beyondSafe, Math.min(number, beyondSafe)));
  }

  #refusal(subject: string, expected: string): RaftError {
    return invalid(`${subject} of ${shown(this.#prefix)} must be ${expected}.`);
  }
}

export function notPadded(stored: string): RaftError {
  const message = `The key ${shown(stored)} was not written with \`keyType: "number"\`, which stores ${digits} digits. Use \`keyType: "string"\`, or put its value through this collection and delete the old key.`;
  return new RaftError("invalid_stored_value", message, { facts: { key: stored, field: "", issues: [] } });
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
