/** Encodes whatever the code of a class has returned or thrown, within the size of a row. */

import { Thrown } from "../base/replicated-class.ts";
import { thrownText } from "../base/thrown-text.ts";
import { encodeResult } from "./call-codec.ts";

/** SQLite's rows have at most 2 MB. */
export const maxResultBytes = 1_500_000;

export function encodeError(error: unknown, method: string): Uint8Array {
  try {
    return encodeResult({ kind: "threw", error }, method, maxResultBytes);
  } catch {
    return encodeResult({ kind: "threw", error: new Error(thrownText(error).slice(0, 1000)) }, method);
  }
}

/** Takes a value or a `Thrown`. As in a plain object, a value that can't be sent becomes an error that undoes nothing. */
export function encodeOutcome(value: unknown, method: string): Uint8Array {
  if (value instanceof Thrown) return encodeError(value.error, method);
  try {
    return encodeResult({ kind: "returned", value }, method, maxResultBytes);
  } catch (error) {
    return encodeError(error, method);
  }
}
