/** Reads the bodies of requests up to a limit. */

import { concatenate } from "../../bytes/records.ts";
import { maxValueBytes } from "../../kv/limits.ts";
import { ApiError } from "../../cluster/errors.ts";

/** The limit, and the message of the error beyond it. */
export interface BodyLimit {
  readonly maxBytes: number;
  readonly message: string;
}

const valueLimit: BodyLimit = {
  maxBytes: maxValueBytes,
  message: `A value must be at most ${maxValueBytes} bytes long.`,
};

export const endedEarly = "The body ended early or could not be read.";

/** Returns the whole body. Throws `too_large` without reading more than the limit. */
export async function readBody(request: Request, limit = valueLimit): Promise<Uint8Array> {
  const length = request.headers.get("content-length");
  if (length === null) return await readStream(request.body as ReadableStream<Uint8Array> | null, limit);
  if (Number(length) > limit.maxBytes) throw tooLarge(limit);
  // HTTP ends the body at its Content-Length, so it is safe to read all of it at once.
  const bytes = new Uint8Array(await request.arrayBuffer().catch(() => unreadable(endedEarly)));
  if (bytes.length > limit.maxBytes) throw tooLarge(limit);
  return bytes;
}

/** Cloudflare accepts no larger body, on any plan. */
const maxDiscardedBytes = 500_000_000;

/**
 * Reads a body that was refused. Otherwise the connection closes while the client still sends, and Node's `fetch` reports
 * that instead of the response. Without a Content-Length the client may wait for the response before it sends more, and
 * with `Expect` before it sends anything.
 */
export async function discardBody(request: Request): Promise<void> {
  const { headers, body, bodyUsed } = request;
  const length = Number(headers.get("content-length") ?? 0);
  if (body === null || bodyUsed || length < 1 || length > maxDiscardedBytes || headers.has("expect")) return;
  const reader = (body as ReadableStream<Uint8Array>).getReader();
  const read = (): Promise<boolean> =>
    reader.read().then(
      ({ done }) => done,
      () => true,
    );
  while (!(await read()));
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

/** Refuses a body that would have no effect, because the client expects one. */
export async function refuseBody(request: Request, message: string): Promise<void> {
  const bytes = await readBody(request);
  if (bytes.length > 0) throw new ApiError("invalid_body", message);
}

/** The same, but accepts the empty JSON that some clients send with each `POST`. */
export async function refuseFields(request: Request, message: string): Promise<void> {
  const text = new TextDecoder().decode(await readBody(request));
  if (!/^(?:\{\s*\}|null|""|)$/.test(text.trim())) throw new ApiError("invalid_body", message);
}

/** Returns all bytes of a stream, with the same limit. */
export async function readStream(
  stream: ReadableStream<Uint8Array> | null,
  limit = valueLimit,
  cause = endedEarly,
): Promise<Uint8Array> {
  if (stream === null) return new Uint8Array(0);
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of chunksOf(stream, cause)) {
    length += chunk.length;
    if (length > limit.maxBytes) throw tooLarge(limit);
    chunks.push(chunk);
  }
  return concatenate(chunks);
}

/** Cancels the stream if the caller stops early. `cause` is the message for a stream that breaks. */
export async function* chunksOf(stream: ReadableStream<Uint8Array>, cause: string): AsyncGenerator<Uint8Array, void> {
  const reader = stream.getReader();
  try {
    for (;;) {
      const { done, value } = await reader.read().catch(() => unreadable(cause));
      if (done) return;
      yield value;
    }
  } finally {
    // The sender may only notice when it has sent everything. That is harmless.
    void reader.cancel().catch(() => undefined);
  }
}

function tooLarge({ message }: BodyLimit): ApiError {
  return new ApiError("too_large", message);
}

/** A broken body is an error of the client. */
export function unreadable(cause: string): never {
  throw new ApiError("invalid_body", cause);
}
