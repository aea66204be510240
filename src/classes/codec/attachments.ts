/**
 * Carries each `Response`, `Request`, `Headers`, `Blob` and stream of a call beside its encoded value.
 *
 * The arguments and the result of a call are encoded synchronously, but a body can only be read asynchronously. So the
 * encoder writes only the position of such a value, an "attachment". Its description and its body are "packed"
 * afterwards, and travel with the encoded bytes in a `Parcel`. A reference is an attachment too, but stays where it is
 * (docs/internals/segments.md).
 *
 * During a deploy, the other side may not know parcels. So a call with one has a prefix before its method, and a result
 * with one travels as an error. Earlier releases can decode both, and fail the call: a node finds no such method, and a
 * caller gets that error.
 */

import { isReference } from "../base/runtime.ts";
import { completeStream, sourceOf } from "./body.ts";
import type { CallResult } from "./call-codec.ts";
import type { Claim } from "./claim.ts";
import { type PackedResponse, readInTime } from "./http.ts";
import { type Attachment, type Attachments, decodeValue, isAttachment } from "./values.ts";

/** Precedes the name of a method whose only argument is a `Parcel`. No class can have a method of such a name. */
export const parcelPrefix = "#parcel ";

/** Replaces `parcelPrefix` if the parcel has references. */
export const loanPrefix = "#loan ";
/** Replaces `parcelPrefix` if an argument is a `ReadableStream` itself, and the parcel has no references. */
export const streamPrefix = "#stream ";
/**
 * The internal method that calls a reference which an earlier call has returned. Its arguments are the reference's
 * name, then the name of the method to call on it (null to call the reference itself), and then that call's arguments.
 */
export const memberMethod = "#member";

export interface KeptReference {
  /** The node that keeps the reference, and its id there. */
  readonly claim: Claim;
  /** If the reference is a function, the names of its fields. Undefined for an `RpcTarget`. */
  readonly fields: readonly string[] | undefined;
  /** The names of a target's getters. */
  readonly getters: readonly string[];
}

/**
 * Returns an empty list of attachments that also accepts references.
 *
 * @param isAllowed can exclude some references
 */
export function withReferences(isAllowed: (value: object) => boolean = () => true): Attachments {
  return Object.assign([], { takes: (value: object) => isReference(value) && isAllowed(value) });
}

/** An attachment without its body. */
type Description =
  | { readonly kind: "headers"; readonly headers: [string, string][] }
  | { readonly kind: "blob"; readonly type: string }
  | { readonly kind: "request"; readonly url: string; readonly init: object }
  | { readonly kind: "response"; readonly init: object }
  | { readonly kind: "networkError" }
  | { readonly kind: "stream" }
  | { readonly kind: "reference"; readonly kept?: KeptReference };

export interface PackedAttachment extends Pick<PackedResponse, "body" | "length"> {
  readonly description: Description;
  /**
   * Set if the body in a result is long or still being written. It names the node from which the caller collects the
   * body.
   */
  readonly claim?: Claim | undefined;
}

export interface Parcel {
  /** The encoded arguments or result, which refer to the attachments by position. */
  readonly bytes: Uint8Array;
  readonly attachments: readonly PackedAttachment[];
  /** The holes and named properties of arrays, for which `bytes` has no tags. */
  readonly rest?: Uint8Array | undefined;
  /** The node and the id under which the `[Symbol.dispose]` of a result is kept. */
  readonly disposer?: Claim | undefined;
}

export function describe(value: object): Description {
  if (!isAttachment(value)) return { kind: "reference" };
  if (value instanceof Headers) return { kind: "headers", headers: [...value] };
  if (value instanceof ReadableStream) return { kind: "stream" };
  if (value instanceof Blob) return { kind: "blob", type: value.type };
  const shared = { headers: [...value.headers], cf: structuredClone<unknown>(value.cf) };
  if (value instanceof Request) {
    const { url, method, redirect, cache } = value;
    return { kind: "request", url, init: { ...shared, method, redirect, cache } };
  }
  if (value.webSocket) throw new TypeError("durable-raft can't pass a WebSocket through RPC. Use fetch() of the stub.");
  const { type, status, statusText } = value;
  return type === "error" ? { kind: "networkError" } : { kind: "response", init: { ...shared, status, statusText } };
}

export function streamIn(value: object): ReadableStream | null {
  if (!isAttachment(value) || value instanceof Headers) return null;
  if (value instanceof ReadableStream) return value;
  return value instanceof Blob ? value.stream() : value.body;
}

/** Copies the headers now, because the caller can change them. The returned function reads the bodies. */
export function packerOf(bytes: Uint8Array, values: Attachments): (timeoutMs: number) => Promise<Parcel> {
  const described = values.map((value) => [describe(value), streamIn(value)] as const);
  return async (timeoutMs) => {
    // Several streams can have one producer, which fills them in order. So each is read, and timed, after the one before it.
    // If one fails, the later ones stay untouched: the caller may send them again, and a cancelled stream would read as empty.
    const attachments: PackedAttachment[] = [];
    for (const [description, stream] of described) {
      const source = stream && sourceOf(stream);
      const body = source && (await readInTime(source, "argument", timeoutMs));
      attachments.push({ description, body, length: source?.length });
    }
    return { bytes, attachments, rest: values.rest };
  };
}

/** @param streamed replaces the packed body of a request or a response */
export function unpack({ description, body: bytes, length }: PackedAttachment, streamed?: ReadableStream): Attachment {
  const body = (): ReadableStream | null => streamed ?? (bytes && completeStream(bytes, length ?? null));
  switch (description.kind) {
    case "headers":
      return new Headers(description.headers);
    case "blob":
      return new Blob(bytes === null ? [] : [bytes], { type: description.type });
    case "request": {
      // A client can send "Content-Length: 0" with any method, but a constructor takes no body for these.
      const isBodiless = ["GET", "HEAD"].includes((description.init as Request).method);
      return new Request(description.url, { ...description.init, body: isBodiless ? null : body() });
    }
    case "response":
      return new Response(body(), description.init);
    case "stream":
      return body() as ReadableStream;
    case "networkError":
      return Response.error();
    case "reference":
      throw new TypeError("The call has a position for a function or target, but has not lent one.");
  }
}

export function isPackedReference({ description }: PackedAttachment): boolean {
  return description.kind === "reference";
}

/** @param references those of the parcel, in their order */
export function argumentsIn({ bytes, attachments, rest }: Parcel, references: readonly object[]): unknown[] {
  const left = references.toReversed();
  const values = attachments.map((packed) => (isPackedReference(packed) ? left.pop() : undefined) ?? unpack(packed));
  return decodeValue(bytes, values, rest) as unknown[];
}

export function asResult(parcel: Parcel): CallResult {
  const field = parcel.attachments.some(({ description }) => ["reference", "stream"].includes(description.kind))
    ? "referenceParcel"
    : "resultParcel";
  const message = "The call has run, and its result is a parcel.";
  return { kind: "threw", error: Object.assign(new TypeError(message), { [field]: parcel }) };
}

export function parcelIn(result: CallResult): Parcel | undefined {
  if (result.kind !== "threw" || !(result.error instanceof Error)) return undefined;
  const { resultParcel, referenceParcel } = result.error as { resultParcel?: Parcel; referenceParcel?: Parcel };
  return resultParcel ?? referenceParcel;
}
