/** Splits JSON without changing its values: numbers keep all digits, and repeated names are found. */

import { jsonErrorOffset } from "../../support/json-error.ts";
import { wrongFile } from "./record.ts";

export interface JsonPart {
  /** Empty for an element of an array. */
  readonly name: string;
  /** The JSON of the value, without blanks. */
  readonly json: string;
  readonly line: number;
}

/** Matches a scalar or a punctuation mark, after whitespace. */
const token = /\s*("(?:[^"\\]|\\.)*"|[[\]{}:,]|[^\s[\]{}:,"]+)/y;

/** The members of an object, or the elements of an array. `undefined` for other JSON. */
export function splitJson(text: string, firstLine = 1): JsonPart[] | undefined {
  checkJson(text, firstLine);
  const parts: JsonPart[] = [];
  const isObject = text.trimStart().startsWith("{");
  const lines = new LineCounter(text, firstLine);
  let depth = 0;
  let json = "";
  let name = "";
  let start = -1;
  token.lastIndex = 0;
  for (let match = token.exec(text); match !== null; match = token.exec(text)) {
    const mark = match[1] ?? "";
    const opens = mark === "{" || mark === "[";
    const closes = mark === "}" || mark === "]";
    if (depth === 0 && !opens) return undefined;
    if (closes) depth -= 1;
    const isEnd = (depth === 0 && closes) || (depth === 1 && mark === ",");
    if (isEnd) {
      if (json !== "") parts.push({ name, json, line: lines.at(start) });
      json = "";
      name = "";
      start = -1;
    } else if (depth === 1 && mark === ":" && name === "" && isObject) {
      name = JSON.parse(json) as string;
      json = "";
    } else if (depth > 0) {
      if (start === -1) start = token.lastIndex - mark.length;
      json += mark;
    }
    if (opens) depth += 1;
  }
  return parts;
}

/** Objects and arrays that follow each other, on one line or on several. `undefined` for other text. */
export function splitValues(text: string): JsonPart[] | undefined {
  const parts: JsonPart[] = [];
  const lines = new LineCounter(text, 1);
  let depth = 0;
  let start = 0;
  let end = 0;
  token.lastIndex = 0;
  for (let match = token.exec(text); match !== null; match = token.exec(text)) {
    const mark = match[1] ?? "";
    end = token.lastIndex;
    if (depth === 0) start = end - mark.length;
    if (mark === "{" || mark === "[") depth += 1;
    if (mark === "}" || mark === "]") depth -= 1;
    if (depth > 0) continue;
    const json = text.slice(start, end);
    if (!/^[{[]/.test(json) || !isJson(json)) return undefined;
    parts.push({ name: "", json, line: lines.at(start) });
  }
  return depth === 0 && text.slice(end).trim() === "" ? parts : undefined;
}

/** Maps ascending offsets to line numbers. */
class LineCounter {
  private readonly text: string;
  private line: number;
  private end: number;

  constructor(text: string, firstLine: number) {
    this.text = text;
    this.line = firstLine;
    this.end = text.indexOf("\n");
  }

  at(offset: number): number {
    while (this.end !== -1 && this.end < offset) {
      this.line += 1;
      this.end = this.text.indexOf("\n", this.end + 1);
    }
    return this.line;
  }
}

export function checkJson(text: string, firstLine = 1): void {
  if (isJson(text)) return;
  const offset = jsonErrorOffset(text);
  const near = text.slice(Math.max(0, offset - 20), offset + 20).replaceAll(/\s+/g, " ");
  const reason = offset === text.length ? "The JSON ends too early." : "This is not valid JSON.";
  const hint = "JSON has no comments, and no comma before ] or }.";
  throw wrongFile(new LineCounter(text, firstLine).at(offset), reason, `The error is near: ${near}\n${hint}`);
}

export function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
