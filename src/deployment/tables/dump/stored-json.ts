/** Makes the values of `storage.put` readable, which an object stores in the library's own encoding. */

import { jsonUpTo, maxJsonLength } from "../../../classes/codec/bounded-json.ts";
import { decodeValue } from "../../../classes/codec/values.ts";

/** Returns null for a value with a cycle, one whose JSON would be too long, and bytes that are not a value. */
export function storedJson(bytes: Uint8Array, maxLength = maxJsonLength): string | null {
  try {
    return jsonUpTo(decodeValue(bytes), maxLength, "A value", readable) ?? null;
  } catch {
    return null;
  }
}

/** Replaces what JSON would drop, or refuse. */
function readable(item: unknown): unknown {
  if (item === undefined) return null;
  if (item instanceof Map || item instanceof Set) return [...item];
  if (item instanceof ArrayBuffer) return new Uint8Array(item).toHex();
  if (ArrayBuffer.isView(item)) return new Uint8Array(item.buffer, item.byteOffset, item.byteLength).toHex();
  const isSpecial = typeof item === "bigint" || (typeof item === "number" && !Number.isFinite(item));
  return isSpecial || item instanceof RegExp || item instanceof Error ? String(item) : item;
}
