/**
 * Checks the shape of JSON before it is parsed, because a parsed value can take fifty times the memory of its text.
 *
 * A request body within the limit of bytes can still exhaust the isolate's memory or block it for seconds, for example
 * with millions of empty arrays. Shapes that cost V8 more than usual count as several values. Metadata is the field
 * `metadata` of a request, in which users choose the names of members freely.
 */

import { stringEnd } from "./repeated-name.ts";

/**
 * The most values in a text. The largest valid request, a transaction with all its 8,192 operations, has fewer without
 * their metadata.
 */
export const maxJsonValues = 200_000;
/** A number of so many digits may become a bigint, and counts as several values because that takes longer. */
const [longDigits, valuesPerLong] = [16, 4];
/**
 * For a member with a numeric name such as "34", V8 may allocate an array of that length. So such a member counts as
 * this many further values.
 */
const valuesPerNumbered = 5;
const numberedName = /"(?:(?:\\u003)?\d){1,10}"[ \t\r\n]*:/g;
/**
 * The deepest nesting. It is far more than any valid request has, so that most invalid ones get the more helpful error
 * of their field.
 */
export const maxJsonDepth = 20_000;
/** The most members of one object. Metadata can have about 200. */
export const maxJsonMembers = 4096;
/** The most digits of a number. The time to parse a bigint grows faster than its length. */
export const maxJsonDigits = 4096;
/**
 * The longest name of a member. V8 gives much longer strings of one length the same hash, so the time for many such
 * names grows quadratically.
 */
export const maxJsonNameLength = 8192;

/** The most different names outside of metadata. A valid request has a few dozen, and each new one is slow to parse. */
const maxNames = 10_000;
/** Metadata with more values than this exceeds its limit of bytes, whichever values they are. */
const maxMetadataValues = 1024;
/**
 * Metadata above `maxMetadataValues` is refused here only if the whole text has more values than this. A smaller text
 * is quick to parse, and the later validation then gives an error that names the field.
 */
const fewValues = 20_000;

const [quote, comma, colon] = [0x22, 0x2c, 0x3a];
/** 1 for the characters that JSON can have outside its strings. */
const isToken = Uint8Array.from({ length: 0x80 }, (_, code) =>
  Number(/[ \t\r\n"[\]{},:\d.+\-Eaeflnrstu]/.test(String.fromCharCode(code))),
);

/**
 * Returns a message about the first limit that the text exceeds, or undefined if it is within all. The text need not be
 * valid JSON. The scan may end at a syntax error, because the parser ends there too.
 */
export function jsonExcess(text: string): string | undefined {
  if (text.length <= maxJsonDigits) return undefined;
  /** The members so far of each enclosing value. */
  const outer: number[] = [];
  let [values, members, digits, stringAt, stringEndAt] = [1 + numberedValues(text), 0, 0, 0, -1];
  /** While the scan is inside metadata: the depth and the count of values at its start. */
  let metadata: { readonly depth: number; readonly values: number } | null = null;
  let hasLongMetadata = false;
  const names = new Set<string>();
  for (let at = 0; at < text.length; at += 1) {
    const code = text.charCodeAt(at);
    digits = code >= 0x30 && code <= 0x39 ? digits + 1 : 0;
    if (digits > maxJsonDigits) return `It has a number of more than ${maxJsonDigits} digits.`;
    if (digits > 0 && digits % longDigits === 0) values += digits === longDigits ? valuesPerLong - 1 : 1;
    if (isToken[code] !== 1 || (code === quote && at === stringEndAt)) return undefined;
    if (code === quote) at = (stringEndAt = stringEnd(text, (stringAt = at))) - 1;
    else if (code === comma) values += 1;
    else if (code === colon) {
      const nameLength = stringEndAt - stringAt - 2;
      if (nameLength > maxJsonNameLength) return `A name has more than ${maxJsonNameLength} characters.`;
      if (metadata === null) names.add(text.slice(stringAt, stringEndAt));
      if (names.size > maxNames) return `It has more than ${maxNames} different names.`;
      members += 1;
      if (members > maxJsonMembers) return `An object has more than ${maxJsonMembers} members.`;
    } else if (code === 0x5b || code === 0x7b) {
      if (metadata === null && members > 0 && text.startsWith('"metadata"', stringAt)) {
        metadata = { depth: outer.length, values };
      }
      if (outer.push(members) > maxJsonDepth) return `It is nested more than ${maxJsonDepth} levels deep.`;
      members = 0;
      values += 1;
    } else if (code === 0x5d || code === 0x7d) {
      if (outer.length === 0) return undefined;
      members = outer.pop() ?? 0;
      if (metadata?.depth === outer.length) {
        hasLongMetadata ||= values - metadata.values > maxMetadataValues;
        metadata = null;
      }
    }
    if (values > maxJsonValues) return `It has more than ${maxJsonValues} values.`;
  }
  return hasLongMetadata && values > fewValues ? `Its metadata has more than ${maxMetadataValues} values.` : undefined;
}

function numberedValues(text: string): number {
  let values = 0;
  numberedName.lastIndex = 0;
  while (values < maxJsonValues && numberedName.test(text)) values += valuesPerNumbered;
  return values;
}

/**
 * The estimated memory of an empty object or list with the reference to it. It also stands for the hidden class that V8
 * may create for a member.
 */
const bytesPerObject = 64;

/**
 * Estimates the memory that the objects, lists and members of a text take once it is parsed. It counts the characters
 * `{`, `[` and `:`, including those within strings.
 */
export function objectBytes(text: string): number {
  return Math.min(maxJsonValues, numberedValues(text) + countMarks(text, "{[:", maxJsonValues)) * bytesPerObject;
}

/** How often these characters occur, up to `most` times. */
export function countMarks(text: string, marks: string, most: number): number {
  let count = 0;
  for (const mark of marks) {
    for (let at = text.indexOf(mark); at !== -1 && count < most; at = text.indexOf(mark, at + 1)) count += 1;
  }
  return count;
}
