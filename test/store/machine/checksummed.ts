/** A store with all kinds of bytes and texts, and its hash, which all versions of the code compute. */

import { put, txn } from "./requests.ts";

const allBytes = String.fromCharCode(...Array.from({ length: 256 }, (_, byte) => byte));

export const checksummedWrites = [
  txn([
    put("\0\xff", allBytes, { contentType: "text/plain", metadata: '{"a":"\\"é\\u0001"}' }),
    put("\xc3(", ""),
    put("a", "\0\0\0", { metadata: "\0\b\x7f\u2028😀" }),
  ]),
  txn([put("a", allBytes.repeat(4000))]),
];
/** The hashes at revisions 2 and 3. */
export const knownHashes = [3_508_342_324, 2_040_346_877];
