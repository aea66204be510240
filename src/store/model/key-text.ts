/** Represents keys as Latin-1 strings: one character for each byte, in the same order. */

import { maxKeyBytes } from "./limits.ts";
import type { KeySpan } from "./model.ts";

export type KeyText = string;

/** Keys from `from` (inclusive) to `to` (exclusive). Empty unless `from` is before `to`. */
export interface KeyRange {
  readonly from: KeyText;
  readonly to: KeyText;
}

/** The empty key, which sorts before all others. */
export const firstKey: KeyText = "";
/** Sorts after all keys. */
export const endOfKeys: KeyText = "\xff".repeat(maxKeyBytes + 1);
export const wholeKeyRange: KeyRange = { from: firstKey, to: endOfKeys };

export function latin1FromBytes(bytes: Uint8Array | ArrayBuffer): KeyText {
  const codes: ArrayLike<number> = bytes instanceof Uint8Array ? bytes : new Uint8Array(bytes);
  // `apply` accepts any array-like object, and is three times as fast as spreading it.
  return String.fromCharCode.apply(null, codes as number[]);
}

export function bytesFromLatin1(text: KeyText): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at += 1) bytes[at] = text.charCodeAt(at);
  return bytes;
}

/** The next possible key. */
export function successor(key: KeyText): KeyText {
  return `${key}\0`;
}

/** The first possible key after all keys that begin with `prefix`. */
export function prefixEnd(prefix: KeyText): KeyText {
  let last = prefix.length - 1;
  while (last >= 0 && prefix.charCodeAt(last) === 0xff) last -= 1;
  return last < 0 ? endOfKeys : prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1);
}

export function keyRange({ key, rangeEnd }: KeySpan): KeyRange {
  const from = latin1FromBytes(key);
  if (rangeEnd === null) return { from, to: successor(from) };
  return { from, to: rangeEnd.length === 1 && rangeEnd[0] === 0 ? endOfKeys : latin1FromBytes(rangeEnd) };
}

export function isWithin(key: KeyText, { from, to }: KeyRange): boolean {
  return from <= key && key < to;
}

export function boundsOf({ from, to }: KeyRange): [Uint8Array, Uint8Array] {
  return [bytesFromLatin1(from), bytesFromLatin1(to)];
}
