/** Reads JSON from request bodies: one document, or a stream of them. */

import { utf8Chunks } from "../api/body/body-stream.ts";
import { readText } from "../api/body/body-text.ts";
import { parseStrictJson } from "../api/body/json-fields.ts";
import { jsonMistake } from "../api/body/json-mistake.ts";
import { invalidArgument, statusOf } from "./status.ts";

/** etcd takes 1.5 MiB, which is 2 MiB in base64. */
export const maxDocumentBytes = 2 * 1024 * 1024;

/** An empty body is an empty object. Throws a `StatusError` if the body is invalid JSON or too large. */
export async function readDocument(request: Request): Promise<unknown> {
  const text = await readText(request, { maxBytes: maxDocumentBytes, message: "request is too large" }).catch(refuse);
  return text.trim() === "" ? {} : parseJson(text);
}

/** Yields each document when it is complete. Throws a `StatusError` if one is invalid or too large. */
export async function* readDocuments(request: Request): AsyncGenerator {
  const reader = new DocumentReader(maxDocumentBytes);
  try {
    for await (const chunk of utf8Chunks(request)) {
      for (const text of reader.take(chunk)) yield parseJson(text);
    }
    reader.end();
  } catch (error) {
    refuse(error);
  }
}

/** Mistakes of a body are reported as those of its messages are. */
function refuse(error: unknown): never {
  throw statusOf(error);
}

/** How much is read of what is no message. */
const maxShownBytes = 1000;

const openingBrace = 0x7b;
const closingBrace = 0x7d;
const openingBracket = 0x5b;
const closingBracket = 0x5d;
const quote = 0x22;
const backslash = 0x5c;
/** Space, tab, line feed, carriage return, and the bytes of a byte order mark. */
const blanks: readonly number[] = [0x20, 0x09, 0x0a, 0x0d, 0xef, 0xbb, 0xbf];

/** Returns integers beyond 2^53 as bigints. Throws a `StatusError` if the text is invalid JSON. */
export function parseJson(text: string): unknown {
  return parseStrictJson(text, (mistake) => {
    throw invalidArgument(`invalid JSON. ${mistake}`);
  });
}

/** Splits a stream of JSON objects into the text of each. Whitespace between them is optional. */
export class DocumentReader {
  private readonly maxBytes: number;
  private readonly decoder = new TextDecoder();
  private kept: Uint8Array[] = [];
  private keptBytes = 0;
  private depth = 0;
  private inString = false;
  private escaped = false;

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes;
  }

  /** Returns the documents that end in this chunk. Throws a `StatusError` if one is invalid or too large. */
  take(chunk: Uint8Array): string[] {
    const documents: string[] = [];
    let start = 0;
    for (const [at, byte] of chunk.entries()) {
      if (this.depth === 0 && blanks.includes(byte)) {
        start = at + 1;
        continue;
      }
      if (this.depth === 0 && byte !== openingBrace) throw notAnObject(chunk.subarray(at));
      if (!this.step(byte)) continue;
      documents.push(this.complete(chunk.subarray(start, at + 1)));
      start = at + 1;
    }
    this.keep(chunk.slice(start));
    return documents;
  }

  /** Call at the end of the stream. Throws a `StatusError` if a document is incomplete. */
  end(): void {
    if (this.depth > 0) throw invalidArgument("unexpected end of JSON input");
  }

  /**
   * Returns whether a document ends with this byte. All syntax is ASCII, and in UTF-8 no other character contains these
   * bytes.
   */
  private step(byte: number): boolean {
    if (this.inString) {
      if (this.escaped) this.escaped = false;
      else if (byte === backslash) this.escaped = true;
      else if (byte === quote) this.inString = false;
      return false;
    }
    if (byte === quote) this.inString = true;
    else if (byte === openingBrace || byte === openingBracket) this.depth += 1;
    else if (byte === closingBrace || byte === closingBracket) this.depth -= 1;
    return this.depth === 0;
  }

  private complete(rest: Uint8Array): string {
    this.keep(rest);
    const text = this.kept.map((part) => this.decoder.decode(part, { stream: true })).join("") + this.decoder.decode();
    this.kept = [];
    this.keptBytes = 0;
    return text;
  }

  private keep(part: Uint8Array): void {
    if (part.length === 0) return;
    this.keptBytes += part.length;
    if (this.keptBytes > this.maxBytes) throw invalidArgument("etcdserver: request is too large");
    this.kept.push(part);
  }
}

function notAnObject(rest: Uint8Array): Error {
  const [line = ""] = new TextDecoder().decode(rest.subarray(0, maxShownBytes)).split(/[\r\n]/, 1);
  if (line.includes("\uFFFD")) return invalidArgument("The body must be UTF-8, and is not.");
  const isValue = /^(?:["[\d-]|true|false|null)/.test(line);
  return invalidArgument(isValue ? "invalid JSON: a message is an object" : `invalid JSON. ${jsonMistake(line)}`);
}
