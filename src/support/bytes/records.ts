/**
 * Writes and reads binary records with big-endian numbers.
 *
 * A record has no field names or types, so its reader must call the same methods in the same order.
 */

interface Buffer {
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly view: DataView;
  /** The offset at which the next record may begin. */
  free: number;
}

const encoder = new TextEncoder();
/** Texts of up to this many characters are first tried as ASCII, which is faster than `TextEncoder`. */
const shortLength = 256;
const lengthBytes = 4;
const sharedBytes = 8192;
/**
 * A record with a larger capacity gets a buffer of its own. A shared buffer stays in memory as long as any of its
 * records does.
 */
const maxSharedRecordBytes = 1024;

/**
 * The buffer that short records share, because allocating a buffer takes ten times as long as writing a short record.
 */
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

  get length(): number {
    return this.at - this.start;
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
    // The text is not ASCII, so it has more bytes than characters, and the length must be written again.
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
    // Also for a length that is not a number: `grow` then throws an error, before it can spoil the shared buffer.
    if (!(this.at + bytes <= this.end)) this.grow(bytes);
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

const ascii = /^[\x20-\x7e]*$/;

export function utf8Bytes(text: string): number {
  return ascii.test(text) ? text.length : encoder.encode(text).length;
}

/** The bytes are not a record of the expected format. */
export class MalformedError extends Error {
  override readonly name = "MalformedError";
}

export function unlessMalformed<Value>(decode: () => Value): Value | undefined {
  try {
    return decode();
  } catch (error) {
    if (error instanceof MalformedError) return undefined;
    throw error;
  }
}

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Every method throws a `MalformedError` when the bytes end too early or hold a value out of range. */
export class ByteReader {
  private readonly data: Uint8Array;
  private readonly view: DataView;
  private offset = 0;

  constructor(data: Uint8Array) {
    this.data = data;
    this.view = new DataView(data.buffer, data.byteOffset, data.byteLength);
  }

  u8(): number {
    return this.view.getUint8(this.take(1));
  }

  u16(): number {
    return this.view.getUint16(this.take(2));
  }

  u32(): number {
    return this.view.getUint32(this.take(4));
  }

  /** An integer from 0 to 2^53 - 1, in eight bytes. */
  u53(): number {
    const at = this.take(8);
    const high = this.view.getUint32(at);
    if (high >= 0x20_0000) throw new MalformedError("number of 2^53 or more");
    return high * 0x1_0000_0000 + this.view.getUint32(at + 4);
  }

  /** Any number, in the eight bytes of IEEE 754. */
  f64(): number {
    return this.view.getFloat64(this.take(8));
  }

  i64(): bigint {
    return this.view.getBigInt64(this.take(8));
  }

  /** `length` bytes, as a view. */
  raw(length: number): Uint8Array {
    const at = this.take(length);
    return this.data.subarray(at, at + length);
  }

  /** Bytes with their length before them, as a view. */
  bytes(): Uint8Array {
    return this.raw(this.u32());
  }

  /** UTF-8 text with its length before it. */
  text(): string {
    const bytes = this.bytes();
    if (bytes.length === 0) return "";
    try {
      return decoder.decode(bytes);
    } catch {
      throw new MalformedError("text that is not UTF-8");
    }
  }

  /** A byte that is 0 or 1. */
  flag(): boolean {
    const value = this.u8();
    if (value > 1) throw new MalformedError("a flag must be 0 or 1");
    return value === 1;
  }

  /**
   * The choice at a position, which is one byte. Positions are part of the format, so they never change their meaning.
   */
  choice<Choice>(choices: readonly Choice[], position = this.u8()): Choice {
    const choice = choices[position];
    if (choice === undefined) throw new MalformedError(`unknown choice ${position}`);
    return choice;
  }

  /** A list with its length before it. Throws before it reads any item if the remaining bytes cannot hold so many. */
  list<Item>(read: (reader: this) => Item, length = this.u32(), minItemBytes = 1): Item[] {
    if (length * minItemBytes > this.remaining) throw new MalformedError(`${length} items in ${this.remaining} bytes`);
    // `Array.from` takes ten times as long for a short list.
    const items: Item[] = [];
    for (let at = 0; at < length; at += 1) items.push(read(this));
    return items;
  }

  /** Reads from an earlier `position` again. */
  readAt<Value>(position: number, read: (reader: this) => Value): Value {
    const { offset } = this;
    this.offset = position;
    const value = read(this);
    this.offset = offset;
    return value;
  }

  get position(): number {
    return this.offset;
  }

  get remaining(): number {
    return this.data.length - this.offset;
  }

  /** Throws if bytes are left over. */
  end(): void {
    if (this.remaining !== 0) throw new MalformedError(`${this.remaining} bytes left over`);
  }

  private take(length: number): number {
    const at = this.offset;
    if (at + length > this.data.length) throw new MalformedError("record ends too early");
    this.offset = at + length;
    return at;
  }
}

export function concatenate(chunks: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const whole = new Uint8Array(chunks.reduce((length, chunk) => length + chunk.length, 0));
  let offset = 0;
  for (const chunk of chunks) {
    whole.set(chunk, offset);
    offset += chunk.length;
  }
  return whole;
}
