/**
 * Divides the text of SQL into tokens, as SQLite does.
 *
 * SQLite's pragmas do not reveal everything about a definition or a statement, such as the expressions of an index or
 * the options of a virtual table. A regular expression on the text would be misled by strings, quoted names and
 * comments. So the code that inspects a user's SQL searches these tokens instead.
 */

export interface Token {
  /** `word`: a keyword or a name without quotes. `other`: a number, a blob, a parameter or a sign. */
  readonly kind: "word" | "quoted" | "string" | "other";
  /** Without quotes. ASCII letters are in lower case, because SQLite ignores their case in names. */
  readonly value: string;
  /** The keyword or sign that this token can be, in lower case. Empty for quoted names and strings. */
  readonly key: string;
  readonly start: number;
  readonly end: number;
  /** The number of open parentheses around it. */
  readonly depth: number;
}

/**
 * Matches one token. Its groups are a space or comment, a string, a quoted name and a word. Named groups would be
 * slower.
 */
const token = new RegExp(
  [
    String.raw`([ \t\n\f\r][ \t\n\v\f\r]*|\uFEFF|--[^\n]*|/\*[\s\S]*?(?:\*/|$))`,
    String.raw`('[^']*(?:''[^']*)*')`,
    String.raw`("[^"]*(?:""[^"]*)*"|\x60[^\x60]*(?:\x60\x60[^\x60]*)*\x60|\[[^\]]*\])`,
    String.raw`[xX]'[^']*'|[\d?:@$][\w$\x80-\uFFFF]*`,
    String.raw`([A-Za-z_\x80-\uFFFF][\w$\x80-\uFFFF]*)`,
    String.raw`[\s\S]`,
  ].join("|"),
  "g",
);

/** Leaves out spaces and comments. */
export function tokensOf(text: string): readonly Token[] {
  const tokens: Token[] = [];
  let depth = 0;
  for (const { 0: found, 1: space, 2: literal, 3: name, 4: word, index: start } of text.matchAll(token)) {
    if (space !== undefined) continue;
    const isQuoted = (literal ?? name) !== undefined;
    const kind = isQuoted ? (name === undefined ? "string" : "quoted") : word === undefined ? "other" : "word";
    const value = folded(isQuoted ? unquoted(found) : found);
    if (found === ")") depth -= 1;
    tokens.push({ kind, value, key: isQuoted ? "" : value, start, end: start + found.length, depth });
    if (found === "(") depth += 1;
  }
  return tokens;
}

/** The form in which SQLite compares names. */
export function folded(name: string): string {
  return /[A-Z]/.test(name) ? name.replaceAll(/[A-Z]+/g, (letters) => letters.toLowerCase()) : name;
}

function unquoted(text: string): string {
  const quote = text.charAt(0);
  return quote === "[" ? text.slice(1, -1) : text.slice(1, -1).replaceAll(quote + quote, quote);
}
