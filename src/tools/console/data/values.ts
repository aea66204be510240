/** Classifies values, and formats them for the page. */

import type { Entry } from "../../../client/index.ts";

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
  return bytes.toHex().replaceAll(/..(?!$)/g, "$& ");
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
