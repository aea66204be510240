/** Splits JSON without changing its values: numbers keep all digits, and repeated names are found. */

import { createScanner } from "jsonc-parser";
import { CliError, exitCode, messageOf } from "../exit.ts";
import { wrongFile } from "./file-record.ts";

export interface JsonPart {
  /** Empty for an element of an array. */
  readonly name: string;
  /** The JSON of the value, without blanks. */
  readonly json: string;
  readonly line: number;
}

/** Yields the scalars and punctuation marks. */
function* tokensOf(text: string, firstLine: number): Generator<{ mark: string; offset: number; line: number }, void> {
  const scanner = createScanner(text);
  while (scanner.getPosition() < text.length) {
    scanner.scan();
    const offset = scanner.getTokenOffset();
    const mark = text.slice(offset, scanner.getPosition());
    if (mark.trim() !== "") yield { mark, offset, line: firstLine + scanner.getTokenStartLine() };
  }
}

const depthChanges = new Map([
  ["{", 1],
  ["[", 1],
  ["}", -1],
  ["]", -1],
]);

/**
 * The members of an object, or the elements of an array. `undefined` for other JSON.
 *
 * @param firstLine where the text begins, if it is only a part of its file
 */
export function splitJson(text: string, firstLine?: number): JsonPart[] | undefined {
  checkJson(text, firstLine);
  if (!/^\s*[{[]/.test(text)) return undefined;
  const parts: JsonPart[] = [];
  let depth = 0;
  let part: { name: string; json: string; line: number } | undefined;
  for (const { mark, line } of tokensOf(text, firstLine ?? 1)) {
    const isInside = depth > 0;
    depth += depthChanges.get(mark) ?? 0;
    if (!isInside || depth === 0) continue;
    if (part === undefined) parts.push((part = { name: "", json: mark, line }));
    else if (depth === 1 && mark === ",") part = undefined;
    else if (depth === 1 && mark === ":") [part.name, part.json] = [JSON.parse(part.json) as string, ""];
    else part.json += mark;
  }
  return parts;
}

/** Objects and arrays that follow each other, on one line or on several. `undefined` for other text. */
export function splitValues(text: string): JsonPart[] | undefined {
  const parts: JsonPart[] = [];
  let [depth, start] = [0, { offset: 0, line: 1 }];
  for (const token of tokensOf(text, 1)) {
    if (depth === 0) start = token;
    depth += depthChanges.get(token.mark) ?? 0;
    if (depth > 0) continue;
    const json = text.slice(start.offset, token.offset + token.mark.length);
    if (!/^[{[]/.test(json) || !isJson(json)) return undefined;
    parts.push({ name: "", json, line: start.line });
  }
  return depth === 0 ? parts : undefined;
}

/** @param line where the text begins, if it is only a part of its file */
export function checkJson(text: string, line?: number): void {
  try {
    JSON.parse(text);
  } catch (error) {
    const message = `This is not valid JSON. ${messageOf(error)}.`;
    throw line === undefined ? new CliError(message, exitCode.usage) : wrongFile(line, message);
  }
}

export function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
