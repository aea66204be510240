/** Reads and validates binary records written by `ByteWriter`. */

/** The bytes are not a record of the expected format. */
export class MalformedError extends Error {
  override readonly name = "MalformedError";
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

  /** A signed 64-bit integer. */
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
