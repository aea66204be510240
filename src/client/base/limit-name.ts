/** Fits the name of a rate limit into a URL and a key, by one rule for this client and the server. */

import { textOf, utf8 } from "./bytes.ts";

/**
 * Returns a valid name for any text, because applications build these names from their visitors' requests. If a name is
 * too long, or a URL cannot carry it, its end is replaced by a digest of the whole name. Its beginning stays, because
 * the prefixes of tokens and restores select it by that.
 */
export async function fittedName(name: string): Promise<string> {
  const bytes = utf8(name);
  // A character that was cut, or half of a surrogate pair, becomes U+FFFD.
  const validUpTo = (end: number): string => textOf(bytes.subarray(0, end)).replace(/\uFFFD.*/s, "");
  if (validUpTo(256) === name && !/^\.\.?$/.test(name)) return name;
  return `${validUpTo(223)}~${new Uint8Array(await crypto.subtle.digest("SHA-256", bytes.slice()), 0, 16).toHex()}`;
}
