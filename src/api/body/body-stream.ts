/** Reads the bytes of request bodies while they arrive, however they are compressed and encoded. */

import { concatenate } from "../../bytes/records.ts";
import { chunksOf, endedEarly, unreadable } from "./body.ts";
import { compressionOf, declaresDeflate, unicodeOf } from "./body-text.ts";
import { decompress } from "./decompress.ts";
import { memoryOf, type RequestMemory } from "./request-memory.ts";

/**
 * Yields the body as text, without a byte order mark at its start. Its first bytes show compression and UTF-16.
 *
 * @param refusal the error message for bytes that are not text. Missing: they are replaced
 */
export async function* textChunks(
  request: Request,
  refusal?: string,
  memory = memoryOf(request),
): AsyncGenerator<string, void> {
  const { headers, body } = request;
  const isDeflate = declaresDeflate(headers);
  if (body === null) return;
  yield* decodedChunks(body as ReadableStream<Uint8Array>, isDeflate, refusal, memory);
}

/** The same for the bytes of a file. */
export async function* decodedChunks(
  body: ReadableStream<Uint8Array>,
  isDeflate = false,
  refusal?: string,
  memory?: RequestMemory,
): AsyncGenerator<string, void> {
  const sent = withStart(chunksOf(body, endedEarly, memory));
  const first = await sent.next();
  if (first.done === true) return;
  const compression = compressionOf(first.value, isDeflate);
  const whole = startingWith(first.value, sent);
  let decoder: TextDecoder | undefined;
  for await (const chunk of compression === undefined ? whole : withStart(decompress(whole, compression, memory))) {
    decoder ??= new TextDecoder(unicodeOf(chunk), { fatal: refusal !== undefined, ignoreBOM: false });
    yield decoded(decoder, refusal, chunk);
  }
  if (refusal !== undefined && decoder !== undefined) yield decoded(decoder, refusal);
}

function decoded(decoder: TextDecoder, refusal = "", chunk?: Uint8Array): string {
  try {
    return chunk === undefined ? decoder.decode() : decoder.decode(chunk, { stream: true });
  } catch {
    return unreadable(refusal);
  }
}

/** Joins the first chunks until they have the two bytes that show an encoding. */
async function* withStart(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
  let start: Uint8Array = new Uint8Array(0);
  for await (const chunk of chunks) {
    const joined = start.length === 0 ? chunk : concatenate([start, chunk]);
    start = joined.length < 2 ? joined : new Uint8Array(0);
    if (joined.length >= 2) yield joined;
  }
  if (start.length > 0) yield start;
}

async function* startingWith(
  first: Uint8Array,
  rest: AsyncGenerator<Uint8Array, void>,
): AsyncGenerator<Uint8Array, void> {
  yield first;
  yield* rest;
}
