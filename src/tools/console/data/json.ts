/** Checks, colours and formats JSON without parsing it, because a parser changes the digits of numbers. */

import { indentJson, isJson } from "./values.ts";

export interface JsonPart {
  readonly kind: "name" | "string" | "literal" | "plain";
  readonly text: string;
}

/** Matches every character, so that the parts add up to the text. */
const part = /"(?:[^"\\\n]|\\.)*"?|[ \t\r\n]+|[[\]{}:,]|[^ \t\r\n[\]{}:,"]+/g;
const space = /^[ \t\r\n]/;

export function isJsonType(contentType: string): boolean {
  return /^[^;]*[/+]json\s*(?:;|$)/i.test(contentType);
}

/** Splits any text, also one that the user has not finished. */
export function partsOfJson(text: string): JsonPart[] {
  return (text.match(part) ?? []).map((one, at, all) => {
    if (!one.startsWith('"')) return { kind: /^[-\w]/.test(one) ? "literal" : "plain", text: one };
    const next = all[space.test(all[at + 1] ?? "") ? at + 2 : at + 1];
    return { kind: next === ":" ? "name" : "string", text: one };
  });
}

/** Returns the browser's description of the first syntax error, or null for valid JSON. */
export function findJsonSyntaxError(text: string): string | null {
  try {
    JSON.parse(text);
    return null;
  } catch (error) {
    return (error as Error).message;
  }
}

/** Indents two versions for a comparison by lines, unless they differ in their layout alone. */
export function textsToCompare(before: string, after: string): readonly [string, string] {
  const [old, fresh] = [isJson(before) ? indentJson(before) : before, isJson(after) ? indentJson(after) : after];
  return old === fresh && before !== after ? [before, after] : [old, fresh];
}
