/**
 * Reads the text of request bodies, whole or while it arrives, however it is compressed and encoded.
 *
 * JSON bodies and batches are read whole with `readText`. Imports and the files of backups can be larger than the
 * memory, so they are read in chunks with `decodedChunks`. Clients often declare a compression or a character set that
 * they do not use, so the first bytes of the body take precedence over its headers. The memory for the text is reserved
 * from the isolate's budget (`request-memory.ts`).
 */

import { concatenate } from "../../bytes/records.ts";
import { type Unicode, unicodeOf } from "../../bytes/unicode.ts";
import { type BodyLimit, chunksOf, endedEarly, gather, peek, readBody, unreadable } from "./body.ts";
import { type Compression, decompress } from "./decompress.ts";
import { bodyCopies, freeBodyBytes, memoryOf, type RequestMemory } from "./request-memory.ts";
import { ApiError } from "../../cluster/base/errors.ts";
import { countMarks, objectBytes } from "../../bytes/json-limits.ts";
import { smallBytes } from "../../support/memory.ts";
import { lineAt } from "../../support/json-error.ts";

/**
 * Finds the character set in a `Content-Type`. It ignores UTF-16 and UTF-32, because those are detected from the bytes.
 */
const charset = /;\s*charset\s*=\s*"?(?!utf-?(?:16|32))([^\s";]+)/i;
/**
 * HTTP libraries declare these character sets by default, whatever the program sends. So UTF-8 is tried before them.
 */
const habitual = /^(?:utf-?8|iso-8859-1|latin-?1|(?:us-)?ascii)$/i;

/** The values of `Content-Encoding` that mean no compression. Some clients put a character set into that header. */
const notCompressions = /^(?:identity|utf-?8|(?:us-)?ascii|iso-8859-1|)$/;
/** The first bytes of JSON, with byte order marks. Compressed JSON never begins with these. */
const startOfText = /^[{["\s\0\xef\xfe\xff]/;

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
  const text = decodeText(plain, request.headers.get("content-type") ?? "");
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

/**
 * Detects the compression from the first bytes of the body. They identify gzip and uncompressed JSON, whatever
 * `Content-Encoding` says. Deflate is assumed only if that header declares it (`isDeflate`).
 */
function compressionOf([first = 0, second]: Uint8Array, isDeflate: boolean): Compression | undefined {
  if (first === 0x1f && second === 0x8b) return "gzip";
  if (!isDeflate || startOfText.test(String.fromCharCode(first))) return undefined;
  // Some clients leave out the header of zlib (RFC 9110, section 8.4.1.2).
  return first === 0x78 ? "deflate" : "deflate-raw";
}

/** Throws for an encoding that is not supported. */
export function declaresDeflate(headers: Headers): boolean {
  const given = headers.get("content-encoding");
  if (given === null) return false;
  const codings = given.toLowerCase().split(",");
  const [coding = "gzip", ...more] = codings.map((one) => one.trim()).filter((one) => !notCompressions.test(one));
  if (more.length === 0 && /^(?:x-gzip|gzip|deflate)$/.test(coding)) return coding === "deflate";
  throw new ApiError("unsupported_encoding", "The Content-Encoding of JSON must be gzip, deflate or identity.");
}

/**
 * Decodes UTF-8, UTF-16 with or without a byte order mark, and the character set that `contentType` declares. Refuses
 * invalid bytes instead of replacing them.
 */
export function decodeText(bytes: Uint8Array, contentType = ""): string {
  const unicode = unicodeOf(bytes);
  const [, declared = "utf-8"] = charset.exec(contentType) ?? [];
  const candidates = habitual.test(declared) ? [unicode, declared] : [declared, unicode];
  for (const encoding of unicode === "utf-8" ? candidates : [unicode]) {
    const text = decodeAs(encoding, bytes);
    if (text === undefined) continue;
    // A body that was joined from two files can begin with several byte order marks.
    if (!text.includes("\0")) return text.replace(/^\uFEFF+/, "");
    throw new ApiError("invalid_body", "The body must be UTF-8, but contains NUL bytes.");
  }
  throw new ApiError("invalid_body", decodingError(bytes, unicode));
}

const strict = { fatal: true, ignoreBOM: false };
const utf8Decoder = new TextDecoder("utf-8", strict);

/** Undefined if the bytes are invalid in this encoding, or if the encoding is unknown. */
function decodeAs(encoding: string, bytes: Uint8Array): string | undefined {
  try {
    return (encoding === "utf-8" ? utf8Decoder : new TextDecoder(encoding, strict)).decode(bytes);
  } catch {
    return undefined;
  }
}

function decodingError(bytes: Uint8Array, unicode: Unicode): string {
  if (unicode !== "utf-8") return "The body must be UTF-8. It looks like UTF-16, but has invalid characters.";
  const text = new TextDecoder().decode(bytes);
  const { line } = lineAt(text, text.indexOf("\uFFFD"));
  return `The body must be UTF-8, but line ${line} is not. Save it as UTF-8, or name its charset in Content-Type.`;
}

/** Yields the body as text, without a byte order mark at its start. Its first bytes show compression and UTF-16. */
export async function* textChunks({ headers, body }: Request, memory: RequestMemory): AsyncGenerator<string, void> {
  const isDeflate = declaresDeflate(headers);
  if (body !== null) yield* decodedChunks(body as ReadableStream<Uint8Array>, isDeflate, undefined, memory);
}

/**
 * The same for the bytes of a file.
 *
 * @param refusal the error message for bytes that are not text. Missing: they are replaced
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
