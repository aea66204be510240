/** Divides a line of a transaction into words, with the quotes and escapes of etcdctl. */

import { CliError, exitCode } from "./exit.ts";

export interface Word {
  /** The bytes of the word, one character each. An escape can stand for a byte that is not UTF-8. */
  readonly bytes: string;
  readonly isQuoted: boolean;
}

/** Quotes count only at the beginning of a word, so that `{"a":"b"}` and `it's` keep theirs. */
const word = /[\t\n\f\r ]*("(?:[^"\\]|\\[^])*"|'[^']*'|[^"'\t\n\f\r ][^\t\n\f\r ]*)(?=[\t\n\f\r ]|$)/y;

/** Throws where etcdctl would drop a quote, or begin a new word without a space. */
export function splitWords(line: string): Word[] {
  const words: Word[] = [];
  for (word.lastIndex = 0; word.lastIndex < line.length;) {
    const [, text] = word.exec(line) ?? [];
    if (text === undefined) {
      const hint = 'Quote a whole argument that has spaces, such as "a \\"b\\"".';
      throw new CliError(
        `${JSON.stringify(line)} has a quote that is not closed at the end of its word.`,
        exitCode.usage,
        hint,
      );
    }
    words.push({ bytes: unquote(text), isQuoted: /^["']/.test(text) });
  }
  return words;
}

const simpleEscapes: Readonly<Record<string, string>> = {
  a: "\u0007",
  b: "\b",
  f: "\f",
  n: "\n",
  r: "\r",
  t: "\t",
  v: "\v",
  "\\": "\\",
  '"': '"',
  "/": "/",
};
/** Those of Go, and from JSON `\/` and pairs of surrogates. */
const escape = /\\(?:x([\da-fA-F]{2})|([0-3][0-7]{2})|(u[\da-fA-F]{4}(?:\\u[\da-fA-F]{4})*)|U([\da-fA-F]{8})|([^]))/g;

/** Returns the bytes of a word, one character each. */
export function unquote(text: string): string {
  if (text.startsWith("'")) return utf8Of(text.slice(1, -1));
  if (!text.startsWith('"')) return utf8Of(text);
  const replace = (all: string, ...[hex, octal, short, long, simple]: (string | undefined)[]): string => {
    if (hex !== undefined) return String.fromCharCode(Number.parseInt(hex, 16));
    if (octal !== undefined) return String.fromCharCode(Number.parseInt(octal, 8));
    const point = Number.parseInt(long ?? "", 16);
    const wide = point <= 0x10_ffff ? String.fromCodePoint(point) : undefined;
    const meant = short === undefined ? (wide ?? simpleEscapes[simple ?? ""]) : (JSON.parse(`"${all}"`) as string);
    if (meant !== undefined && !/\p{Surrogate}/u.test(meant)) return utf8Of(meant);
    throw new CliError(`${text} has an invalid escape.`, exitCode.usage, "Write a backslash as \\\\.");
  };
  return utf8Of(text.slice(1, -1)).replaceAll(escape, replace);
}

function utf8Of(text: string): string {
  return Buffer.from(text, "utf8").toString("latin1");
}
