/** Reads and writes JSON without rounding integers beyond 2^53. */

/** Finds integers that may not fit a double. A match inside a string is harmless. */
const longNumber = /(?:^|\D)\d{16}/;
const wholeNumber = /^-?\d+$/;

/** As `JSON.parse`, but returns integers beyond 2^53 as bigints. */
export function parseExactJson(text: string): unknown {
  return parseLong(text, BigInt);
}

/** As `JSON.parse`, for values that `JSON.stringify` writes again: it writes integers beyond 2^53 as they were. */
export function parseForJson(text: string): unknown {
  return parseLong(text, (source) => JSON.rawJSON(source));
}

/** As `JSON.stringify`, but writes bigints as numbers. Undefined for a value that JSON cannot express. */
export function writeExactJson(value: unknown): string | undefined {
  const withDigits = (_: string, member: unknown): unknown =>
    typeof member === "bigint" ? JSON.rawJSON(member.toString()) : member;
  try {
    return JSON.stringify(value, withDigits);
  } catch {
    // An object that contains itself.
    return undefined;
  }
}

function parseLong(text: string, keep: (source: string) => unknown): unknown {
  if (!longNumber.test(text)) return JSON.parse(text);
  return JSON.parse(text, (_, value: unknown, { source }) => {
    if (typeof value !== "number" || Number.isSafeInteger(value)) return value;
    return source !== undefined && wholeNumber.test(source) ? keep(source) : value;
  });
}
