/** Writes SQLite's values as SQL on one line, from which any version of SQLite reads the same bits. */

import { encodeText } from "../../../support/bytes/records.ts";
import { type Exact, RawText } from "../../../support/sql/exact.ts";
import { literal } from "../../../support/sql/table-shape.ts";

/** Characters that end a line or a C string, or that a terminal interprets. */
const unsafe = /([\p{Cc}\p{Zl}\p{Zp}\u061C\u200E\u200F\u202A-\u202E\u2066-\u2069])/u;
/** SQLite limits the depth of an expression. */
const maxTerms = 200;

/** @param isInteger whether the column converts a whole real to an integer, so that it needs no decimal point */
export function literalOf(value: Exact, isInteger: boolean): string {
  if (value === null) return "NULL";
  if (typeof value === "bigint") return String(value);
  if (typeof value === "number") return isInteger && Number.isSafeInteger(value) ? String(value) : realOf(value);
  if (typeof value === "string") return textOf(value);
  return value instanceof RawText ? castToText(value.bytes) : `x'${new Uint8Array(value).toHex()}'`;
}

/** Returns a line of SQL that has no effect. */
export function commentOf(text: string): string {
  return `-- ${text.replaceAll(new RegExp(unsafe, "gu"), " ")}\n`;
}

function textOf(text: string): string {
  const parts = text.split(unsafe, maxTerms + 1);
  if (parts.length === 1) return literal(text);
  if (parts.length > maxTerms) return castToText(encodeText(text));
  const terms = parts.map((part, at) => (at % 2 === 0 ? literal(part) : `char(${part.charCodeAt(0)})`));
  return terms.filter((term) => term !== "''").join("||");
}

function castToText(bytes: Uint8Array): string {
  return `CAST(x'${bytes.toHex()}' AS TEXT)`;
}

/**
 * SQLite does not always round a decimal fraction to the nearest real. But it reads integers exactly, and its
 * arithmetic rounds correctly. So 12.34 is written as `1234.0/100`, and a longer number with powers of two.
 */
function realOf(value: number): string {
  if (value < 0 || Object.is(value, -0)) return `-${realOf(-value)}`;
  if (value === Infinity) return "9e999";
  const [, whole, fraction = ""] = /^(\d+)(?:\.(\d{1,18}))?$/.exec(String(value)) ?? [];
  const digits = Number(`${whole}${fraction}`);
  if (digits < 1e14) return fraction === "" ? `${digits}.0` : `${digits}.0/1${"0".repeat(fraction.length)}`;
  let [mantissa, exponent] = [value, 0];
  for (; !Number.isInteger(mantissa); exponent -= 1) mantissa *= 2;
  for (; !Number.isSafeInteger(mantissa); exponent += 1) mantissa /= 2;
  let text = `${mantissa}*1.0`;
  for (let left = Math.abs(exponent); left > 0; left -= 62) {
    text += `${exponent < 0 ? "/" : "*"}${1n << BigInt(Math.min(left, 62))}`;
  }
  return text;
}
