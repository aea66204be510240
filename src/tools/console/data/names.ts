/** Keys in addresses and on the page, which can be any bytes. */

import { matchesFilter } from "../input.ts";

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();
/** Begins a key in hexadecimal. No other key in an address has it. */
const hexMarker = "\u0000x";

/** The key as text if it is UTF-8, otherwise its bytes in hexadecimal. */
export function nameOf(key: Uint8Array): string {
  try {
    const text = decoder.decode(key);
    return text.startsWith(hexMarker) ? hexMarker + key.toHex() : text;
  } catch {
    return hexMarker + key.toHex();
  }
}

export function bytesOfName(name: string): Uint8Array {
  const digits = name.slice(hexMarker.length);
  // A name can come from an address that was edited or cut.
  const isHex = name.startsWith(hexMarker) && /^(?:[\da-f]{2})*$/i.test(digits);
  return isHex ? Uint8Array.fromHex(digits) : encoder.encode(name);
}

/**
 * The sequences in which an invisible character has a visible effect: emoji, a non-joiner that parts two Arabic letters
 * which would join, as in Persian, and a joiner after the virama of an Indic script (RFC 5892, appendix A).
 */
const joined = [
  String.raw`\p{RGI_Emoji}`,
  String.raw`(?<=[[\p{scx=Arab}&&\p{L}]--[ء-إاةد-زوڈ-ڙۀۃ-ۋےۓە]]\p{Mn}*)\u200c(?=[\p{scx=Arab}&&\p{L}])`,
  String.raw`(?<=[\u094d\u09cd\u0a4d\u0acd\u0b4d\u0bcd\u0c4d\u0ccd\u0d4d\u0dca])[\u200c\u200d]`,
].join("|");
const controls = String.raw`[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]`;
/** What else makes two names look alike: fillers, other blanks, and the page's own marks. */
const lookalikes = String.raw`[\p{Default_Ignorable_Code_Point}[\p{Zs}--\x20]\u2800␣]|\\(?=u\{)`;
const hidden = new RegExp(`(${joined})|${controls}|${lookalikes}`, "gv");
/** A browser does not draw blanks at the ends of a text, and draws several as one. */
const hiddenBlanks = /(?<=^|[ /]) | (?=$|[ /])/g;

function escaped(character: string, sequence: string | undefined): string {
  return sequence ?? `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`;
}

/** Returns a name with its invisible characters spelled out, and with `␣` for each blank that would not be seen. */
export function shownName(name: string): string {
  if (name.startsWith(hexMarker)) return `0x${name.slice(hexMarker.length)}`;
  return shownText(name).replaceAll(hiddenBlanks, "␣");
}

/** Returns a text with its invisible characters spelled out, so that different texts look different. */
export function shownText(text: string): string {
  return text.replaceAll(hidden, escaped);
}

/** Whether a name contains the typed text, as it is stored, as it is shown, or without its invisible characters. */
export function matchesName(typed: string, name: string): boolean {
  if (name.startsWith(hexMarker)) return matchesFilter(typed, shownName(name));
  const visible = (text: string): string => text.replaceAll(/\p{Default_Ignorable_Code_Point}/gu, "").normalize();
  return (
    matchesFilter(typed, name, shownName(name)) ||
    (visible(typed) !== "" && matchesFilter(visible(typed), visible(name)))
  );
}

/** `a/b/` for `a/b/c`. */
export function folderOf(prefix: string): string {
  return prefix.slice(0, prefix.lastIndexOf("/") + 1);
}

/** `["a/", "b/"]` for `a/b/c`. */
export function foldersOf(prefix: string): { readonly name: string; readonly prefix: string }[] {
  const folders: { name: string; prefix: string }[] = [];
  for (let from = 0, at = prefix.indexOf("/"); at >= 0; from = at + 1, at = prefix.indexOf("/", from)) {
    folders.push({ name: prefix.slice(from, at + 1), prefix: prefix.slice(0, at + 1) });
  }
  return folders;
}
