/** Measures texts in UTF-8. */

const encoder = new TextEncoder();
const ascii = /^[\x20-\x7e]*$/;

export function utf8Bytes(text: string): number {
  return ascii.test(text) ? text.length : encoder.encode(text).length;
}
