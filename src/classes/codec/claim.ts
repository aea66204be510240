/**
 * Tells a caller where to collect the rest of a call that goes on after its command.
 *
 * A method of a class from `replicate()` can wait for the outside, but a command has to end at once. So the command
 * covers only the first segment. In place of a result it returns a `Claim`. The caller then asks the claim's node for
 * the real result, with the headers below. If the instance ends before that, the call is `interrupted`.
 */

import type { CallResult } from "./call-codec.ts";
import type { PackedResponse } from "./http.ts";

/** A caller's request to the node of a claim has the claim's id in this header. */
export const collectHeader = "x-replicated-collect";
/** In that request, the interval in milliseconds at which the caller asks again while it waits. */
export const patienceHeader = "x-replicated-patience";
/**
 * In that request, it allows the node to have the platform compress the body, as the class's `Content-Encoding` asks.
 * In the response, it says that the node has done so, and that the status is that of the class's response.
 */
export const encodingHeader = "x-replicated-encoding";
/**
 * The method of a command that runs no code of the class. Segments after a wait run between commands, and this command,
 * like any other, takes their writes into the log. A caller that has lost the node of its claim sends it with the
 * claim's id, and gets the call's encoded result if the last segment has stored one. No class can have a method of this
 * name.
 */
export const segmentMethod = "#turn";

/**
 * The RPC method by which a caller exchanges references with the node of a claim. It takes the ids of claims. It either
 * receives the references among the arguments of one call, or returns a lease for each reference in a result. A lease
 * is an RPC stub whose disposal tells the node that it can drop the reference.
 */
export const meetMethod = "#meet";

export interface Claim {
  readonly node: string;
  readonly id: Uint8Array;
  /**
   * The status and headers of a response. If they are given, the claim is for the body or the WebSocket of that
   * response. Otherwise it is for an encoded result.
   */
  readonly head?: PackedResponse;
}

/** A claim travels as an error, which is the form that 0.10.0 sends and reads. */
export function asError(goesOn: Claim): Error {
  const message = "The call goes on in the object.";
  return Object.assign(new Error(message), { goesOn });
}

export function claimIn(result: CallResult): Claim | undefined {
  if (result.kind !== "threw" || !(result.error instanceof Error)) return undefined;
  return (result.error as { readonly goesOn?: Claim }).goesOn;
}

/**
 * The errors with which a class has reset itself (`ctx.abort()`). An ordinary Durable Object fails its open calls with
 * the message of such an error, so `interrupted` keeps that message too.
 */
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
