/** Reads `.env` files, which have one name and value per line. */

import { toBytes } from "../bytes.ts";
import { type FileChoices, type FileRecord, OpenQuestion, wrongFile } from "./file-record.ts";

const blank = /(?:[^\S\n]*(?:#[^\n]*)?\n)*/y;
/**
 * Matches `NAME=value`. The value is either in quotes, which can span lines, or ends with its line.
 *
 * The lookahead is for a value such as `"C:\dir\"`, whose closing quote looks escaped. If a later line had `"#fff"`,
 * its opening quote would be read as the end of the first value, and `#fff"` as a comment.
 */
const assignment =
  /[^\S\n]*(?:export[^\S\n]+)?([\w.-]+)[^\S\n]*=[^\S\n]*(?:("(?:[^"\\]|\\[^])*"|"[^"\n]*"|'[^']*'|`[^`]*`)(?!#[^\n]*["'`](?!\S))[^\S\n]*(?:#[^\n]*)?|([^\n]*))(?:\n|$)/y;
const letters: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t" };

export function readEnv(given: string, choices: FileChoices): FileRecord[] {
  const text = given.replaceAll(/\r\n?/g, "\n");
  const records: FileRecord[] = [];
  let line = 1;
  for (let at = 0; ;) {
    blank.lastIndex = at;
    const skipped = blank.exec(text)?.[0] ?? "";
    line += countLines(skipped);
    at += skipped.length;
    if (/^\s*(?:#[^\n]*)?$/.test(text.slice(at))) return records;
    assignment.lastIndex = at;
    const match = assignment.exec(text);
    if (match === null) {
      throw wrongFile(line, "This is not of the form NAME=value.", "A multi-line value must be in quotes.");
    }
    const [all, name = "", quoted, plain = ""] = match;
    const value = quoted === undefined ? plainValue(plain, line, choices) : unquote(quoted, line, choices);
    records.push({ key: toBytes(name), value: toBytes(value), line });
    line += countLines(all);
    at += all.length;
  }
}

function countLines(text: string): number {
  return text.split("\n").length - 1;
}

/**
 * Removes the quotes of a value, and asks the user if its backslashes are ambiguous. In double quotes, dotenv for
 * Node.js expands only `\n` and `\r`. Parsers in Python, PHP and Go also expand `\t`, `\\` and `\"`. In a Windows path,
 * no backslash is meant as an escape.
 */
function unquote(quoted: string, line: number, { escapes }: FileChoices): string {
  const keep = quoted.slice(1, -1);
  if (!quoted.startsWith('"')) return keep;
  const expand = keep.replaceAll(/\\([nrt"\\])/g, (_, character: string) => letters[character] ?? character);
  const lines = keep.replaceAll(/\\([nr])/g, (_, character: string) => letters[character] ?? character);
  const readings = { keep, lines, expand };
  if (escapes !== undefined) return readings[escapes];
  const mayBePath = /\\[^nr]|(?:^|[\s;=])(?:[a-z]:|\.\.?|%\w+%)\\/i.test(keep);
  if (expand === lines && (lines === keep || !mayBePath)) return lines;
  const options = [
    { value: "keep", label: "no, each backslash is a character of the value" },
    { value: "lines", label: String.raw`only \n and \r, which are line breaks` },
    { value: "expand", label: String.raw`yes: \n, \r, \t, \\ and \"` },
  ];
  throw new OpenQuestion(
    "escapes",
    `Line ${line}: Do the backslashes in ${quoted} begin escapes?`,
    options,
    String.raw`Put the value in single quotes, or choose with --escapes: keep (none), lines (\n and \r) or expand (also \t, \\ and \").`,
  );
}

/**
 * Returns an unquoted value. If it contains `#`, the user has to choose: Docker keeps the text after a `#`, and dotenv
 * treats it as a comment.
 */
function plainValue(text: string, line: number, { comments }: FileChoices): string {
  const value = text.trim();
  if (/^(["'`]).*\1/.test(value)) throw wrongFile(line, "There is text after the quoted value.");
  if (/^["'`]/.test(value)) throw wrongFile(line, "The closing quote is missing.");
  const comment = value.indexOf("#");
  if (comment === -1 || comments === "keep") return value;
  const rest = value.slice(0, comment).trim();
  if (comments === "strip") return rest;
  throw new OpenQuestion(
    "comments",
    `Line ${line}: Is ${value.slice(comment)} a comment?`,
    [
      { value: "strip", label: `yes, the value is ${JSON.stringify(rest)}` },
      { value: "keep", label: `no, the value is ${JSON.stringify(value)}` },
    ],
    "Put the value in quotes, or choose with --comments strip or --comments keep.",
  );
}
