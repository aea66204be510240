/**
 * Random numbers that follow from a seed.
 *
 * While a replicated method or `apply` runs, `Math.random` and the random functions of `crypto` draw from a `Chance`
 * (`same-world.ts`). The code can use the results as secrets, so the generator is a cipher.
 */

/** The ChaCha20 generator (RFC 8439, section 2.3). Its known outputs do not reveal its other outputs. */
export class Chance {
  private readonly state = new Uint32Array(16);
  private readonly block = new Uint8Array(64);
  private used = 64;

  /** @param seed 32 random bytes */
  constructor(seed: Uint8Array) {
    const view = new DataView(seed.buffer, seed.byteOffset, seed.byteLength);
    this.state.set([0x6170_7865, 0x3320_646e, 0x7962_2d32, 0x6b20_6574]);
    for (let at = 0; at < 8; at += 1) this.state[4 + at] = view.getUint32(at * 4, true);
  }

  draw(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length; at += 1) {
      if (this.used === this.block.length) this.next();
      bytes[at] = this.block[this.used] ?? 0;
      this.used += 1;
    }
  }

  /** From 0 up to 1, with 53 random bits as `Math.random`. */
  number(): number {
    const bytes = new Uint8Array(8);
    this.draw(bytes);
    const view = new DataView(bytes.buffer);
    return ((view.getUint32(0) >>> 5) * 0x400_0000 + (view.getUint32(4) >>> 6)) / 2 ** 53;
  }

  uuid(): `${string}-${string}-${string}-${string}-${string}` {
    const bytes = new Uint8Array(16);
    this.draw(bytes);
    // Version 4 (RFC 9562, section 5.4).
    bytes[6] = ((bytes[6] ?? 0) & 0x0f) | 0x40;
    bytes[8] = ((bytes[8] ?? 0) & 0x3f) | 0x80;
    const digits = bytes.toHex();
    const part = (from: number, to: number): string => digits.slice(from, to);
    return `${part(0, 8)}-${part(8, 12)}-${part(12, 16)}-${part(16, 20)}-${part(20, 32)}`;
  }

  private next(): void {
    const words = this.state.slice();
    for (let round = 0; round < 10; round += 1) {
      for (const [a, b, c, d] of quarters) quarterRound(words, a, b, c, d);
    }
    const view = new DataView(this.block.buffer);
    for (const [at, word] of words.entries()) view.setUint32(at * 4, (word + (this.state[at] ?? 0)) >>> 0, true);
    this.state[12] = (this.state[12] ?? 0) + 1;
    this.used = 0;
  }
}

/** The columns, and then the diagonals. */
const quarters = [
  [0, 4, 8, 12],
  [1, 5, 9, 13],
  [2, 6, 10, 14],
  [3, 7, 11, 15],
  [0, 5, 10, 15],
  [1, 6, 11, 12],
  [2, 7, 8, 13],
  [3, 4, 9, 14],
] as const;

function quarterRound(words: Uint32Array, a: number, b: number, c: number, d: number): void {
  const mix = (sum: number, term: number, turned: number, by: number): void => {
    words[sum] = (words[sum] ?? 0) + (words[term] ?? 0);
    const mixed = (words[turned] ?? 0) ^ (words[sum] ?? 0);
    words[turned] = (mixed << by) | (mixed >>> (32 - by));
  };
  mix(a, b, d, 16);
  mix(c, d, b, 12);
  mix(a, b, d, 8);
  mix(c, d, b, 7);
}
