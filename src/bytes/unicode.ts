/** Detects the encoding of JSON text. */

export type Unicode = "utf-8" | "utf-16le" | "utf-16be";

/**
 * Recognizes UTF-16 by its byte order mark, or else by a zero among the first two bytes. JSON begins with an ASCII
 * character, and has no zero bytes in UTF-8 (RFC 4627, section 3).
 */
export function unicodeOf([first, second]: Uint8Array): Unicode {
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return "utf-16le";
  return (first === 0xfe && second === 0xff) || (first === 0 && second !== 0) ? "utf-16be" : "utf-8";
}
