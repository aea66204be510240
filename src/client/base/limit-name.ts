/** Fits the name of a rate limit into a URL and a key, by one rule for this client and the server. */

import { textOf, toHex, utf8 } from "./bytes.ts";

/**
 * Names come from requests, so any text must do. One that is too long, or that a URL cannot carry, ends in a digest of the
 * whole name. It keeps its beginning, by which tokens and restores select it.
 */
export async function fittedName(name: string): Promise<string> {
  const bytes = utf8(name);
  // A character that was cut, or half of a surrogate pair, becomes U+FFFD.
  const validUpTo = (end: number): string => textOf(bytes.subarray(0, end)).replace(/\uFFFD.*/s, "");
  if (validUpTo(256) === name && !/^\.\.?$/.test(name)) return name;
  return `${validUpTo(223)}~${toHex(new Uint8Array(await crypto.subtle.digest("SHA-256", bytes.slice()), 0, 16))}`;
}
