/**
 * Carries the requests and responses of a wrapped class as values, so that `fetch` is a call like any other.
 *
 * The class's `fetch` can write, so it has to run as a command on the leader. The caller therefore "packs" the request,
 * with its whole body, into a plain value, and the leader unpacks it. The response returns as a packed "head", which
 * includes a short body. A long or unfinished body is the "rest", which the caller collects separately.
 */

import { concatenate } from "../../support/bytes/records.ts";
import { ApiError } from "../../group/base/errors.ts";
import { awaitOrThrow } from "../../support/time/time.ts";
import { type BodySource, completeStream, sourceOf } from "./body.ts";

/** The name by which `fetch` runs. No class can have a method of this name. */
export const fetchMethod = "#fetch";

/**
 * The largest body that is packed. With its headers it fits into one command, and into the row that stores one result.
 */
const maxBodyBytes = 1_048_576;

interface PackedMessage {
  readonly headers: [string, string][];
  readonly body: Uint8Array | null;
  /** Null for a stream of unknown length. */
  readonly length?: number | null | undefined;
}

export interface PackedRequest extends PackedMessage {
  readonly url: string;
  readonly method: string;
  readonly cf: unknown;
}

export interface PackedResponse extends PackedMessage {
  readonly status: number;
  readonly statusText: string;
}

export async function packRequest(request: Request, timeoutMs: number): Promise<PackedRequest> {
  const { method, cf, cache } = request;
  const headers = [...request.headers];
  for (const name of cache === undefined ? [] : ["cache-control", "pragma"]) {
    if (!request.headers.has(name)) headers.push([name, "no-cache"]);
  }
  const source = request.body && sourceOf(request.body);
  const body = source && (await readInTime(source, "request", timeoutMs));
  return { url: request.url.replace(/#.*/s, ""), method, headers, cf, body, length: source?.length };
}

/** Returns the request as the platform passes it to a plain object. */
export function unpackRequest(packed: PackedRequest, signal?: AbortSignal): Request {
  const { url, method, cf, body: bytes } = packed;
  const length = packed.length === null ? null : (bytes?.length ?? 0);
  // A client can send "Content-Length: 0" with any method, but a constructor takes no body for these.
  const isBodiless = bytes === null || (bytes.length === 0 && (method === "GET" || method === "HEAD"));
  const body = isBodiless ? null : completeStream(bytes, length);
  const init = { method, headers: packed.headers, cf, body, redirect: "manual", signal };
  const request = new Request(url, init as RequestInit);
  if (body === null) return request;
  const { headers } = request;
  if (!headers.has("content-length") && !headers.has("transfer-encoding")) {
    if (length === null) headers.set("transfer-encoding", "chunked");
    else headers.set("content-length", String(length));
  }
  // The platform's `clone` would lose the length of the body, in the copy and in the original. We call it only if the
  // body is used or being read, so that it throws its usual error.
  const clone = (): Request =>
    request.bodyUsed || request.body?.locked === true
      ? Request.prototype.clone.call(request)
      : unpackRequest({ ...packed, headers: [...headers] }, signal);
  return Object.defineProperty(request, "clone", { value: clone, configurable: true, writable: true });
}

/** Whether the platform compresses this body on its way out, unless the response says that it is compressed already. */
export function isEncoded({ headers }: Response): boolean {
  return ["gzip", "br"].includes(headers.get("content-encoding") ?? "");
}

/**
 * Splits a response into its head and the rest. A short body that is complete before the promise `late` resolves
 * travels in the head, unless the platform has to compress it. Any other body is returned as the rest.
 */
export async function beginResponse(
  response: unknown,
  late: Promise<null>,
): Promise<{ readonly head: PackedResponse; readonly rest?: BodySource }> {
  const { head, source } = splitResponse(response);
  if (source === null) return { head };
  if (isEncoded(response as Response)) return { head, rest: source };
  const chunks: Uint8Array[] = [];
  let next = source.read();
  for (let bytes = 0; bytes <= maxBodyBytes; next = source.read()) {
    const chunk = await Promise.race([next, late]);
    if (chunk === undefined) return { head: { ...head, body: concatenate(chunks) } };
    if (chunk === null) break;
    chunks.push(chunk);
    bytes += chunk.length;
  }
  next.catch(() => undefined);
  const first = [Promise.resolve(concatenate(chunks.splice(0))), next];
  return { head, rest: { ...source, read: () => first.shift() ?? source.read() } };
}

export function splitResponse(response: unknown): {
  readonly head: PackedResponse;
  readonly source: BodySource | null;
} {
  if (!(response instanceof Response) || response.type === "error") {
    throw new TypeError("fetch() must return a Response.");
  }
  const { status, statusText, headers, body } = response;
  const source = body && sourceOf(body);
  return { head: { status, statusText, headers: [...headers], body: null, length: source?.length }, source };
}

/**
 * Reads a body before its call is sent. The body can be the slow upload of a client, so the timeout `ms` begins anew
 * with each chunk.
 */
export function readInTime(source: BodySource, of: "argument" | "request", ms: number): Promise<Uint8Array> {
  const giveUp = (): Error => {
    source.cancel();
    const message = `A stream in this call's ${of} was still open after ${ms} ms without a chunk, so the call has not run. durable-raft reads it whole first. Send it in parts, or use a WebSocket.`;
    return new ApiError("timeout", message);
  };
  const read = () => awaitOrThrow(source.read(), ms, giveUp);
  return readBody({ ...source, read }, of);
}

export async function readBody(source: BodySource, of: string, progress?: () => void): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  for (let bytes = 0; bytes <= maxBodyBytes;) {
    const value = await source.read();
    if (value === undefined) return concatenate(chunks);
    progress?.();
    chunks.push(value);
    bytes += value.length;
  }
  source.cancel();
  throw new RangeError(
    `The body of a replicated object's ${of} can have at most 1 MiB. Send it in parts. durable-raft keeps each body in memory.`,
  );
}
