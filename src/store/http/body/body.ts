/**
 * Reads the bodies of requests up to a limit.
 *
 * All requests of an isolate share 128 MB, so a limit for each body is not enough. Unless it is tiny, a body also
 * reserves its memory from a common budget (`request-memory.ts`), and may have to wait for it. A body is "short" up to
 * `smallBytes`, which is 16 KiB. Short bodies have a part of the budget to themselves, so they don't wait behind long
 * ones.
 */

import { maxValueBytes } from "../../model/limits.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { type ChunkReader, chunkReader } from "../../../group/routing/transport/chunk-reader.ts";
import { smallBytes } from "../../../support/memory/memory.ts";
import { largeValueAdvice } from "../../model/large-values.ts";
import { bodyCopies, freeBodyBytes, memoryOf, type RequestMemory } from "./request-memory.ts";

export interface BodyLimit {
  readonly maxBytes: number;
  readonly message: string;
}

const valueLimit: BodyLimit = {
  maxBytes: maxValueBytes,
  message: `A value must be at most ${maxValueBytes} bytes long. ${largeValueAdvice}`,
};

/**
 * The size of the buffers that a body needs while it is read as a stream, until it proves to be long and reserves its
 * own memory. It depends on whether the request has a `Content-Length`.
 */
const startBytes = { withLength: 3 * smallBytes, withoutLength: 1.5 * smallBytes } as const;

export const endedEarly = "The body ended early or could not be read.";

/**
 * Returns the whole body, whose memory counts until the response. Throws `too_large` without reading more than the limit, and
 * `overloaded` if the isolate has no memory for it.
 */
export async function readBody(request: Request, limit = valueLimit): Promise<Uint8Array> {
  const length = Number(request.headers.get("content-length") ?? Number.NaN);
  if (length > limit.maxBytes) throw tooLarge(limit);
  const memory = memoryOf(request);
  memory.enter(request.url);
  if (length <= smallBytes) {
    // HTTP ends the body at its Content-Length, so it is safe to read all of it at once.
    const read = (): Promise<ArrayBuffer> => memory.receive(request.arrayBuffer().catch(() => unreadable(endedEarly)));
    const bytes = new Uint8Array(await memory.whileArriving(length, read));
    if (bytes.length > limit.maxBytes) throw tooLarge(limit);
    return isCountedAsShort(bytes) ? await counted(request, bytes) : bytes;
  }
  if (request.body === null) return new Uint8Array(0);
  const body = request.body as ReadableStream<Uint8Array>;
  const bytes = await memory.whileArriving(
    Number.isNaN(length) ? startBytes.withoutLength : startBytes.withLength,
    () => {
      // Most bodies without a length are short, and need no buffer of their own.
      const chunks = chunksOf(body, endedEarly, memory, Number.isNaN(length) ? plainReader(body) : chunkReader(body));
      return gather(chunks, limit, memory, Number.isNaN(length) ? undefined : length);
    },
  );
  return isCountedAsShort(bytes) ? await counted(request, bytes) : bytes;
}

function isCountedAsShort({ length }: Uint8Array): boolean {
  return bodyCopies * length > freeBodyBytes && length <= smallBytes;
}

async function counted(request: Request, bytes: Uint8Array): Promise<Uint8Array> {
  await memoryOf(request).reserveShort(bodyCopies * bytes.length);
  return bytes;
}

/** Refuses a compressed value, because values are stored as they are sent. */
export function refuseCompression(headers: Headers): void {
  const encoding = headers.get("content-encoding");
  if (encoding === null || encoding.toLowerCase() === "identity") return;
  throw new ApiError(
    "unsupported_encoding",
    "Content-Encoding is not supported, because values are stored as they are sent.",
  );
}

/** Returns all bytes of a stream, up to the size of a value. */
export function readStream(
  stream: ReadableStream<Uint8Array>,
  cause: string,
  memory: RequestMemory,
): Promise<Uint8Array> {
  return memory.whileArriving(startBytes.withoutLength, () =>
    gather(chunksOf(stream, cause, memory), valueLimit, memory),
  );
}

/**
 * Joins chunks, up to a limit. It reserves memory only after the first bytes have arrived, so that a client can't
 * occupy memory by sending only a `Content-Length`.
 *
 * @param declaredBytes the length, if it is known
 */
export async function gather(
  chunks: AsyncIterable<Uint8Array>,
  limit: BodyLimit,
  memory?: RequestMemory,
  declaredBytes?: number,
): Promise<Uint8Array> {
  let buffer = new Uint8Array(0);
  let length = 0;
  const refuse = async (error: unknown): Promise<never> => {
    memory?.releaseBody();
    buffer = new Uint8Array(0);
    // Reads the rest, so that a client that is still sending receives the error. See `discardBody`.
    if (declaredBytes !== undefined) for await (const _ of chunks);
    throw error;
  };
  for await (const chunk of chunks) {
    length += chunk.length;
    if (length > limit.maxBytes) throw tooLarge(limit);
    if (length > buffer.length) {
      const most = length <= smallBytes ? smallBytes : limit.maxBytes;
      const capacity = Math.min(Math.max(length, declaredBytes ?? 2 * length), most);
      if (length > smallBytes) await memory?.reserve(bodyCopies * capacity).catch(refuse);
      const larger = new Uint8Array(capacity);
      larger.set(buffer);
      buffer = larger;
    }
    buffer.set(chunk, length - chunk.length);
  }
  if (length > smallBytes) await memory?.reserve(bodyCopies * length);
  return length === buffer.length ? buffer : buffer.slice(0, length);
}

/** Cancels the stream if the caller stops early. `cause` is the message for a stream that breaks. */
export async function* chunksOf(
  stream: ReadableStream<Uint8Array>,
  cause: string,
  memory?: RequestMemory,
  reader = chunkReader(stream),
): AsyncGenerator<Uint8Array, void> {
  try {
    for (;;) {
      // The reader may enlarge its buffer only while the body has reserved memory, and not while it waits or after a
      // refusal.
      const next = reader.read(memory?.holdsBody === false ? 0 : undefined).catch((error: unknown) => {
        if (error instanceof ApiError) throw error;
        return unreadable(cause);
      });
      const chunk = await (memory?.receive(next) ?? next);
      if (chunk === undefined) return;
      yield chunk.slice();
    }
  } finally {
    // The sender may only notice when it has sent everything. That is harmless.
    void reader.cancel().catch(() => undefined);
  }
}

/** Waits for the first value, so that an error before it is thrown here. Returns it, and all values including that one. */
export async function peek<T>(values: AsyncGenerator<T, void>): Promise<[T | undefined, AsyncGenerator<T, void>]> {
  const first = await values.next();
  if (first.done === true) return [undefined, values];
  return [first.value, precededBy([first], values)];
}

/** Not a generator function, whose frame would keep the first value for as long as the others come. */
function precededBy<T>(ahead: IteratorResult<T, void>[], values: AsyncGenerator<T, void>): AsyncGenerator<T, void> {
  const next = values.next.bind(values);
  return Object.assign(values, { next: async () => ahead.pop() ?? (await next()) });
}

function plainReader(stream: ReadableStream<Uint8Array>): ChunkReader {
  const reader = stream.getReader();
  return { read: async () => (await reader.read()).value, cancel: () => reader.cancel() };
}

function tooLarge({ message }: BodyLimit): ApiError {
  return new ApiError("too_large", message);
}

/** A broken body is an error of the client. */
export function unreadable(cause: string): never {
  throw new ApiError("invalid_body", cause);
}
