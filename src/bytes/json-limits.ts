/** Checks the shape of JSON before it is parsed, because a parsed value can take fifty times the memory of its text. */

import { stringEnd } from "./repeated-name.ts";

/** A transaction with all its 8,192 operations has less than a third, without their metadata. */
export const maxJsonValues = 500_000;
/** Far more than any valid request has, so that most mistakes get the more helpful error of their field. */
export const maxJsonDepth = 20_000;
/** The members of one object. Metadata can have about 200. */
export const maxJsonMembers = 4096;
/** The time that a bigint takes grows faster than its length. */
export const maxJsonDigits = 4096;

/** A sentence about the first limit that the text exceeds. Undefined if it is within all. The text need not be valid. */
export function jsonExcess(text: string): string | undefined {
  if (text.length <= maxJsonDigits) return undefined;
  /** The members so far of each enclosing value. */
  const outer: number[] = [];
  let [values, members, digits] = [1, 0, 0];
  for (let at = 0; at < text.length; at += 1) {
    const code = text.charCodeAt(at);
    digits = code >= 0x30 && code <= 0x39 ? digits + 1 : 0;
    if (digits > maxJsonDigits) return `It has a number of more than ${maxJsonDigits} digits.`;
    switch (text[at]) {
      case '"':
        at = stringEnd(text, at) - 1;
        break;
      case "{":
      case "[":
        if (outer.push(members) > maxJsonDepth) return `It is nested more than ${maxJsonDepth} levels deep.`;
        members = 0;
        values += 1;
        break;
      case "}":
      case "]":
        members = outer.pop() ?? 0;
        break;
      case ":":
        members += 1;
        if (members > maxJsonMembers) return `An object has more than ${maxJsonMembers} members.`;
        break;
      case ",":
        values += 1;
        break;
      default:
    }
    if (values > maxJsonValues) return `It has more than ${maxJsonValues} values.`;
  }
  return undefined;
}
