/**
 * Gives the values and errors of calls the members that the platform adds to them.
 *
 * The platform's RPC makes each result disposable, and adds `remote`, `retryable` or `overloaded` to errors. Code that
 * was written for it uses `using` on results, and decides by those flags whether to retry. Our results are decoded from
 * bytes, so the stub passes them through these functions.
 */

import { closedObjectError, isClosedObjectError } from "../../group/base/maintenance.ts";
import { ApiError } from "../../group/base/errors.ts";
import type { CallResult } from "../codec/call-codec.ts";

/** The platform's types lack this member. */
interface V8Error {
  captureStackTrace(error: Error, above: (error: unknown) => never): void;
}

/** For a result without references, `using` has nothing to release. */
const disposable = { [Symbol.dispose]: (): void => undefined };

/** Returns what the class has returned, or throws what it has thrown, whatever that is. */
export function valueOf(result: CallResult, id?: DurableObjectId): unknown {
  if (result.kind === "returned") return marked(result.value, Symbol.dispose, disposable[Symbol.dispose]);
  if (result.kind !== "threw") throw new Error("The object runs another version of its class.");
  const { error } = result;
  if (isClosedObjectError(error)) throw closedObjectError();
  if (typeof error !== "object" || error === null) throw error;
  if ("durableObjectReset" in error) throw marked(error, "durableObjectReset", error.durableObjectReset);
  if ("interrupted" in error) throw error as unknown;
  if (id !== undefined && !("durableObjectId" in error)) {
    // Taking the text of an id enters it in the index, which most errors should not cost.
    const set = (value: unknown): void => void marked(error, "durableObjectId", value);
    Object.defineProperty(error, "durableObjectId", { get: () => id.toString(), set, configurable: true });
  }
  throw "remote" in error ? (error as unknown) : marked(error, "remote", true);
}

/** Throws the failure of a call again. Routers repeat a call that is `retryable`, so only one that has had no effect says so. */
export function markFailure(error: unknown): never {
  // The stack of a decoded error is full of the library's frames. From here it reaches the code that awaits the call.
  if (error instanceof Error && ("remote" in error || "durableObjectReset" in error)) {
    (Error as unknown as V8Error).captureStackTrace(error, markFailure);
  }
  if (!(error instanceof ApiError)) throw error;
  if (error.code === "overloaded") marked(error, "overloaded", true);
  else if (["unavailable", "no_leader", "timeout"].includes(error.code) && !error.ambiguous) {
    marked(error, "retryable", true);
  }
  throw error;
}

/** Programs compare and serialize their results and errors, so a mark is not enumerable. */
function marked(owner: unknown, name: PropertyKey, value: unknown): unknown {
  if (typeof owner !== "object" || owner === null) return owner;
  return Object.defineProperty(owner, name, { value, enumerable: false, configurable: true, writable: true });
}
