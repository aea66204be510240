/** Escapes bytes and text that a terminal would interpret as commands. */

import { textOf } from "../bytes.ts";

/** Control characters, and those that change the direction of text. */
const hidden = /[\p{Cc}\p{Zl}\p{Zp}\u061C\u200E\u200F\u202A-\u202E\u2066-\u2069]/gu;
const names: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

/** Replaces hidden characters by escapes such as `\n` and `\x1b`. */
export function visible(text: string, kept = ""): string {
  return text.replaceAll(hidden, (character) => (kept.includes(character) ? character : escapeOf(character)));
}

/** The text of bytes on one line. Bytes that are not UTF-8 become escapes, too. */
export function visibleBytes(bytes: Uint8Array, kept = ""): string {
  const text = textOf(bytes);
  if (text !== undefined) return visible(text, kept);
  return Array.from(bytes, (byte) => {
    const character = String.fromCharCode(byte);
    return byte < 0x80 ? visible(character, kept) : hex(byte);
  }).join("");
}

/** Escapes the hidden characters that `JSON.stringify` leaves as they are. It escapes only those below U+0020. */
export function visibleJson(json: string): string {
  return json.replaceAll(hidden, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

function escapeOf(character: string): string {
  const code = character.charCodeAt(0);
  return names[character] ?? (code < 0x1_00 ? hex(code) : `\\u${code.toString(16).padStart(4, "0")}`);
}

function hex(code: number): string {
  return `\\x${code.toString(16).padStart(2, "0")}`;
}
