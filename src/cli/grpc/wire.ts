/** Reads and writes the wire format of Protocol Buffers (protobuf.dev/programming-guides/encoding). */

import { Buffer } from "node:buffer";
import { malformedRequest } from "./status.ts";

export const wireType = { varint: 0, fixed64: 1, delimited: 2, fixed32: 5 } as const;

const maxVarintBytes = 10;
const maxFieldNumber = 2n ** 29n - 1n;

/** Each method throws a `GrpcError` if the bytes are malformed. */
export class WireReader {
  private readonly bytes: Buffer;
  private at = 0;

  constructor(bytes: Uint8Array) {
    this.bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  get isAtEnd(): boolean {
    return this.at === this.bytes.length;
  }

  tag(): { readonly number: number; readonly wire: number } {
    const tag = this.varint();
    const number = tag >> 3n;
    if (number === 0n || number > maxFieldNumber) throw malformedRequest(`illegal field number ${number}`);
    return { number: Number(number), wire: Number(tag & 7n) };
  }

  varint(): bigint {
    let value = 0n;
    for (let index = 0; index < maxVarintBytes; index += 1) {
      const byte = this.bytes[this.at];
      if (byte === undefined) throw malformedRequest("unexpected EOF");
      this.at += 1;
      value |= BigInt(byte & 0x7f) << BigInt(7 * index);
      if (byte < 0x80) return BigInt.asUintN(64, value);
    }
    throw malformedRequest("integer overflow");
  }

  delimited(): Buffer {
    return this.take(Number(this.varint()));
  }

  skip(wire: number): void {
    if (wire === wireType.varint) this.varint();
    else if (wire === wireType.delimited) this.delimited();
    else if (wire === wireType.fixed64) this.take(8);
    else if (wire === wireType.fixed32) this.take(4);
    else throw malformedRequest(`illegal wire type ${wire}`);
  }

  private take(length: number): Buffer {
    if (length > this.bytes.length - this.at) throw malformedRequest("unexpected EOF");
    this.at += length;
    return this.bytes.subarray(this.at - length, this.at);
  }
}

export class WireWriter {
  private bytes = Buffer.allocUnsafe(256);
  private at = 0;

  /** Negative numbers are written in two's complement, as for `int64`. */
  varint(number: number, value: bigint): void {
    this.reserve(2 * maxVarintBytes);
    this.small(number * 8 + wireType.varint);
    let rest = BigInt.asUintN(64, value);
    for (; rest > 0x7fff_ffffn; rest >>= 7n) this.bytes[this.at++] = Number(rest & 0x7fn) | 0x80;
    this.small(Number(rest));
  }

  text(number: number, text: string, encoding: "utf8" | "base64"): void {
    this.delimited(number, () => {
      this.reserve(Buffer.byteLength(text, encoding));
      this.at += this.bytes.write(text, this.at, encoding);
    });
  }

  /**
   * Writes a field whose length precedes its content. The length is known only after the content is written, so one
   * byte is reserved for it. Content of more than 127 bytes needs a longer length, and is then moved.
   */
  delimited(number: number, writeContent: () => void): void {
    this.reserve(2 * maxVarintBytes);
    this.small(number * 8 + wireType.delimited);
    const start = this.at;
    this.at += 1;
    writeContent();
    const length = this.at - start - 1;
    const lengthBytes = Math.max(1, Math.ceil((32 - Math.clz32(length)) / 7));
    this.reserve(lengthBytes);
    if (lengthBytes > 1) this.bytes.copyWithin(start + lengthBytes, start + 1, this.at);
    this.at = start;
    this.small(length);
    this.at += length;
  }

  finish(): Buffer {
    return this.bytes.subarray(0, this.at);
  }

  /** Writes a varint below 2^32. */
  private small(value: number): void {
    let rest = value;
    for (; rest > 0x7f; rest >>>= 7) this.bytes[this.at++] = (rest & 0x7f) | 0x80;
    this.bytes[this.at++] = rest;
  }

  private reserve(length: number): void {
    if (this.at + length <= this.bytes.length) return;
    const larger = Buffer.allocUnsafe(2 * (this.at + length));
    this.bytes.copy(larger, 0, 0, this.at);
    this.bytes = larger;
  }
}
