/** Carries the requests and responses of a wrapped class as values, so that `fetch` is a call like any other. */

import { concatenate } from "../../bytes/records.ts";
import type { Ticket } from "../compat/relay/ticket.ts";
import { waitingAdvice, Unfinished } from "../base/replicated-class.ts";

/** The name by which `fetch` runs. No class can have a method of this name. */
export const fetchMethod = "#fetch";

/** With its headers it fits into one command, and into the row of one result. */
const maxBodyBytes = 1_048_576;
/**
 * The node does nothing else while it reads a body. A complete one takes many events, and a busy machine can pause between any two.
 * So a body counts as a stream after `quiet` checks in a row without a chunk, or after `most` in all.
 */
const bodyChecks = { everyMs: 25, quiet: 2, most: 20 };

export interface PackedRequest {
  readonly url: string;
  readonly method: string;
  readonly headers: [string, string][];
  readonly cf: unknown;
  readonly body: Uint8Array | null;
}

export interface PackedResponse {
  /** Stands for its WebSocket. */
  readonly ticket?: Ticket;
  readonly status: number;
  readonly statusText: string;
  readonly headers: [string, string][];
  readonly body: Uint8Array | null;
}

export async function packRequest({ url, method, headers, cf, body }: Request): Promise<PackedRequest> {
  return { url, method, headers: [...headers], cf, body: body && (await readBody(body.getReader(), "request")) };
}

/** The platform reads bytes in later events, which a call can't await. A stream of JavaScript needs only microtasks. */
export function unpackRequest(packed: PackedRequest): Request {
  const { url, body, ...init } = packed;
  const start = (controller: ReadableStreamDefaultController): void => {
    controller.enqueue(body?.slice());
    controller.close();
  };
  return new Request(url, { ...init, body: body && new ReadableStream({ start }) } as RequestInit);
}

export function unpackResponse({ body, ...init }: PackedResponse): Response {
  return new Response(body, init);
}

/**
 * Call it within the run, so that the code behind a stream belongs to that.
 *
 * @param progress is called for each chunk
 */
export function readResponse(
  response: unknown,
  progress: () => void,
  ticket: () => Ticket,
): PackedResponse | Unfinished {
  if (!(response instanceof Response)) throw new TypeError("fetch() must return a Response.");
  const head = { status: response.status, statusText: response.statusText, headers: [...response.headers] };
  if (response.status === 101) return { ...head, body: null, ticket: ticket() };
  if (response.body === null) return { ...head, body: null };
  const reader = response.body.getReader();
  const checks = { quiet: 0, all: 0 };
  const reading = readBody(reader, "response", () => {
    checks.quiet = 0;
    progress();
  });
  reading.catch(() => undefined);
  return new Unfinished(async (): Promise<PackedResponse> => {
    const late = Promise.withResolvers<never>();
    const reason = `A replicated object can't stream its response. Return a complete body, or use a WebSocket. ${waitingAdvice}`;
    const check = (): void => {
      checks.quiet += 1;
      checks.all += 1;
      if (checks.quiet >= bodyChecks.quiet || checks.all >= bodyChecks.most) late.reject(new TypeError(reason));
      else timer = setTimeout(check, bodyChecks.everyMs);
    };
    let timer = setTimeout(check, bodyChecks.everyMs);
    try {
      return { ...head, body: await Promise.race([reading, late.promise]) };
    } finally {
      clearTimeout(timer);
      reader.cancel().catch(() => undefined);
    }
  });
}

export interface BodySource {
  /** Returns undefined at the end. */
  readonly read: () => Promise<Uint8Array | undefined>;
  readonly cancel: () => void;
}

/** A short body that is complete before `late` travels in the head. Any other is the rest. */
export async function beginResponse(
  response: unknown,
  late: Promise<null>,
): Promise<{ readonly head: PackedResponse; readonly rest?: BodySource }> {
  if (!(response instanceof Response)) throw new TypeError("fetch() must return a Response.");
  const head = { status: response.status, statusText: response.statusText, headers: [...response.headers], body: null };
  if (response.body === null) return { head };
  const reader = response.body.getReader();
  const chunks: Uint8Array[] = [];
  let next = readChunk(reader, "response");
  for (let bytes = 0; bytes <= maxBodyBytes; next = readChunk(reader, "response")) {
    const chunk = await Promise.race([next, late]);
    if (chunk === undefined) return { head: { ...head, body: concatenate(chunks) } };
    if (chunk === null) break;
    chunks.push(chunk);
    bytes += chunk.length;
  }
  next.catch(() => undefined);
  const first = [Promise.resolve(concatenate(chunks.splice(0))), next];
  const cancel = (): void => void reader.cancel().catch(() => undefined);
  return { head, rest: { read: () => first.shift() ?? readChunk(reader, "response"), cancel } };
}

async function readChunk(reader: ReadableStreamDefaultReader, of: string): Promise<Uint8Array | undefined> {
  const { done, value } = (await reader.read()) as { done: boolean; value: unknown };
  if (done) return undefined;
  if (value instanceof Uint8Array) return new Uint8Array(value);
  throw new TypeError(`The stream of a ${of} must have Uint8Array chunks.`);
}

async function readBody(reader: ReadableStreamDefaultReader, of: string, progress?: () => void): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  for (let bytes = 0; bytes <= maxBodyBytes;) {
    const value = await readChunk(reader, of);
    if (value === undefined) return concatenate(chunks);
    progress?.();
    chunks.push(value);
    bytes += value.length;
  }
  reader.cancel().catch(() => undefined);
  throw new RangeError(`The body of a replicated object's ${of} can have at most 1 MiB. Send it in parts.`);
}
