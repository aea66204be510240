/** Carries the short bodies of internal calls in a header, which the receiver reads sooner than a body. */

import { decodeBase64, encodeBase64 } from "../bytes/base64.ts";
import { MalformedError } from "../bytes/records.ts";
import { internalHeader } from "./calls.ts";

// Reading a body costs the receiver another event-loop iteration, and a write would wait for seven such iterations.
//
// A call with its body in the header is a GET request. Nodes before 0.2.0 refuse such a call before it takes effect. So
// a caller sends one only to an object whose response has had the header too. By sending the header, even an empty one,
// a caller says that it can read responses with the body in the header.

/**
 * The longest body that travels in the header. In base64 it is a third longer, and Cloudflare allows 16 KB for a
 * header.
 */
const maxShortBytes = 2048;
/**
 * How many objects `ShortBodyReaders` remembers, which limits its memory. Calls to further objects have ordinary
 * bodies.
 */
const maxReaders = 10_000;

/** Where the body of a response is. */
export interface ResponseParts {
  readonly body: BodyInit | null;
  readonly headers: Readonly<Record<string, string>>;
}

export interface RequestParts extends ResponseParts {
  readonly method: "GET" | "POST";
}

/** @param readsHeader whether the called object reads short bodies from the header */
export function requestParts(body: BodyInit | null, readsHeader: boolean): RequestParts {
  if (!readsHeader || !isShort(body)) return { method: "POST", body, headers: { [internalHeader.shortBody]: "" } };
  return { method: "GET", ...inHeader(body) };
}

/** @param request the headers of the request */
export function responseParts(body: BodyInit | null, request: Headers): ResponseParts {
  return isShort(body) && request.has(internalHeader.shortBody) ? inHeader(body) : { body, headers: {} };
}

/** Reads the body of a call or of a response, wherever it is. Throws a `MalformedError` for an invalid header. */
export async function readBody(message: Request | Response): Promise<Uint8Array> {
  return bodyInHeader(message) ?? new Uint8Array(await message.arrayBuffer());
}

/** Remembers the objects that read short bodies from the header. */
export class ShortBodyReaders {
  private readonly objects = new Set<string>();

  includes(object: string): boolean {
    return this.objects.has(object);
  }

  /** Called with the headers of each response. */
  responded(object: string, response: Headers): void {
    if (!response.has(internalHeader.shortBody)) this.objects.delete(object);
    else if (this.objects.size < maxReaders) this.objects.add(object);
  }

  /** Called when an object may have restarted with release 0.1.0, which does not read the header. */
  forget(object: string): void {
    this.objects.delete(object);
  }
}

function bodyInHeader(message: Request | Response): Uint8Array | undefined {
  const text = message.headers.get(internalHeader.shortBody);
  // With an empty header, a POST request says only what its caller can read.
  if (text === null || (text === "" && message instanceof Request && message.method !== "GET")) return undefined;
  const body = decodeBase64(text);
  // The message has no other body to fall back on. An empty body in its place would be a different command or result.
  if (body === undefined) throw new MalformedError("the header with the body is invalid");
  return body;
}

function isShort(body: BodyInit | null): body is Uint8Array | null {
  return body === null || (body instanceof Uint8Array && body.length <= maxShortBytes);
}

function inHeader(body: Uint8Array | null): ResponseParts {
  return { body: null, headers: { [internalHeader.shortBody]: body === null ? "" : encodeBase64(body) } };
}
