/** Encodes and decodes hexadecimal digits. */

export function encodeHex(bytes: Uint8Array): string {
  return bytes.toHex();
}

/** The text must be pairs of hexadecimal digits. */
export function decodeHex(digits: string): Uint8Array {
  return Uint8Array.fromHex(digits);
}
