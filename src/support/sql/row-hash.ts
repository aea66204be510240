/**
 * A hash of SQL values with 64 bits, which detects accidents, not attacks.
 *
 * Nodes compare their tables by this hash, and backups compare their content with that of a group. It is synchronous,
 * unlike `crypto.subtle`, so it can run within a transaction.
 */

import type { SqlValue } from "./sql.ts";

const float = new Float64Array(1);
const halves = new Int32Array(float.buffer);
/** Precede the values, so that those of different types differ. */
const tags = { null: 1, number: 2, text: 3, blob: 4 } as const;

export class RowHash {
  private low = 0x811c_9dc5 | 0;
  private high = 0x9e37_79b9 | 0;

  get value(): string {
    return [this.high, this.low].map((half) => (half >>> 0).toString(16).padStart(8, "0")).join("");
  }

  add(value: SqlValue): void {
    if (value === null) this.addWord(tags.null);
    else if (typeof value === "number") this.addNumber(value);
    else if (typeof value === "string") this.addText(value);
    else this.addBlob(value);
  }

  private addNumber(value: number): void {
    // SQLite may store a negative zero as 0.
    float[0] = value + 0;
    this.addWord(tags.number);
    this.addWord(halves[0] ?? 0);
    this.addWord(halves[1] ?? 0);
  }

  private addText(text: string): void {
    this.addWord(tags.text | (text.length << 3));
    for (let at = 0; at < text.length; at += 1) this.addWord(text.charCodeAt(at));
  }

  private addBlob(blob: ArrayBuffer): void {
    const view = new DataView(blob);
    const { byteLength } = blob;
    this.addWord(tags.blob | (byteLength << 3));
    let at = 0;
    for (; at + 4 <= byteLength; at += 4) this.addWord(view.getInt32(at, true));
    for (; at < byteLength; at += 1) this.addWord(view.getUint8(at));
  }

  /** Each step can be inverted, so a single different word always gives another hash. */
  private addWord(word: number): void {
    const low = Math.imul(this.low ^ word, 0x85eb_ca6b);
    const high = Math.imul(this.high + word, 0xc2b2_ae35);
    this.low = low ^ (low >>> 15);
    this.high = high ^ (high >>> 13);
  }
}
