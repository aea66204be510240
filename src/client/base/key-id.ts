/**
 * Keys as text that can be compared, sorted and used in maps.
 *
 * A key may be given as text or as bytes, and a `Uint8Array` can't be the key of a `Map`. So transactions and watches
 * identify each key by its `KeyId`.
 */

import { decodeHex, encodeHex } from "../../bytes/hex.ts";
import { checkArguments } from "./arguments.ts";
import { bytesOf } from "./bytes.ts";
import type { Bytes } from "./types.ts";

/** A key in hexadecimal digits, which sort as its bytes do. */
export type KeyId = string;

export function idOf(key: Bytes): KeyId {
  checkArguments({ key });
  return encodeHex(bytesOf(key) ?? []);
}

export function keyOf(id: KeyId): Uint8Array {
  return decodeHex(id);
}

/**
 * Returns a "companion": the private key `_raft/{name}/{rest}`, with `%` and `/` in the name escaped. A token that may
 * write the key `name` may write its companions too.
 */
export function companionOf(name: KeyId, rest: string): Uint8Array {
  return keyOf(
    idOf("_raft/") +
      name.replaceAll(/../g, (byte) => (byte === "25" || byte === "2f" ? idOf(`%${byte.toUpperCase()}`) : byte)) +
      idOf(`/${rest}`),
  );
}
