/**
 * Tells a caller where to collect the rest of a call that goes on after its command.
 *
 * A method of a class from `replicate()` can wait for the outside, but a command has to end at once. So the command
 * covers only the first "segment", the code up to the first wait. In place of a result it returns a `Claim`, with the
 * id of the call and the node that runs it. The caller then asks that node for the real result, with the headers below
 * (`collect.ts`). If the instance ends before that, the call is `interrupted`.
 */

import type { CallResult } from "./call-codec.ts";
import type { PackedResponse } from "./http.ts";

/** Has the name of a claim, in a request to its node. */
export const collectHeader = "x-replicated-collect";
/** In such a request, after how many milliseconds the caller asks again if it still waits. Workers of 0.5.0 do not send it. */
export const patienceHeader = "x-replicated-patience";
/**
 * In such a request, it allows the node to let the platform encode the body. In the response it says that the node has done so, and
 * that the status is the class's. 0.5.0 knows neither, and passes on the bytes of the class.
 */
export const encodingHeader = "x-replicated-encoding";
/**
 * A call that runs no code, and only takes the waiting segments into the log. With the id of a claim, it returns the encoded result that
 * the last segment has stored under that id, if there is one. No class can have a method of this name.
 */
export const segmentMethod = "#turn";

/**
 * The only RPC method of a node. It takes the names of claims, and either receives the references that a caller lends to one call, or
 * returns a lease for each reference of a result.
 */
export const meetMethod = "#meet";

export interface Claim {
  readonly node: string;
  readonly id: Uint8Array;
  /** With it, the claim is for the body or the WebSocket of this response. Otherwise it is for an encoded result. */
  readonly head?: PackedResponse;
}

/** A claim travels as an error, so that a Worker of 0.4.0 can't take it for the result. */
export function asError(goesOn: Claim): Error {
  const message = "The call goes on in the object, but this Worker needs durable-raft 0.5.0 or later to wait for it.";
  return Object.assign(new Error(message), { goesOn });
}

export function claimIn(result: CallResult): Claim | undefined {
  if (result.kind !== "threw" || !(result.error instanceof Error)) return undefined;
  return (result.error as { readonly goesOn?: Claim }).goesOn;
}

/** The errors with which a class has reset itself. A plain object fails its open calls with their own messages. */
export const aborts = new WeakSet<Error>();

/** The error of a call whose instance has ended while the call waited. */
export function interrupted(cause?: unknown): Error {
  if (cause instanceof Error && aborts.has(cause)) {
    return Object.assign(new Error(cause.message), { name: cause.name, interrupted: true, durableObjectReset: true });
  }
  const text = "This call was interrupted. It may have taken effect in part, and will not run again.";
  return Object.assign(new Error(cause instanceof Error ? `${text} ${cause.message}` : text), { interrupted: true });
}

export function lostReference(): Error {
  const text =
    "This function or target belongs to an instance of the object that has ended. Ask the object for a new one.";
  return Object.assign(new Error(text), { interrupted: true });
}

export function isInterrupted(result: CallResult): boolean {
  return result.kind === "threw" && result.error instanceof Error && "interrupted" in result.error;
}
