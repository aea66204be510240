/** Converts the commands, queries and results of a user's program to bytes. */

import { encodeText } from "../../support/bytes/records.ts";

/** Returns a copy, because the program may use its buffer again. */
export function bytesOf(given: unknown, what: string): Uint8Array {
  if (typeof given === "string") return encodeText(given);
  if (given instanceof Uint8Array) return new Uint8Array(given);
  if (given instanceof ArrayBuffer) return new Uint8Array(given.slice(0));
  throw new TypeError(`A ${what} must be a string or bytes. Encode other values, for example with JSON.stringify().`);
}

/** @param given what `timerCommand` has returned */
export function timerBytes(given: unknown): Uint8Array | undefined {
  return given === undefined ? undefined : bytesOf(given, "command of timerCommand()");
}

/** @param given what `query` has returned */
export function resultBytes(given: unknown): Uint8Array {
  if (given instanceof Promise) throw new TypeError("query() must return its result, and can't be async.");
  return bytesOf(given, "result of query()");
}
