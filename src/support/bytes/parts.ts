/**
 * Encodes sequences of byte strings, as one body or as a stream of unknown length.
 *
 * A part is a byte string with its length before it. A batch of commands is one body that begins with the number of its
 * parts. A node's streamed response, for a subscription or a bundle of calls, has no such number. It ends with a mark
 * instead, so that the Worker can tell a complete stream from one that was cut off.
 */

import { ByteReader, ByteWriter, MalformedError } from "./records.ts";

/** The length that marks the end of a stream. Without it the stream was cut off. */
const endMarker = 0xffff_ffff;

/** The length that marks the next part as a note about the stream. */
const noteMarker = 0xffff_fffe;

export const endOfParts = new ByteWriter(4).u32(endMarker).finish();

/** One part of a stream. */
export function encodeLengthPrefixed(part: Uint8Array): Uint8Array<ArrayBuffer> {
  return new ByteWriter(4 + part.length).bytes(part).finish();
}

/**
 * Encodes a note: a number between two parts that is meant for the reader of the stream, such as the node's new term.
 */
export function encodeNote(note: number): Uint8Array {
  return new ByteWriter(16).u32(noteMarker).bytes(new ByteWriter(8).u53(note).finish()).finish();
}

export function encodeParts(parts: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter(parts.reduce((sum, part) => sum + 4 + part.length, 4));
  return writer.list(parts, (to, part) => to.bytes(part)).finish();
}

/** The parts of a body, as views. Throws a `MalformedError` for an invalid body or more than `maxParts` parts. */
export function decodeParts(body: Uint8Array, maxParts = Number.POSITIVE_INFINITY): Uint8Array[] {
  const reader = new ByteReader(body);
  const count = reader.u32();
  if (count > maxParts) throw new MalformedError(`${count} parts exceed the limit of ${maxParts}`);
  const parts = reader.list(() => reader.bytes(), count, 4);
  reader.end();
  return parts;
}

export class PartsReader {
  /** True once the end mark was read: no part is missing. */
  ended = false;
  /**
   * The length of the part that has begun, or 0. Its buffer is allocated only with the next chunk, so a caller can
   * first wait until there is memory for it.
   */
  openBytes = 0;
  /** The last note that was read (`encodeNote`). */
  note: number | null = null;
  private isInNote = false;
  private readonly maxPartBytes: number;
  private readonly length = new Uint8Array(4);
  /** How many bytes of the length were read, or of the part once its length is known. */
  private filledBytes = 0;
  private part: Uint8Array | null = null;

  constructor(maxPartBytes: number) {
    this.maxPartBytes = maxPartBytes;
  }

  /** How much of the part that has begun is still to come. */
  get missingBytes(): number {
    return this.part === null ? 0 : this.openBytes - this.filledBytes;
  }

  /** The parts that are complete with this chunk. Throws a `MalformedError` for an invalid stream. */
  take(chunk: Uint8Array): Uint8Array[] {
    const parts: Uint8Array[] = [];
    if (this.part !== null && this.part.length < this.openBytes) {
      const start = this.part;
      this.part = new Uint8Array(this.openBytes);
      this.part.set(start);
    }
    for (let at = 0; at < chunk.length;) {
      if (this.ended) throw new MalformedError("bytes after the end");
      const filling = this.part ?? this.length;
      const taken = Math.min(filling.length - this.filledBytes, chunk.length - at);
      filling.set(chunk.subarray(at, at + taken), this.filledBytes);
      this.filledBytes += taken;
      at += taken;
      if (this.filledBytes < filling.length) break;
      if (this.part === null) this.begin(chunk.length - at);
      if (this.part === null || this.filledBytes < this.openBytes) continue;
      const part = this.complete(this.part);
      if (this.isInNote) this.note = new ByteReader(part).u53();
      else parts.push(part);
      this.isInNote = false;
    }
    return parts;
  }

  /** Handles a complete length: that of the next part, or a mark. */
  private begin(arrivedBytes: number): void {
    const length = new ByteReader(this.length).u32();
    this.filledBytes = 0;
    this.ended = length === endMarker;
    this.isInNote ||= length === noteMarker;
    if (this.ended || length === noteMarker) return;
    if (length > this.maxPartBytes) {
      throw new MalformedError(`a part of ${length} bytes exceeds the limit of ${this.maxPartBytes}`);
    }
    this.openBytes = length;
    this.part = new Uint8Array(Math.min(length, arrivedBytes));
  }

  private complete(part: Uint8Array): Uint8Array {
    this.part = null;
    this.openBytes = 0;
    this.filledBytes = 0;
    return part;
  }
}
