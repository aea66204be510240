/** CRC-32 (IEEE 802.3) over bytes that come in parts. */

/** The polynomial with reversed bits. */
const polynomial = 0xedb8_8320;
const stride = 8;

/**
 * The table at `256 * n` has the effect of a byte that `n` others follow. So eight bytes can be added at once ("slicing by
 * 8").
 */
const tables = new Uint32Array(256 * stride);

/** Most isolates never need a checksum, so they should not pay for this while they load. */
function fillTables(): void {
  for (let byte = 0; byte < 256; byte += 1) {
    let rest = byte;
    for (let bit = 0; bit < 8; bit += 1) rest = (rest & 1) === 0 ? rest >>> 1 : (rest >>> 1) ^ polynomial;
    tables[byte] = rest;
  }
  for (let at = 256; at < tables.length; at += 1) {
    const before = tables[at - 256] ?? 0;
    tables[at] = (before >>> 8) ^ (tables[before & 0xff] ?? 0);
  }
}

export class Checksum {
  private crc: number;

  /** @param value the checksum of the bytes before */
  constructor(value = 0) {
    if (tables[1] === 0) fillTables();
    this.crc = value ^ 0xffff_ffff;
  }

  get value(): number {
    return (this.crc ^ 0xffff_ffff) >>> 0;
  }

  add(bytes: Uint8Array): void {
    let { crc } = this;
    let at = 0;
    // The view reads four bytes in the order in which the checksum takes them.
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    for (; at + stride <= bytes.length; at += stride) {
      const low = crc ^ view.getUint32(at, true);
      const high = view.getUint32(at + 4, true);
      crc =
        effect(7, low) ^
        effect(6, low >>> 8) ^
        effect(5, low >>> 16) ^
        effect(4, low >>> 24) ^
        effect(3, high) ^
        effect(2, high >>> 8) ^
        effect(1, high >>> 16) ^
        effect(0, high >>> 24);
    }
    for (; at < bytes.length; at += 1) crc = (crc >>> 8) ^ effect(0, crc ^ (bytes[at] ?? 0));
    this.crc = crc;
  }
}

/** The effect of the lowest byte of a number if `following` others follow it. */
function effect(following: number, byte: number): number {
  return tables[256 * following + (byte & 0xff)] ?? 0;
}
