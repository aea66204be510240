/** Keys in addresses and on the page, which can be any bytes. */

import { decodeHex, encodeHex } from "../../bytes/hex.ts";

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();
/** Begins a key in hexadecimal. No other key in an address has it. */
const hexMark = "\u0000x";

/** The key as text if it is UTF-8, otherwise its bytes in hexadecimal. */
export function nameOf(key: Uint8Array): string {
  try {
    const text = decoder.decode(key);
    return text.startsWith(hexMark) ? hexMark + encodeHex(key) : text;
  } catch {
    return hexMark + encodeHex(key);
  }
}

export function bytesOfName(name: string): Uint8Array {
  return name.startsWith(hexMark) ? decodeHex(name.slice(hexMark.length)) : encoder.encode(name);
}

/** How the page shows a name: control characters are visible. */
export function shownName(name: string): string {
  return name.startsWith(hexMark) ? `0x${name.slice(hexMark.length)}` : shownText(name);
}

export function shownText(text: string): string {
  return text.replaceAll(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (character) => {
    return `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`;
  });
}

/** `["a/", "b/"]` for `a/b/c`. */
export function foldersOf(prefix: string): { readonly name: string; readonly prefix: string }[] {
  const folders: { name: string; prefix: string }[] = [];
  for (let from = 0, at = prefix.indexOf("/"); at >= 0; from = at + 1, at = prefix.indexOf("/", from)) {
    folders.push({ name: prefix.slice(from, at + 1), prefix: prefix.slice(0, at + 1) });
  }
  return folders;
}
