/** The pages of a list, and the cursors between them, which are opaque to clients so that their content may change. */

import { decodeBase64Url, encodeBase64Url } from "../bytes/base64.ts";
import { maxKeyBytes, maxPageItems } from "../kv/limits.ts";
import type { Parameters } from "./parameters.ts";
import { parseCount } from "./parse.ts";

const version = 1;
const defaultLimit = 100;
export const cursorRule = "must come from an earlier page";

/** The next page starts after `key`, even if other parameters change. */
export function encodeCursor(key: Uint8Array): string {
  return encodeBase64Url(Uint8Array.of(version, ...key));
}

/** The last key of the previous page. Undefined if the text is not a cursor. */
export function decodeCursor(text: string): Uint8Array | undefined {
  const bytes = decodeBase64Url(text);
  if (bytes?.[0] !== version || bytes.length < 2 || bytes.length > maxKeyBytes + 1) return undefined;
  return bytes.subarray(1);
}

/** The last key of the previous page, from the parameter `cursor`. Null for the first page, as for an empty cursor. */
export function keyBeforePage(parameters: Parameters): Uint8Array | null {
  return (parameters.text("cursor") ?? "") === ""
    ? null
    : (parameters.parsed("cursor", decodeCursor, cursorRule) ?? null);
}

/** The number of items on a page, from the parameter `limit`. */
export function pageLimit(parameters: Parameters, max = maxPageItems): number {
  return parameters.number("limit", parseCount, 1, max, `must be an integer from 1 to ${max}`) ?? defaultLimit;
}
