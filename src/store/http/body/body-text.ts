/**
 * Reads the UTF-8 text of request bodies, whole or while it arrives.
 *
 * JSON bodies and batches are read whole. Imports and the files of backups can be larger than the memory, so they are
 * read in chunks.
 */

import { concatenate } from "../../../support/bytes/records.ts";
import { type BodyLimit, chunksOf, endedEarly, gather, peek, readBody, unreadable } from "./body.ts";
import { type Compression, decompress } from "./decompress.ts";
import { bodyCopies, freeBodyBytes, memoryOf, type RequestMemory } from "./request-memory.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { countMarks, objectBytes } from "../../../support/json/json-limits.ts";
import { smallBytes } from "../../../support/memory/memory.ts";

/**
 * Each key and value in a body becomes a `Uint8Array`, which takes `entryBytes` even if it is empty. Their number is
 * estimated from the commas. The overhead matters only for short bodies, so the count stops at `maxCountedEntries`.
 */
const [entryBytes, maxCountedEntries] = [200, 256];

/**
 * Returns the whole body as text. The limit holds for the decompressed bytes, too.
 *
 * @param builtBytesOf estimates the memory of the objects that the request builds from the text, which can be large
 * even for a short body
 */
export async function readText(request: Request, limit: BodyLimit, builtBytesOf = objectBytes): Promise<string> {
  const isDeflate = declaresDeflate(request.headers);
  const memory = memoryOf(request);
  const bytes = await readBody(request, limit);
  const compression = compressionOf(bytes, isDeflate);
  const plain =
    compression === undefined ? bytes : await gather(decompress([bytes], compression, memory), limit, memory);
  const text = decoded(wholeDecoder, plain, false);
  const bufferedBytes =
    bodyCopies * plain.length + builtBytesOf(text) + entryBytes * countMarks(text, ",", maxCountedEntries);
  if (bufferedBytes > bodyCopies * smallBytes) await memory.reserve(bufferedBytes);
  else if (bufferedBytes > freeBodyBytes) await memory.reserveShort(bufferedBytes);
  else memory.releaseBody();
  return text;
}

export interface NumberedLine {
  /** From 1 on. */
  readonly number: number;
  readonly line: string;
}

const notBlank = /\S/g;

/**
 * Returns the lines that are not blank. Returns undefined as soon as there are more than `maxLines`, without splitting
 * the rest.
 */
export function linesOf(text: string, maxLines: number, lineEnd: "\n" | "\r" = "\n"): NumberedLine[] | undefined {
  const lines: NumberedLine[] = [];
  const endCode = lineEnd.charCodeAt(0);
  for (let [start, number] = [0, 1]; ;) {
    notBlank.lastIndex = start;
    if (!notBlank.test(text)) return lines;
    if (lines.length === maxLines) return undefined;
    const first = notBlank.lastIndex - 1;
    for (let at = start; at < first; at += 1) {
      if (text.charCodeAt(at) !== endCode) continue;
      number += 1;
      start = at + 1;
    }
    const end = text.indexOf(lineEnd, first);
    lines.push({ number, line: end === -1 ? text.slice(start) : text.slice(start, end) });
    if (end === -1) return lines;
    start = end;
  }
}

/** A file of gzip is uploaded without `Content-Encoding`, so its first two bytes count too. */
function compressionOf([first, second]: Uint8Array, isDeflate: boolean): Compression | undefined {
  if (isDeflate) return "deflate";
  return first === 0x1f && second === 0x8b ? "gzip" : undefined;
}

/** Throws for an encoding that is not supported. */
export function declaresDeflate(headers: Headers): boolean {
  const coding = headers.get("content-encoding")?.toLowerCase() ?? "";
  if (["", "identity", "gzip", "x-gzip", "deflate"].includes(coding)) return coding === "deflate";
  throw new ApiError("unsupported_encoding", "The Content-Encoding of JSON must be gzip, deflate or identity.");
}

const notUtf8 = "The body must be UTF-8. Save it as UTF-8, and send it again.";

/** It drops a byte order mark at the start. */
export function strictDecoder(): TextDecoder {
  return new TextDecoder("utf-8", { fatal: true, ignoreBOM: false });
}

const wholeDecoder = strictDecoder();

/**
 * Refuses invalid bytes instead of replacing them.
 *
 * @param stream whether more bytes follow
 */
export function decoded(decoder: TextDecoder, bytes: Uint8Array, stream: boolean, refusal = notUtf8): string {
  let text: string;
  try {
    text = decoder.decode(bytes, { stream });
  } catch {
    return unreadable(refusal);
  }
  // No JSON has a zero byte, but UTF-16 does, and can otherwise be valid UTF-8.
  return text.includes("\0") ? unreadable(refusal) : text;
}

/** Yields the body as text, without a byte order mark at its start. */
export async function* textChunks({ headers, body }: Request, memory: RequestMemory): AsyncGenerator<string, void> {
  const isDeflate = declaresDeflate(headers);
  if (body !== null) yield* decodedChunks(body as ReadableStream<Uint8Array>, isDeflate, undefined, memory);
}

/**
 * The same for the bytes of a file.
 *
 * @param refusal the error message for bytes that are not UTF-8
 */
export async function* decodedChunks(
  body: ReadableStream<Uint8Array>,
  isDeflate = false,
  refusal?: string,
  memory?: RequestMemory,
): AsyncGenerator<string, void> {
  const [first, whole] = await peek(withStart(chunksOf(body, endedEarly, memory)));
  if (first === undefined) return;
  const compression = compressionOf(first, isDeflate);
  const decoder = strictDecoder();
  for await (const chunk of compression === undefined ? whole : decompress(whole, compression, memory)) {
    yield decoded(decoder, chunk, true, refusal);
  }
  // It throws if the last character is incomplete.
  decoded(decoder, new Uint8Array(0), false, refusal);
}

/** Joins the first chunks until they have the two bytes that mark gzip. */
async function* withStart(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
  let start: Uint8Array = new Uint8Array(0);
  for await (const chunk of chunks) {
    const joined = start.length === 0 ? chunk : concatenate([start, chunk]);
    start = joined.length < 2 ? joined : new Uint8Array(0);
    if (joined.length >= 2) yield joined;
  }
  if (start.length > 0) yield start;
}
