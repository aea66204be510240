/**
 * Writes cells that no spreadsheet interprets as a formula.
 *
 * Any client can write a value such as `=HYPERLINK(…)`, and a spreadsheet would run it when it opens the CSV file of
 * `raftctl export`. Such a cell is therefore written as a JSON string with those signs escaped, and binary data as
 * base64 or hexadecimal digits. Another column names the encoding, so that `import` reads the same bytes back.
 */

import { fromBytes, textOf, toBytes } from "../bytes.ts";

export type CellEncoding = "" | "json" | "base64" | "hex";

export interface Cell {
  readonly text: string;
  /** Empty for plain text. */
  readonly encoding: CellEncoding;
}

/** The characters that start a formula, including their full-width forms. */
const signs = String.raw`=+\-@\uFF1D\uFF0B\uFF0D\uFF20`;
/** A signed number starts like a formula, but is harmless. */
const number = String.raw`[+-]\d+(?:\.\d+)?(?:[\s,;|"'\]}]|$)`;
/**
 * Matches text that a spreadsheet may read as a formula. The sign need not come first: programs skip blanks before a
 * formula. And a program that expects another separator begins a new cell in the middle of this one, in spite of its
 * quotes.
 */
const formula = new RegExp(String.raw`(?:^|[,;|\t\r\n]["']*)[\s']*(?!${number})[${signs}]`);
/** The control characters that spreadsheets lose. */
const control = /(?![\t\n])[\p{Cc}\uFEFF]/u;
const jsonText = /"(?:[^"\\]|\\.)*"/g;

export function safeCell(bytes: Uint8Array): Cell {
  const text = textOf(bytes);
  if (text !== undefined) {
    const isPlain = !formula.test(text) && !control.test(text);
    return isPlain ? { text, encoding: "" } : { text: safeJson(text), encoding: "json" };
  }
  const base64 = fromBytes(bytes, "base64");
  // Hexadecimal digits never begin with a plus.
  return base64.startsWith("+")
    ? { text: fromBytes(bytes, "hex"), encoding: "hex" }
    : { text: base64, encoding: "base64" };
}

/** JSON whose texts have none of the signs. */
export function safeJson(value: unknown): string {
  const sign = new RegExp(`[${signs}\\x7F-\\x9F\\uFEFF]`, "g");
  return JSON.stringify(value).replaceAll(jsonText, (text) =>
    text.replaceAll(sign, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`),
  );
}

/** Undefined for an unknown encoding. */
export function readCell(text: string, encoding: string): Uint8Array | undefined {
  if (encoding === "") return toBytes(text);
  if (encoding === "json") return toBytes(JSON.parse(text) as string);
  return encoding === "base64" || encoding === "hex" ? toBytes(text, encoding) : undefined;
}

export function csvLine(cells: readonly string[]): string {
  return `${cells.map((cell) => (/["'\t\r\n,;|]|^\s|\s$/.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell)).join(",")}\r\n`;
}
