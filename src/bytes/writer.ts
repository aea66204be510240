/** Writes binary records with big-endian numbers into a growing buffer. */

interface Buffer {
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly view: DataView;
  /** The offset at which the next record may begin. */
  free: number;
}

const encoder = new TextEncoder();
/** In characters. */
const shortLength = 256;
const lengthBytes = 4;
const sharedBytes = 8192;
/** The most bytes of a record in a shared buffer, which lives as long as its records. */
const maxSharedRecordBytes = 1024;

/** To allocate a buffer takes ten times as long as to write a short record. So short records share one. */
let shared = allocate(sharedBytes);

export class ByteWriter {
  private buffer: Buffer;
  private start: number;
  /** The offset in the buffer at which this record must end. */
  private end: number;
  private at: number;

  constructor(capacityBytes = 256) {
    if (capacityBytes > maxSharedRecordBytes) this.buffer = allocate(capacityBytes);
    else {
      if (shared.free + capacityBytes > sharedBytes) shared = allocate(sharedBytes);
      this.buffer = shared;
    }
    this.start = this.buffer.free;
    this.at = this.start;
    this.end = this.start + capacityBytes;
    this.buffer.free = this.end;
  }

  u8(value: number): this {
    this.reserve(1);
    this.buffer.view.setUint8(this.at, value);
    this.at += 1;
    return this;
  }

  u16(value: number): this {
    this.reserve(2);
    this.buffer.view.setUint16(this.at, value);
    this.at += 2;
    return this;
  }

  u32(value: number): this {
    this.reserve(4);
    this.buffer.view.setUint32(this.at, value);
    this.at += 4;
    return this;
  }

  /** An integer from 0 to 2^53 - 1, in eight bytes. */
  u53(value: number): this {
    if (!Number.isSafeInteger(value) || value < 0) throw new RangeError(`not a whole number below 2^53: ${value}`);
    this.reserve(8);
    this.buffer.view.setUint32(this.at, Math.floor(value / 0x1_0000_0000));
    this.buffer.view.setUint32(this.at + 4, value % 0x1_0000_0000);
    this.at += 8;
    return this;
  }

  /** Any number, in the eight bytes of IEEE 754. */
  f64(value: number): this {
    this.reserve(8);
    this.buffer.view.setFloat64(this.at, value);
    this.at += 8;
    return this;
  }

  /** A signed 64-bit integer. */
  i64(value: bigint): this {
    if (BigInt.asIntN(64, value) !== value) throw new RangeError(`not a whole number of 64 bits: ${value}`);
    this.reserve(8);
    this.buffer.view.setBigInt64(this.at, value);
    this.at += 8;
    return this;
  }

  /** Bytes without their length. */
  raw(bytes: Uint8Array): this {
    this.reserve(bytes.length);
    this.buffer.bytes.set(bytes, this.at);
    this.at += bytes.length;
    return this;
  }

  /** Bytes with their length before them. */
  bytes(bytes: Uint8Array): this {
    return this.u32(bytes.length).raw(bytes);
  }

  /** UTF-8 text with its length before it. */
  text(text: string): this {
    if (text.length > shortLength) return this.bytes(encoder.encode(text));
    if (this.u32(text.length).ascii(text)) return this;
    // In UTF-8 it is longer.
    this.at -= lengthBytes;
    return this.bytes(encoder.encode(text));
  }

  /** ASCII text without its length, faster than `TextEncoder` if it is short. Returns false for any other text. */
  ascii(text: string): boolean {
    this.reserve(text.length);
    const { at } = this;
    const { bytes } = this.buffer;
    for (let position = 0; position < text.length; position += 1) {
      const code = text.charCodeAt(position);
      if (code >= 0x80) return false;
      bytes[at + position] = code;
    }
    this.at = at + text.length;
    return true;
  }

  /** A byte that is 0 or 1. */
  flag(value: boolean): this {
    return this.u8(value ? 1 : 0);
  }

  /** A list with its length before it. */
  list<Item>(items: readonly Item[], write: (writer: this, item: Item) => unknown): this {
    this.u32(items.length);
    for (const item of items) write(this, item);
    return this;
  }

  /** The written bytes, as a view. Write nothing after it. */
  finish(): Uint8Array<ArrayBuffer> {
    const { buffer } = this;
    if (buffer.free === this.end) buffer.free = this.at;
    this.end = this.at;
    return buffer.bytes.subarray(this.start, this.at);
  }

  private reserve(bytes: number): void {
    if (this.at + bytes > this.end) this.grow(bytes);
  }

  private grow(bytes: number): void {
    const { buffer, start, at } = this;
    const grown = allocate(Math.max(at - start + bytes, 2 * (this.end - start)));
    grown.bytes.set(buffer.bytes.subarray(start, at));
    this.buffer = grown;
    this.start = 0;
    this.at = at - start;
    this.end = grown.free = grown.bytes.length;
  }
}

/** As `TextEncoder.encode`, but several times as fast for short texts in ASCII. */
export function encodeText(text: string): Uint8Array {
  if (text.length > shortLength) return encoder.encode(text);
  const writer = new ByteWriter(text.length);
  return writer.ascii(text) ? writer.finish() : encoder.encode(text);
}

function allocate(capacityBytes: number): Buffer {
  const bytes = new Uint8Array(capacityBytes);
  return { bytes, view: new DataView(bytes.buffer), free: 0 };
}
