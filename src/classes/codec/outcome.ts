/**
 * Encodes whatever the code of a class has returned or thrown.
 *
 * The outcome of a call is stored in a row, so that a repetition of the call gets the same one. But a user's code can
 * return or throw anything, including values that are too large or can't be copied. These functions then encode an
 * error that says so, and do not throw.
 */

import { Thrown } from "../base/replicated-class.ts";
import { thrownText } from "../base/thrown-text.ts";
import { encodeResult } from "./call-codec.ts";
import { aborts } from "./claim.ts";
import { decodeValue, encodeValue } from "./values.ts";

/** SQLite's rows have at most 2 MB. */
export const maxResultBytes = 1_500_000;
/**
 * The platform's limit for RPC. A result between `maxResultBytes` and this size is never stored, and the caller fetches
 * it from the node that has run the call.
 */
export const maxCollectedBytes = 32 * 1024 * 1024;

export class Encoded {
  readonly bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }
}

export function encodeError(error: unknown, method: string): Uint8Array {
  try {
    return encodeResult({ kind: "threw", error: withResetMark(error) }, method, maxResultBytes);
  } catch {
    return encodeResult({ kind: "threw", error: new Error(thrownText(error).slice(0, 1000)) }, method);
  }
}

/** Marks a copy, because a class can throw the same error again without a reset. */
function withResetMark(error: unknown): unknown {
  if (!(error instanceof Error && aborts.has(error))) return error;
  return Object.assign(decodeValue(encodeValue(error, "The error contains")) as Error, { durableObjectReset: true });
}

/** Takes a value, a `Thrown` or an `Encoded`. As in a plain object, a value that can't be sent becomes an error that undoes nothing. */
export function encodeOutcome(value: unknown, method: string, maxBytes = maxResultBytes): Uint8Array {
  if (value instanceof Encoded) return value.bytes;
  if (value instanceof Thrown) return encodeError(value.error, method);
  try {
    return encodeResult({ kind: "returned", value }, method, maxBytes);
  } catch (error) {
    return encodeError(error, method);
  }
}
