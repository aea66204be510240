/**
 * Classifies values, and formats them for the page.
 *
 * A stored value can be any bytes. The console's data view uses these functions to show it as JSON, text, a picture or
 * a hex dump, to preview it in one line, and to compare two versions line by line.
 */

import { encodeHex } from "../../bytes/hex.ts";
import type { Entry } from "../../client/index.ts";

export type ValueKind = "json" | "text" | "image" | "bytes";

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
/** Pictures that a page can show without running anything in them. */
const imageTypes = new Set(["image/png", "image/jpeg", "image/gif", "image/webp", "image/avif"]);

/** Returns undefined for binary data. */
export function textIn(value: Uint8Array): string | undefined {
  try {
    const text = decoder.decode(value);
    // oxlint-disable-next-line eslint/no-control-regex
    return /[\u0000-\u0008\u000E-\u001A]/.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}

const previewCharacters = 200;
const previewBytes = 16;

/** One line with the beginning of a value, which may itself have been cut. Binary data is in hexadecimal. */
export function previewOf(
  { value, valueBytes }: Pick<Entry, "value" | "valueBytes">,
  summarize = (text: string) => text,
): string {
  const bytes = value ?? new Uint8Array(0);
  const isCut = bytes.length < valueBytes;
  // The cut may be within the last character. All bytes of a character but its first begin with the bits 10.
  const lastStart = Math.max(
    bytes.length - 4,
    bytes.findLastIndex((byte) => byte >> 6 !== 0b10),
  );
  const text = textIn(isCut ? bytes.subarray(0, lastStart) : bytes);
  if (text === undefined) return hexOf(bytes.subarray(0, previewBytes)) + (valueBytes > previewBytes ? " …" : "");
  const line = Array.from(summarize(text).replaceAll(/\s+/g, " ").trim());
  return line.slice(0, previewCharacters).join("") + (isCut || line.length > previewCharacters ? "…" : "");
}

function hexOf(bytes: Uint8Array): string {
  return encodeHex(bytes, " ").trimStart();
}

function imageTypeOf(contentType: string): string | undefined {
  const type = contentType.split(";", 1)[0]?.trim().toLowerCase() ?? "";
  return imageTypes.has(type) ? type : undefined;
}

/**
 * Stored bytes as a picture or a download. A `Blob` must never have the stored type itself: a browser takes the last type of
 * `image/png;,image/svg+xml`, and runs the scripts of a `Blob` in this page's origin.
 */
export function blobOf(value: Uint8Array, contentType: string): Blob {
  return new Blob([new Uint8Array(value)], { type: imageTypeOf(contentType) ?? "application/octet-stream" });
}

export function kindOf({ value, contentType }: Pick<Entry, "value" | "contentType">): ValueKind {
  if (value === null) return "bytes";
  if (imageTypeOf(contentType) !== undefined) return "image";
  const text = textIn(value);
  if (text === undefined) return "bytes";
  return isJson(text) ? "json" : "text";
}

/** Whether the text is a JSON object or array. */
export function isJson(text: string): boolean {
  return /^\s*[[{]/.test(text) && parses(text);
}

export function parses(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

const lineEnd = /\r\n|\r|\n/g;

/**
 * Text fields normalize all line endings to `\n`. Unchanged lines get their endings back from `original`, and changed
 * lines get the ending of its first line.
 */
export function withLineEnds(edited: string, original: string): string {
  if (!original.includes("\r")) return edited;
  const ends = original.match(lineEnd) ?? [];
  const old = original.split(lineEnd);
  const lines = edited.split(lineEnd);
  const growth = lines.length - old.length;
  const [before, behind] = commonEnds(old, lines);
  const endOf = (line: number): string => {
    const own = line < before ? ends[line] : line >= lines.length - behind ? ends[line - growth] : undefined;
    return own ?? ends[0] ?? "\n";
  };
  return lines.map((line, at) => (at === lines.length - 1 ? line : line + endOf(at))).join("");
}

const token = /"(?:[^"\\]|\\.)*"|[[\]{}:,]|[^\s[\]{}:,"]+/g;

/** Without a limit, the indented text would grow with the square of its depth. */
const maxIndent = 32;

/** Indents JSON, and leaves numbers and strings as they were written: parsing would lose digits. */
export function indentJson(text: string): string {
  const parts = text.match(token) ?? [];
  let [shown, depth] = ["", 0];
  const line = (): string => `\n${"  ".repeat(Math.min(depth, maxIndent))}`;
  for (const [at, part] of parts.entries()) {
    const isEmpty = /^[\]}]$/.test(part) && /^[[{]$/.test(parts[at - 1] ?? "");
    if (part === "]" || part === "}") {
      depth -= 1;
      shown += isEmpty ? part : line() + part;
    } else if (part === "[" || part === "{") {
      depth += 1;
      shown += part;
      if (!/^[\]}]$/.test(parts[at + 1] ?? "")) shown += line();
    } else if (part === ",") shown += part + line();
    else shown += part === ":" ? ": " : part;
  }
  return shown;
}

/** A wider line would wrap beside the list of keys, and on a phone. */
const bytesPerLine = 8;
const shownBytes = 64 * 1024;

/** The first bytes, as `hexdump -C` shows them. */
export function hexDump(bytes: Uint8Array): string {
  const lines: string[] = [];
  for (let at = 0; at < Math.min(bytes.length, shownBytes); at += bytesPerLine) {
    const line = bytes.subarray(at, at + bytesPerLine);
    const digits = hexOf(line);
    const text = Array.from(line, (byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : "·")).join("");
    lines.push(`${at.toString(16).padStart(4, "0")}  ${digits.padEnd(bytesPerLine * 3 - 1)}  ${text}`);
  }
  if (bytes.length > shownBytes) lines.push("…");
  return lines.join("\n");
}

export interface DiffLine {
  readonly sign: " " | "-" | "+";
  readonly text: string;
}

const maxDiffCells = 4_000_000;

/** The lines that differ. A long text with one change needs no search. */
export function diffLines(before: string, after: string): DiffLine[] {
  const [old, fresh] = [before.split("\n"), after.split("\n")];
  const [head, tail] = commonEnds(old, fresh);
  const same = (text: string): DiffLine => ({ sign: " ", text });
  return [
    ...old.slice(0, head).map(same),
    ...diffMiddle(old.slice(head, old.length - tail), fresh.slice(head, fresh.length - tail)),
    ...old.slice(old.length - tail).map(same),
  ];
}

const contextLines = 3;

/** Replaces each long run of unchanged lines by its length, so that the changes are in sight. */
export function foldLines(lines: readonly DiffLine[]): (DiffLine | number)[] {
  const folded: (DiffLine | number)[] = [];
  for (const [at, line] of lines.entries()) {
    const near = lines.slice(Math.max(0, at - contextLines), at + contextLines + 1);
    const last = folded.at(-1);
    if (lines.length <= 4 * contextLines || near.some(({ sign }) => sign !== " ")) folded.push(line);
    else if (typeof last === "number") folded[folded.length - 1] = last + 1;
    else folded.push(1);
  }
  return folded;
}

/** The numbers of equal lines at the beginning and at the end. */
function commonEnds(old: readonly string[], fresh: readonly string[]): readonly [number, number] {
  const shorter = Math.min(fresh.length, old.length);
  let [head, tail] = [0, 0];
  while (head < shorter && fresh[head] === old[head]) head += 1;
  while (tail < shorter - head && fresh.at(-1 - tail) === old.at(-1 - tail)) tail += 1;
  return [head, tail];
}

/** Compares by the longest common subsequence. */
function diffMiddle(old: readonly string[], fresh: readonly string[]): DiffLine[] {
  if (old.length * fresh.length > maxDiffCells) {
    return [
      ...old.map((text) => ({ sign: "-" as const, text })),
      ...fresh.map((text) => ({ sign: "+" as const, text })),
    ];
  }
  const width = fresh.length + 1;
  const lengths = new Uint32Array((old.length + 1) * width);
  const length = (row: number, column: number): number => lengths[row * width + column] ?? 0;
  for (let row = old.length - 1; row >= 0; row -= 1) {
    for (let column = fresh.length - 1; column >= 0; column -= 1) {
      lengths[row * width + column] =
        old[row] === fresh[column]
          ? length(row + 1, column + 1) + 1
          : Math.max(length(row + 1, column), length(row, column + 1));
    }
  }
  const lines: DiffLine[] = [];
  let [row, column] = [0, 0];
  while (row < old.length || column < fresh.length) {
    if (row < old.length && column < fresh.length && old[row] === fresh[column]) {
      lines.push({ sign: " ", text: old[row] ?? "" });
      row += 1;
      column += 1;
    } else if (column >= fresh.length || (row < old.length && length(row + 1, column) >= length(row, column + 1))) {
      lines.push({ sign: "-", text: old[row] ?? "" });
      row += 1;
    } else {
      lines.push({ sign: "+", text: fresh[column] ?? "" });
      column += 1;
    }
  }
  return lines;
}
