/**
 * Writes and verifies the frames of an export, of which the last is empty.
 *
 * Each frame has a length, a digest and its content. The digest is the SHA-256 of the previous frame's digest followed
 * by the SHA-256 of the content. So a frame that is missing, out of order, or from another export is detected.
 */

import { equalBytes } from "../../support/bytes/compare.ts";
import { sha256 } from "../../support/bytes/digest.ts";
import { ByteReader, ByteWriter, concatenate } from "../../support/bytes/records.ts";
import { type ChunkReader, chunkReader } from "../routing/transport/chunk-reader.ts";

/**
 * The first byte of an export, which names its format. Replicated objects use `whole` and `framed`, and a user's own
 * state machine uses `machine`.
 */
export const exportFormats = { whole: 1, framed: 2, machine: 3 } as const;
export const digestBytes = 32;
/** No frame and no export of format 1 is larger. */
export const maxPieceBytes = 40_000_000;
const nothing: Uint8Array = new Uint8Array(0);

export class FrameWriter {
  private digest = nothing;

  async frame(content: Uint8Array): Promise<Uint8Array> {
    this.digest = await chained(this.digest, content);
    return concatenate([new ByteWriter(4).u32(content.length).finish(), this.digest, content]);
  }

  end(): Promise<Uint8Array> {
    return this.frame(nothing);
  }
}

async function chained(before: Uint8Array, content: Uint8Array): Promise<Uint8Array> {
  return await sha256(concatenate([before, await sha256(content)]));
}

/** Reads an export in pieces of the requested length, regardless of where the chunks of its stream end. */
export class ExportInput {
  private readonly reader: ChunkReader | null;
  private readonly errorFor: (flaw: "cut" | "damaged") => Error;
  private chunk: Uint8Array | undefined;

  constructor(source: Uint8Array | ReadableStream<Uint8Array>, errorFor: (flaw: "cut" | "damaged") => Error) {
    this.errorFor = errorFor;
    this.reader = source instanceof Uint8Array ? null : chunkReader(source);
    this.chunk = source instanceof Uint8Array ? source : nothing;
  }

  /** Yields the content of each frame once it is verified, up to the empty one. */
  async *frames(): AsyncGenerator<Uint8Array, void> {
    for (let before = nothing; ;) {
      const length = new ByteReader(await this.take(4)).u32();
      if (length > maxPieceBytes) throw this.errorFor("damaged");
      const [digest, content] = [await this.take(digestBytes), await this.take(length)];
      if (!equalBytes(digest, await chained(before, content))) throw this.errorFor("damaged");
      if (length === 0) return;
      before = digest;
      yield content;
    }
  }

  async take(length: number): Promise<Uint8Array> {
    const bytes = await this.takeUpTo(length);
    if (bytes.length < length) throw this.errorFor("cut");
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
