/**
 * Encodes and verifies exports, whose first byte is the number of their format.
 *
 * 1. The SHA-256 of the rest, and one value with all pages. It is the only format that 0.3.0 reads.
 * 2. Frames: a header, the pages, and an empty one. Each has a length, a SHA-256 and its content. The digest is that of the
 *    digest before and the SHA-256 of the content, so no frame can be missing, out of order, or from another export.
 */

import { equalBytes } from "../../bytes/compare.ts";
import { encodeHex, sha256 } from "../../bytes/digest.ts";
import { ByteReader, ByteWriter, concatenate } from "../../bytes/records.ts";
import { type ChunkReader, chunkReader } from "../../cluster/routing/transport/chunk-reader.ts";
import { decodeValue, encodeValue } from "../codec/values.ts";
import { contentOf, exportedParts, inRestoreOrder } from "./table-import.ts";
import type { Page } from "./table-pages.ts";

export interface ExportHeader {
  /** Exports with the same id have the same pages. */
  readonly id: string;
  /** Of the tables. */
  readonly version: number;
}

interface Whole {
  readonly version: number;
  readonly pages: readonly Page[];
}

const formats = { whole: 1, framed: 2 } as const;
const digestBytes = 32;
/** No frame and no export of format 1 is larger. */
const maxPieceBytes = 40_000_000;
const nothing: Uint8Array = new Uint8Array(0);

export async function encodeWhole(content: Whole): Promise<Uint8Array> {
  const bytes = encodeValue(content, "");
  const digest = await sha256(bytes);
  return new ByteWriter(bytes.length + 64).u8(formats.whole).raw(digest).raw(bytes).finish();
}

export async function* encodeFrames(
  header: ExportHeader,
  pages: AsyncIterable<Page>,
): AsyncGenerator<Uint8Array, void> {
  let digest = nothing;
  const frame = async (content: Uint8Array): Promise<Uint8Array> => {
    digest = await chained(digest, content);
    return concatenate([new ByteWriter(4).u32(content.length).finish(), digest, content]);
  };
  yield Uint8Array.of(formats.framed);
  yield await frame(encodeValue(header, ""));
  for await (const page of pages) yield await frame(encodeValue(page, ""));
  yield await frame(nothing);
}

/** Yields the pages of either format, each once it is verified. Only the end shows that the export is complete. */
export async function* decodeExport(
  source: Uint8Array | ReadableStream<Uint8Array>,
  onHeader: (header: ExportHeader) => void,
): AsyncGenerator<Page, void> {
  const input = new Input(source);
  try {
    const [format] = await input.take(1);
    if (format === formats.whole) {
      const digest = await input.take(digestBytes);
      const content = await input.takeUpTo(maxPieceBytes);
      if (!equalBytes(digest, await sha256(content))) throw incomplete();
      const { version, pages } = decodeValue(content) as Whole;
      onHeader({ id: encodeHex(digest), version });
      yield* inRestoreOrder(pages);
    } else if (format === formats.framed) {
      const frames = readFrames(input);
      const header = await frames.next();
      if (header.done === true) throw incomplete();
      onHeader(header.value as ExportHeader);
      yield* frames as AsyncIterable<Page>;
    } else throw incomplete();
    if ((await input.takeUpTo(1)).length > 0) throw incomplete();
  } finally {
    await input.cancel();
  }
}

/** Reads both exports up to their first difference. */
export async function haveSamePages(
  one: ReadableStream<Uint8Array>,
  other: ReadableStream<Uint8Array>,
): Promise<boolean> {
  const [left, right] = [comparedPages(one), comparedPages(other)];
  try {
    for (;;) {
      const [first, second] = await Promise.all([left.next(), right.next()]);
      if (first.done === true || second.done === true) return first.done === second.done;
      if (!equalBytes(encodeValue(first.value, ""), encodeValue(second.value, ""))) return false;
    }
  } finally {
    await Promise.all([left.return(), right.return()]);
  }
}

/** A restore creates the library's tables even if its export has none, so those count only with content. */
async function* comparedPages(source: ReadableStream<Uint8Array>): AsyncGenerator<Page, void> {
  for await (const page of decodeExport(source, () => undefined)) {
    if (!exportedParts.includes(page.table) || page.schema !== undefined || contentOf(page).rows.length > 0) yield page;
  }
}

async function* readFrames(input: Input): AsyncGenerator<unknown, void> {
  for (let before = nothing; ;) {
    const length = new ByteReader(await input.take(4)).u32();
    if (length > maxPieceBytes) throw incomplete();
    const [digest, content] = [await input.take(digestBytes), await input.take(length)];
    if (!equalBytes(digest, await chained(before, content))) throw incomplete();
    if (length === 0) return;
    before = digest;
    yield decodeValue(content);
  }
}

async function chained(before: Uint8Array, content: Uint8Array): Promise<Uint8Array> {
  return await sha256(concatenate([before, await sha256(content)]));
}

function incomplete(): TypeError {
  return new TypeError("This is not a complete export of a replicated object.");
}

/** Bytes in pieces of any length, wherever the chunks of their stream end. */
class Input {
  private readonly reader: ChunkReader | null;
  private chunk: Uint8Array | undefined;

  constructor(source: Uint8Array | ReadableStream<Uint8Array>) {
    this.reader = source instanceof Uint8Array ? null : chunkReader(source);
    this.chunk = source instanceof Uint8Array ? source : nothing;
  }

  async take(length: number): Promise<Uint8Array> {
    const bytes = await this.takeUpTo(length);
    if (bytes.length < length) throw incomplete();
    return bytes;
  }

  async takeUpTo(length: number): Promise<Uint8Array> {
    if (this.reader === null) return this.fromChunk(length);
    const writer = new ByteWriter();
    while (writer.length < length && this.chunk !== undefined) {
      if (this.chunk.length === 0) this.chunk = await this.reader.read();
      writer.raw(this.fromChunk(length - writer.length));
    }
    return writer.finish();
  }

  /** The error of a stream that has failed is already on its way to the caller. */
  async cancel(): Promise<void> {
    await this.reader?.cancel().catch(() => undefined);
  }

  private fromChunk(length: number): Uint8Array {
    const piece = this.chunk?.subarray(0, length) ?? nothing;
    this.chunk = this.chunk?.subarray(length);
    return piece;
  }
}
