/** Reads and writes bytes as text, hexadecimal digits or base64. */

import { decodeBase64, encodeBase64 } from "../../support/bytes/base64.ts";
import { CliError, exitCode } from "./exit.ts";

export type Notation = "text" | "hex" | "base64";

export const maxKeyBytes = 2048;
export const maxValueBytes = 1 << 20;
/** Only etcd's API and imports write values above `maxValueBytes`. */
export const maxStoredValueBytes = 1.5 * maxValueBytes;

const strict = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** The text of valid UTF-8, otherwise undefined. */
export function textOf(bytes: Uint8Array): string | undefined {
  try {
    return strict.decode(bytes);
  } catch {
    return undefined;
  }
}

const hexPairs = /^(?:[\da-f]{2})*$/i;

export function toBytes(given: string, notation: Notation = "text"): Uint8Array {
  if (notation === "text") return Buffer.from(given, "utf8");
  const compact = given.replaceAll(/\s/g, "");
  const bytes =
    notation === "base64" ? decodeBase64(compact) : hexPairs.test(compact) ? Uint8Array.fromHex(compact) : undefined;
  if (bytes !== undefined) return bytes;
  const example = notation === "hex" ? "6b6579" : "a2V5";
  throw new CliError(`${JSON.stringify(given)} is not ${notation}, such as ${example}.`, exitCode.usage);
}

/** Like `toBytes`, but refuses an empty key, which often comes from an unset variable of a script. */
export function toKey(given: string, notation: Notation): Uint8Array {
  if (given === "") throw new CliError("The key is empty.", exitCode.usage);
  return toBytes(given, notation);
}

export function fromBytes(bytes: Uint8Array, notation: Exclude<Notation, "text">): string {
  return notation === "hex" ? bytes.toHex() : encodeBase64(bytes);
}

/** The fields of a key or value in the JSON of the HTTP API. */
export function jsonOf(bytes: Uint8Array, field: string, encodingField: string): Record<string, string> {
  const text = textOf(bytes);
  if (text !== undefined) return { [field]: text };
  return { [field]: fromBytes(bytes, "base64"), [encodingField]: "base64" };
}

/**
 * The JSON fields of a value in a file that `import` or `restore` will read. A large value is written in base64 even if
 * it is text, because with escapes its line could exceed the longest that an import accepts.
 */
export function dumpedValue(value: Uint8Array): Record<string, string> {
  if (value.length <= maxValueBytes) return jsonOf(value, "value", "encoding");
  return { value: fromBytes(value, "base64"), encoding: "base64" };
}

/** The first bytes after all those with this prefix. Undefined if there are none. */
export function afterPrefix(prefix: Uint8Array): Uint8Array | undefined {
  const last = prefix.findLastIndex((byte) => byte < 0xff);
  if (last === -1) return undefined;
  const end = Uint8Array.from(prefix.subarray(0, last + 1));
  end[last] = (end[last] ?? 0) + 1;
  return end;
}
