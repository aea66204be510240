/**
 * Reads JSON from request bodies: one document, or a stream of them.
 *
 * A "document" is one JSON object, which is one message of etcd's API. Most methods have a single one as their body
 * (`readDocument`). A client of `watch` or `lease/keepalive` keeps its request open and sends one after another, over
 * HTTP or a WebSocket, so `DocumentReader` splits them while they arrive.
 *
 * Such a stream can stay open for hours, and thousands can be open. So what each one retains is reserved from the
 * isolate's memory budget.
 */

import { decoded, readText, strictDecoder, textChunks } from "../http/body/body-text.ts";
import { countMarks, objectBytes } from "../../support/json/json-limits.ts";
import { parseStrictJson } from "../http/body/json-fields.ts";
import { bodyCopies, outOfMemory, RequestMemory } from "../http/body/request-memory.ts";
import { JsonSplitter } from "../../support/json/json-splitter.ts";
import { isolate, smallBytes } from "../../support/memory/memory.ts";
import { pause, YieldPoints } from "../../support/time/time.ts";
import { invalidArgument, statusOf } from "./status.ts";

/** The limit of one message. etcd accepts 1.5 MiB, which is 2 MiB in base64. The rest is for the names of fields. */
export const maxDocumentBytes = (2 * 1024 + 128) * 1024;

/**
 * The estimated memory for each JSON object in a body. It becomes a message with all its fields and byte arrays, and
 * then an operation or a comparison.
 */
const messageBytes = 640;
/**
 * The memory estimate counts at most this many JSON objects. A request with more is refused as invalid before it waits
 * for anything.
 */
const maxCountedMessages = 16_384;

function builtBytesOf(text: string): number {
  return objectBytes(text) + messageBytes * countMarks(text, "{", maxCountedMessages);
}

/** An empty body is an empty object. Throws a `StatusError` if the body is invalid JSON or too large. */
export async function readDocument(request: Request): Promise<unknown> {
  return parseJson(await textOf(request));
}

/**
 * Reads the single document of a method that takes one request and streams its responses. The body is read and parsed
 * before the stream begins.
 */
export async function readOnlyDocument(request: Request): Promise<AsyncIterable<unknown>> {
  const text = await textOf(request);
  const kept = new KeptRequest();
  const document = kept.parse(text);
  return (async function* () {
    try {
      yield document;
    } finally {
      kept.release();
    }
  })();
}

async function textOf(request: Request): Promise<string> {
  const text = await readText(
    request,
    { maxBytes: maxDocumentBytes, message: "request is too large" },
    builtBytesOf,
  ).catch(refuse);
  return text.trim() === "" ? "{}" : text;
}

/** A stream that retains no more than this needs no share, which covers the requests of usual clients. */
const freeBytes = 4 * 1024;
/**
 * The memory for each character of a request: it exists as bytes, as a text of two bytes a character, and as the
 * strings that are parsed from it.
 */
const textCopies = 5;
const bytesPerValue = 64;

/**
 * Accounts for the memory that a stream retains of its requests. While the stream waits for the next one, its suspended
 * code still refers to the last request in each of its forms. So the largest request so far counts until the stream
 * ends.
 */
class KeptRequest {
  private readonly share = isolate.memory().share("retained");
  private largestBytes = 0;
  private unparsedBytes = 0;

  /** Throws a `StatusError` if the text is invalid JSON, or if the isolate has no memory for it. */
  parse(text: string): unknown {
    let values = 0;
    for (const start = /[{[,]/g; start.test(text);) values += 1;
    this.largestBytes = Math.max(this.largestBytes, textCopies * text.length + bytesPerValue * values);
    this.count();
    try {
      return parseJson(text);
    } catch (error) {
      this.release();
      throw error;
    }
  }

  /** Counts what has arrived and is not parsed yet. Throws a `StatusError` if the isolate has no memory for it. */
  holdUnparsed(bytes: number): void {
    this.unparsedBytes = bytes;
    this.count();
  }

  release(): void {
    this.share.release();
  }

  private count(): void {
    const bytes = this.largestBytes + this.unparsedBytes;
    if (bytes > freeBytes && !this.share.fits(bytes)) refuse(outOfMemory());
    this.share.holdBeyond(freeBytes, bytes);
  }
}

/** Yields each document when it is complete. Throws a `StatusError` if one is invalid or too large. */
export async function* readDocuments(request: Request): AsyncGenerator {
  const reader = new DocumentReader(maxDocumentBytes);
  // The memory that is reserved for a request is released when its response begins. This stream goes on after that, so
  // it has a reservation of its own.
  const memory = new RequestMemory();
  try {
    for await (const chunk of textChunks(request, memory)) yield* reader.parse(chunk, memory);
    reader.end();
  } catch (error) {
    refuse(error);
  } finally {
    reader.kept.release();
    memory.releaseBody();
  }
}

/** Reports an invalid body in the same way as an invalid message. */
function refuse(error: unknown): never {
  throw statusOf(error);
}

/**
 * A chunk is parsed in pieces of this many characters. They are short, because the parsed documents take many times the
 * memory of their text.
 */
const pieceLength = 512;
/** The fixed cost of parsing one document, in characters, for deciding when to yield to other requests. */
const documentWork = 32;

const openingBrace = 0x7b;
/** Space, tab, line feed, carriage return, and the byte order mark. */
const blanks: readonly number[] = [0x20, 0x09, 0x0a, 0x0d, 0xfeff];
const encoder = new TextEncoder();

/** Returns integers beyond 2^53 as bigints. Throws a `StatusError` if the text is invalid JSON. */
export function parseJson(text: string): unknown {
  return parseStrictJson(text, (problem) => {
    throw invalidArgument(`invalid JSON. ${problem}`);
  });
}

/** Splits a stream of JSON objects into the text of each. Whitespace between them is optional. */
export class DocumentReader extends JsonSplitter {
  /** Release it at the end of the stream. */
  readonly kept = new KeptRequest();
  private readonly maxBytes: number;
  private readonly decoder = strictDecoder();
  private readonly documents: string[] = [];
  private readonly yields = new YieldPoints();
  /** Since the last document. */
  private blankLength = 0;

  constructor(maxBytes: number) {
    super();
    this.maxBytes = maxBytes;
  }

  /** Returns the documents that end in this chunk. Throws a `StatusError` if one is invalid or too large. */
  take(chunk: Uint8Array | string): string[] {
    this.scan(typeof chunk === "string" ? chunk : this.decode(chunk));
    // Each character has at least one byte.
    this.checkSize(this.openLength);
    return this.documents.splice(0);
  }

  /** Yields the documents that end in this chunk, one piece of it at a time. A long document waits for memory. */
  async *parse(chunk: Uint8Array | string, memory: RequestMemory): AsyncGenerator {
    // Like the last request, the last chunk stays in memory while the stream waits.
    this.kept.holdUnparsed(2 * (chunk.length + Math.min(this.openLength, smallBytes)));
    for (let at = 0; at < chunk.length; at += pieceLength) {
      const texts = this.take(chunk.slice(at, at + pieceLength));
      for (const text of texts) yield this.kept.parse(text);
      // Much may have arrived, and not every message waits for a response.
      if (this.yields.areDueAfter(Math.min(pieceLength, chunk.length) + documentWork * texts.length)) await pause(0);
      if (this.openLength > smallBytes) await memory.reserve(bodyCopies * this.openLength);
      else memory.releaseBody();
    }
  }

  /** Call at the end of the stream. Throws a `StatusError` if a document is incomplete. */
  end(): void {
    if (this.isOpen) throw invalidArgument("unexpected end of JSON input");
  }

  protected override visit(code: number): void {
    if (!this.isOpen) {
      if (code === openingBrace) this.begin();
      else if (blanks.includes(code)) this.checkSize((this.blankLength += 1));
      else throw notAnObject(String.fromCharCode(code));
    } else if (this.depth === 0) {
      const document = this.cut() + String.fromCharCode(code);
      this.checkSize(encoder.encode(document).length);
      this.documents.push(document);
      this.blankLength = 0;
    }
  }

  private decode(chunk: Uint8Array): string {
    try {
      return decoded(this.decoder, chunk, true);
    } catch (error) {
      return refuse(error);
    }
  }

  private checkSize(bytes: number): void {
    if (bytes > this.maxBytes) throw invalidArgument("etcdserver: request is too large");
  }
}

function notAnObject(first: string): Error {
  return invalidArgument(`invalid JSON: a message must be an object, but begins with ${JSON.stringify(first)}`);
}
