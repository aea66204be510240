/** Checks, colours and formats JSON without parsing it, because a parser changes the digits of numbers. */

import { indentJson, isJson, parses } from "./values.ts";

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

export interface JsonSyntaxError {
  /** The first line is 1. */
  readonly line: number;
  readonly advice: string;
}

type Expected = "value" | "name" | "colon" | "separator";

/**
 * Returns the first syntax error, or null for valid JSON. Browsers word their own errors differently, and some name no
 * line.
 */
export function findJsonSyntaxError(text: string): JsonSyntaxError | null {
  if (parses(text)) return null;
  const closers: string[] = [];
  let expected: Expected = "value";
  let [before, offset] = ["", 0];
  for (const { 0: one, index } of text.matchAll(part)) {
    if (space.test(one)) continue;
    offset = index;
    const next = advance(expected, one, before, closers);
    if (next === null) break;
    [expected, before] = [next, one];
  }
  return { line: text.slice(0, offset).split("\n").length, advice: `expected ${wordsFor(expected, closers.at(-1))}` };
}

/**
 * Returns what may follow the part `one`, or null if that part is invalid here. Updates `closers`, the stack of closing
 * brackets that are still expected.
 */
function advance(expected: Expected, one: string, before: string, closers: string[]): Expected | null {
  const closer = closers.at(-1);
  if (one === closer && (expected === "separator" || before === "[" || before === "{")) {
    closers.pop();
    return "separator";
  }
  switch (expected) {
    case "name":
      return one.startsWith('"') && parses(one) ? "colon" : null;
    case "colon":
      return one === ":" ? "value" : null;
    case "separator":
      if (one !== "," || closer === undefined) return null;
      return closer === "}" ? "name" : "value";
    case "value":
      if (one !== "{" && one !== "[") return parses(one) ? "separator" : null;
      closers.push(one === "{" ? "}" : "]");
      return one === "{" ? "name" : "value";
  }
}

function wordsFor(expected: Expected, closer: string | undefined): string {
  if (expected === "separator") return closer === undefined ? "the end of the text" : `a comma or ${closer}`;
  return { value: "a value", name: "a name in double quotes", colon: "a colon" }[expected];
}

function isOneLine(text: string): boolean {
  return isJson(text) && !/[\r\n]/.test(text.trimEnd());
}

/** The text for the editor. JSON that has several lines keeps the layout of its author. */
export function textToEdit(stored: string): string {
  return isOneLine(stored) ? indentJson(stored) : stored;
}

/** The reverse of `textToEdit`: JSON that was stored in one line is stored in one line again. */
export function textToStore(edited: string, stored: string): string {
  if (!isOneLine(stored) || !parses(edited)) return edited;
  if (edited === indentJson(stored)) return stored;
  return (edited.match(part) ?? []).filter((one) => !space.test(one)).join("") + stored.slice(stored.trimEnd().length);
}

/** Indents two versions for a comparison by lines, unless they differ in their layout alone. */
export function textsToCompare(before: string, after: string): readonly [string, string] {
  const [old, fresh] = [isJson(before) ? indentJson(before) : before, isJson(after) ? indentJson(after) : after];
  return old === fresh && before !== after ? [before, after] : [old, fresh];
}
