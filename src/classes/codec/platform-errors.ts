/**
 * Reduces the errors in the calls of a wrapped class to what the platform would carry under the flags of this Worker.
 *
 * The callers of a wrapped class were written for the platform's RPC. Depending on the compatibility flags, that drops
 * an error's own fields and its class. Our codec carries more, so callers would see other errors after `replicate()`
 * than before. So the leader passes arguments, results and errors through these functions before it encodes them.
 */

import { isClosedObjectError } from "../../group/base/maintenance.ts";
import { copiesErrorFields } from "../../support/platform/observed.ts";
import { isEnumerable, replaceParts, shallowCopy } from "../base/containers.ts";
import { thrownText } from "../base/thrown-text.ts";
import { aborts } from "./claim.ts";
import { maxResultBytes } from "./outcome.ts";
import { type Attachments, encodeUpTo, errors, maxDepth } from "./values.ts";

/**
 * The flags that an error keeps even if only its text is carried. The platform has the first three, and the last is
 * ours.
 */
const flags = ["overloaded", "retryable", "durableObjectReset", "interrupted"];

/**
 * Reduces the errors within arguments or a result. It looks only into containers such as arrays and plain objects, so
 * it reads no field of an `RpcTarget`.
 */
export function asPassed<Value>(value: Value): Value {
  if (copiesErrorFields) return value;
  const open = (container: object): object =>
    container instanceof Error ? cloneOf(container) : shallowCopy(container);
  return replaceParts(value, { replace: (part) => part, open, isClosed: (_, depth) => depth > maxDepth }) as Value;
}

/**
 * Reduces an error that a method or `fetch` has thrown. The platform sends a clone if it can, and otherwise only the
 * text.
 *
 * @param attachments is given if the error may contain values such as a `Response`, which travel beside its encoding
 * (`attachments.ts`)
 */
export function asThrown(error: unknown, attachments?: Attachments): unknown {
  // The errors of `ctx.abort()` and of maintenance stay unchanged, because the library must recognize them later.
  if (!(error instanceof Error) || aborts.has(error) || isClosedObjectError(error)) return error;
  if (!copiesErrorFields) return fromText(error);
  try {
    const clone = structuredClone(shallowCopy(error));
    encodeUpTo(clone, "", maxResultBytes, () => new RangeError("The error is too large."), 0, undefined, attachments);
    return clone;
  } catch {
    return fromText(error);
  }
}

/** The cause stays out of the clone, because it can hold what only a call can carry, such as a function. */
function cloneOf(error: Error): Error {
  const [bare, cause] = [shallowCopy(error) as Error, Object.getOwnPropertyDescriptor(error, "cause")];
  delete bare.cause;
  const clone = structuredClone(bare);
  return cause === undefined || error instanceof DOMException ? clone : Object.assign(clone, { cause: error.cause });
}

/** An error with a standard name is of that class again. Any other name becomes a part of the message. */
function fromText(error: Error): Error {
  const { name, message } = error;
  const known = errors.find((one) => one.name === name);
  let plain: Error;
  if (error instanceof DOMException) plain = new DOMException(message, name);
  else if (name === "AggregateError") {
    plain = Object.setPrototypeOf(new Error(message), AggregateError.prototype) as Error;
  } else plain = known === undefined ? new Error(thrownText(error)) : new known(message);
  for (const flag of flags) {
    if (isEnumerable(error, flag) && Reflect.get(error, flag) === true) Reflect.set(plain, flag, true);
  }
  return plain;
}
