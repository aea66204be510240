/**
 * Finds the first syntax error in a text that is not valid JSON, for the message to its author.
 *
 * The APIs and raftctl call this after `JSON.parse` has failed. The scanner reads the text again, and names the line,
 * the column and the likely cause, such as a trailing comma, a comment or curly quotes.
 */

const space = /[ \t\r\n]*/y;
/**
 * The characters of a string that need no escape. One pattern with alternatives for a whole string would need a stack
 * as long as the string.
 */
const plainCharacters = /[ !#-[\]-\uffff]*/y;
const escapes = /(?:\\(?:["\\/bfnrt]|u[\dA-Fa-f]{4})[ !#-[\]-\uffff]{0,16}){1,256}/y;
const scalar = /(?:-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null)(?![\w.+-])/y;
const word = /[^\s,:[\]{}"]{1,24}/y;
/** Invisible characters, such as the non-breaking spaces of web pages, and byte order marks within a text. */
const invisible = /[\p{Z}\p{C}]/u;
const otherQuotes = "'`\u2018\u2019\u201c\u201d\u201e\u00ab\u00bb";

type Expected = "value" | "first value" | "name" | "first name" | "colon" | "comma";

/** Returns a message with the position and the cause. */
export function describeJsonError(text: string): string {
  const { at, cause } = new JsonScanner(text).firstError();
  const { line, start } = lineAt(text, at);
  const column = `column ${at - start + 1}`;
  return `${["\n", "\r"].some((end) => text.trim().includes(end)) ? `Line ${line}, ${column}` : `C${column.slice(1)}`}: ${cause}.`;
}

/** The number of the line at an offset, from 1 on, and the offset of its start. Lines may end as on any system. */
export function lineAt(text: string, offset: number): { readonly line: number; readonly start: number } {
  let [line, start] = [1, 0];
  for (let at = text.slice(0, offset).search(/[\r\n]|$/); at < offset; at += 1) {
    const code = text.charCodeAt(at);
    if (code !== 0x0a && code !== 0x0d) continue;
    if (code === 0x0d || text.charCodeAt(at - 1) !== 0x0d) line += 1;
    start = at + 1;
  }
  return { line, start };
}

/** Returns the offset of the first syntax error, or the length of a text that ends early. */
export function jsonErrorOffset(text: string): number {
  return new JsonScanner(text).firstError().at;
}

class JsonScanner {
  private readonly text: string;
  private at = 0;
  /** The brackets that are open. */
  private readonly open: string[] = [];
  private expected: Expected = "value";

  constructor(text: string) {
    this.text = text;
  }

  firstError(): { readonly at: number; readonly cause: string } {
    for (;;) {
      this.take(space);
      if (this.at === this.text.length) return { at: this.at, cause: this.causeAtEnd() };
      const cause = this.step(this.text.charAt(this.at));
      if (cause !== undefined) return { at: this.at, cause };
    }
  }

  private causeAtEnd(): string {
    // If the whole text is valid, `JSON.parse` has failed at a limit of its own.
    return this.expected === "comma" && this.open.length === 0 ? "it is nested too deeply" : "the text ends early";
  }

  /** Reads one token. Returns what is wrong with it, if anything. */
  private step(next: string): string | undefined {
    if (invisible.test(next)) return `the invisible character ${codePoint(next)} is not allowed here`;
    if (next === "}" || next === "]") return this.close(next);
    if (next === "/" || next === "#") return "JSON does not allow comments";
    if (this.at === 0 && this.text.startsWith("--")) return "this is a multipart form: send only the file";
    switch (this.expected) {
      case "colon":
        return next === ":" ? this.pass("value") : "a colon must follow the name";
      case "comma":
        if (this.open.length === 0) return "more text follows the end of the value";
        return next === "," ? this.pass(this.open.at(-1) === "{" ? "name" : "value") : "a comma is missing";
      case "name":
      case "first name":
        return next === '"' ? this.string("colon") : (wrongQuote(next) ?? "a name needs double quotes");
      case "value":
      case "first value":
        return this.value(next);
    }
  }

  private value(next: string): string | undefined {
    if (next === "{" || next === "[") {
      this.open.push(next);
      return this.pass(next === "{" ? "first name" : "first value");
    }
    if (next === '"') return this.string("comma");
    return this.take(scalar) ? this.expect("comma") : (wrongQuote(next) ?? `${this.shown()} is not a JSON value`);
  }

  private close(next: "}" | "]"): string | undefined {
    if (this.open.at(-1) !== (next === "}" ? "{" : "[")) return `${next} has no matching opening bracket`;
    if (this.expected === "colon") return "a colon and a value must follow the name";
    if (this.expected === "name" || this.expected === "value") {
      const follows = this.text.slice(0, this.at).trimEnd().at(-1);
      return follows === "," ? `JSON does not allow a comma before ${next}` : "a value is missing";
    }
    this.open.pop();
    return this.pass("comma");
  }

  /** Reads a string, up to its first error. */
  private string(then: Expected): string | undefined {
    this.at += 1;
    do this.take(plainCharacters);
    while (this.take(escapes));
    if (this.text.charAt(this.at) === '"') return this.pass(then);
    if (this.at === this.text.length) return "the text ends within a string";
    return this.text.charAt(this.at) === "\\"
      ? "a backslash in a string must be written as \\\\"
      : "a string must not contain line breaks or control characters: write \\n or \\u escapes";
  }

  private shown(): string {
    const from = this.at;
    this.take(word);
    const shown = this.text.slice(from, this.at) || this.text.charAt(from);
    this.at = from;
    return shown;
  }

  /** Moves behind the pattern. Returns false if it is not here. */
  private take(pattern: RegExp): boolean {
    pattern.lastIndex = this.at;
    if (!pattern.test(this.text)) return false;
    this.at = pattern.lastIndex;
    return true;
  }

  private pass(expected: Expected): undefined {
    this.at += 1;
    return this.expect(expected);
  }

  private expect(expected: Expected): undefined {
    this.expected = expected;
    return undefined;
  }
}

function wrongQuote(next: string): string | undefined {
  return otherQuotes.includes(next) ? `JSON needs straight double quotes ("), not ${next}` : undefined;
}

function codePoint(character: string): string {
  return `U+${character.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0")}`;
}
