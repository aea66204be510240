/** Divides the text of a dump into its lines or its JSON values, while it arrives. */

import { ApiError } from "../cluster/errors.ts";

/** A line or a value, with its number from 1 on. */
export interface TextPart {
  readonly number: number;
  readonly text: string;
}

/** A value of 1 MiB whose bytes are all escaped as six characters, with its key and metadata. */
const maxPartLength = 8 * 1024 * 1024;

function checkLength(length: number, what: string): void {
  if (length > maxPartLength) throw new ApiError("too_large", `${what} is longer than ${maxPartLength} characters.`);
}

export interface TextDivider {
  /** The parts that the text completes. */
  take(text: string): TextPart[];
  /** The last part, if it has no end of its own. Throws an `ApiError` if the text ends within one. */
  end(): TextPart[];
}

/** Lines end with LF or CRLF. Empty ones count, but are left out. */
export class Lines implements TextDivider {
  private rest = "";
  private number: number;

  /** @param before the number of lines before the text */
  constructor(before = 0) {
    this.number = before;
  }

  take(text: string): TextPart[] {
    // Only the new text is searched, because a line may arrive in very many pieces.
    const lines = text.split("\n");
    lines[0] = this.rest + (lines[0] ?? "");
    this.rest = lines.pop() ?? "";
    checkLength(this.rest.length, `Line ${this.number + lines.length + 1}`);
    return lines.flatMap((line) => this.part(line));
  }

  end(): TextPart[] {
    return this.part(this.rest);
  }

  private part(line: string): TextPart[] {
    this.number += 1;
    // Each of several joined files may have a mark.
    const text = line.replace(/^\uFEFF/, "").replace(/\r$/, "");
    return text.trim() === "" ? [] : [{ number: this.number, text }];
  }
}

/** The name of a list, with the blanks behind it. */
const maxNameLength = 1024;
const [quote, backslash, comma, colon] = [34, 92, 44, 58];
const openers: ReadonlySet<number> = new Set([91, 123]);
const closers: ReadonlySet<number> = new Set([93, 125]);

/**
 * The values of a list, and the members of an object such as `"a": 1`. If a member has a list that `lists` names, the values
 * of that list take its place.
 */
export class Values implements TextDivider {
  private readonly lists: RegExp;
  /** The piece that is being read. Earlier ones are not searched again, because a value may arrive in very many. */
  private text = "";
  private at = 0;
  /** What earlier pieces had of the open value. */
  private begun = "";
  /** Where the open value begins in the piece. -1 between values. */
  private start = -1;
  private depth = 0;
  /** The depth of the values. */
  private level = 1;
  private isInString = false;
  private number = 0;

  constructor(lists: RegExp) {
    this.lists = lists;
  }

  take(text: string): TextPart[] {
    this.text = text;
    const found: TextPart[] = [];
    for (; this.at < this.text.length; this.at += 1) {
      const code = this.text.charCodeAt(this.at);
      if (this.isInString) {
        if (code === backslash) this.at += 1;
        else if (code === quote) this.isInString = false;
      } else this.step(code, found);
    }
    // An escape may reach into the next piece.
    this.at -= text.length;
    if (this.start !== -1) {
      this.begun += text.slice(this.start);
      this.start = 0;
    }
    checkLength(this.begun.length, `Value ${this.number + 1}`);
    return found;
  }

  end(): TextPart[] {
    if (this.depth === 0) return [];
    throw new ApiError("invalid_body", `The dump ends early, after ${this.number} values.`);
  }

  private step(code: number, found: TextPart[]): void {
    if (closers.has(code)) {
      if (this.depth === 0) throw new ApiError("invalid_body", `A bracket after value ${this.number} closes nothing.`);
      if (this.depth === this.level) this.close(found);
      this.depth -= 1;
      if (this.depth < this.level) this.level = 1;
      return;
    }
    if (code === comma && this.depth === this.level) {
      this.close(found);
      return;
    }
    if (code === quote) this.isInString = true;
    if (openers.has(code)) {
      this.depth += 1;
      if (this.depth === 1) return;
      if (this.depth === 2 && this.start !== -1 && this.isAtList()) {
        this.level = 2;
        this.start = -1;
        this.begun = "";
        this.number = 0;
        return;
      }
    }
    // Spaces and line ends have lower codes than what a value begins with.
    if (this.start === -1 && this.depth >= this.level && code > 32 && code !== colon) this.start = this.at;
  }

  private isAtList(): boolean {
    const length = this.begun.length + this.at - this.start;
    return length <= maxNameLength && this.lists.test(this.begun + this.text.slice(this.start, this.at));
  }

  private close(found: TextPart[]): void {
    if (this.start === -1) return;
    this.number += 1;
    found.push({ number: this.number, text: this.begun + this.text.slice(this.start, this.at) });
    this.begun = "";
    this.start = -1;
  }
}
