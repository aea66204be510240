/** Encodes and decodes hexadecimal digits. */

/** @param before precedes the digits of each byte */
export function encodeHex(bytes: Iterable<number>, before = ""): string {
  return Array.from(bytes, (byte) => before + byte.toString(16).padStart(2, "0")).join("");
}

/** The text must be pairs of hexadecimal digits. */
export function decodeHex(digits: string): Uint8Array {
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16));
}
