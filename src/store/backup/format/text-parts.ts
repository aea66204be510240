/**
 * Divides the text of a dump into its lines or its JSON values, while it arrives.
 *
 * A dump can be larger than the memory, so it can't be parsed whole. `Lines` is for files with one JSON object per
 * line. `Values` is for one large JSON list or object, as other stores' tools write it.
 */

import { JsonSplitter, type Nesting } from "../../../support/json/json-splitter.ts";
import { ApiError } from "../../../group/base/errors.ts";

/** A line or a value, with its number from 1 on. */
export interface TextPart {
  readonly number: number;
  readonly text: string;
  /** Set for a value in a nested list, such as `kvs` in the output of etcdctl. */
  readonly isNested?: true;
  /** Set for the first value of a dump that is joined to an earlier one. */
  readonly isJoined?: true;
}

/**
 * The longest line or value. It fits a value of 1 MiB whose bytes are all escaped as six characters, with its key and
 * metadata.
 */
export const maxPartLength = 8 * 1024 * 1024;

function checkLength(length: number, maxLength: number, what: string): void {
  if (length > maxLength) throw new ApiError("too_large", `${what} is longer than ${maxLength} characters.`);
}

export interface TextDivider {
  /** Takes the next chunk of the text, and returns the parts that end in it. */
  take(text: string, maxLength?: number): TextPart[];
  /** The characters of the part that is not complete yet. */
  readonly openLength: number;
  /**
   * Call it after the last chunk. Returns a remaining part, such as a last line without a line break. Throws an
   * `ApiError` if the text ends inside a JSON list or object.
   */
  end(): TextPart[];
}

/** Divides a text into lines, which end with LF or CRLF. Blank lines get a number, but are not returned. */
export class Lines implements TextDivider {
  private rest = "";
  private number: number;

  /** @param before the number of lines before the text */
  constructor(before = 0) {
    this.number = before;
  }

  take(text: string, maxLength = maxPartLength): TextPart[] {
    // Only the new text is searched, because a line may arrive in very many pieces.
    const lines = text.split("\n");
    lines[0] = this.rest + (lines[0] ?? "");
    this.rest = lines.pop() ?? "";
    checkLength(this.rest.length, maxLength, `Line ${this.number + lines.length + 1}`);
    const parts: TextPart[] = [];
    for (const line of lines) this.add(line, parts);
    return parts;
  }

  get openLength(): number {
    return this.rest.length;
  }

  end(): TextPart[] {
    const parts: TextPart[] = [];
    this.add(this.rest, parts);
    return parts;
  }

  private add(line: string, parts: TextPart[]): void {
    this.number += 1;
    if (line.trim() === "") return;
    // Each of several joined files may begin with a byte order mark.
    const text = line.replace(/^\uFEFF/, "").replace(/\r$/, "");
    parts.push({ number: this.number, text });
  }
}

/** The longest text before a `[` that is tested for being the name of a nested list, including blanks. */
const maxNameLength = 1024;
const maxShownLength = 64;
const [comma, colon, bracket] = [0x2c, 0x3a, 0x5b];

/**
 * Divides a JSON list into its values, or an object into its members, such as `"a": 1`. If the name of a member matches
 * `lists`, the values in its list are returned one by one instead of the member.
 */
export class Values extends JsonSplitter implements TextDivider {
  /** The start of the text outside of the JSON, such as an error of the program that wrote it. */
  otherText = "";
  private readonly lists: RegExp;
  private readonly found: TextPart[] = [];
  /** The depth of the values. */
  private level = 1;
  private number = 0;
  /** Whether the outermost list or object has ended since the last value. */
  private hasEnded = false;

  constructor(lists: RegExp) {
    super();
    this.lists = lists;
  }

  take(text: string, maxLength = maxPartLength): TextPart[] {
    this.scan(text);
    checkLength(this.openLength, maxLength, `Value ${this.number + 1}`);
    return this.found.splice(0);
  }

  end(): TextPart[] {
    if (this.depth === 0) return [];
    throw new ApiError("invalid_body", `The dump ends early, after ${this.number} values.`);
  }

  protected override visit(code: number, nesting: Nesting): void {
    const { depth, level } = this;
    if (depth < 0) throw new ApiError("invalid_body", `There is an unmatched bracket after value ${this.number}.`);
    if (nesting < 0) {
      if (depth === level - 1) this.close();
      if (depth < level) this.level = 1;
      this.hasEnded ||= depth === 0;
    } else if (depth === 0) {
      const character = String.fromCharCode(code);
      const isBetween = this.otherText === "" && /[\s,]/.test(character);
      if (!isBetween && this.otherText.length < maxShownLength) this.otherText += character;
      if (this.otherText === wranglerEnding) this.otherText = "";
    } else if (code === comma && depth === level) this.close();
    else if (code === bracket && depth === 2 && this.isAtList()) {
      this.cut();
      this.level = 2;
      this.number = 0;
    } else if (!this.isOpen && depth - nesting >= level && isStartOfValue(code)) this.begin();
  }

  private isAtList(): boolean {
    return this.isOpen && this.openLength <= maxNameLength && this.lists.test(this.openText);
  }

  private close(): void {
    if (!this.isOpen) return;
    this.number += 1;
    this.found.push({
      number: this.number,
      text: this.cut(),
      ...(this.level === 2 && { isNested: true }),
      ...(this.hasEnded && { isJoined: true }),
    });
    this.hasEnded = false;
  }
}

/** `wrangler kv bulk get` prints this after its JSON (2026-12). */
const wranglerEnding = "Success!";

/** Spaces and line ends have lower codes than the first character of any value. */
function isStartOfValue(code: number): boolean {
  return code > 0x20 && code !== colon;
}
