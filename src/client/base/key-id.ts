/**
 * Keys as text that can be compared, sorted and used in maps.
 *
 * A key may be given as text or as bytes, and a `Uint8Array` can't be the key of a `Map`. So transactions and watches
 * identify each key by its `KeyId`.
 */

import { checkArguments } from "./arguments.ts";
import { bytesOf } from "./bytes.ts";
import type { Bytes, ListOptions } from "./types.ts";

/** A key in hexadecimal digits, which sort as its bytes do. */
export type KeyId = string;

/** The keys from one id up to another, which is excluded. */
export type KeyRange = readonly [from: KeyId, to: KeyId];

/** A `KeyId` that sorts after every key, because those consist of hexadecimal digits. */
export const endOfKeys = "g";

export function idOf(key: Bytes): KeyId {
  checkArguments({ key });
  return bytesOf(key)?.toHex() ?? "";
}

export function keyOf(id: KeyId): Uint8Array {
  return Uint8Array.fromHex(id);
}

/** The keys with the prefix that lie between the bounds. */
export function rangeOf({
  prefix = "",
  start = "",
  end = "",
}: Pick<ListOptions, "prefix" | "start" | "end">): KeyRange {
  const bytes = keyOf(idOf(prefix));
  const last = bytes.findLastIndex((byte) => byte < 255);
  const afterPrefix = bytes
    .slice(0, last + 1)
    .map((byte, at) => (at === last ? byte + 1 : byte))
    .toHex();
  const [, from = ""] = [idOf(prefix), idOf(start) || "00"].toSorted();
  const [to = ""] = [afterPrefix || endOfKeys, idOf(end) || endOfKeys].toSorted();
  return [from, to];
}

/**
 * Returns the companion `_raft/{name}/{rest}`, with `%` and `/` in the name escaped. A token that may write the key
 * `name` may write its companions too.
 */
export function companionOf(name: KeyId, rest: string): Uint8Array {
  return keyOf(
    idOf("_raft/") +
      name.replaceAll(/../g, (byte) => (byte === "25" || byte === "2f" ? idOf(`%${byte.toUpperCase()}`) : byte)) +
      idOf(`/${rest}`),
  );
}
