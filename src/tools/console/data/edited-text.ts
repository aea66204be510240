/**
 * Converts a stored text for the editor and back, so that what the user did not edit stays byte for byte.
 *
 * A text field has only `\n` as a line end, and hides a byte order mark. JSON of one line is edited in several.
 */

import { originsOf } from "./diff.ts";
import { partsOfJson } from "./json.ts";
import { indentJson, isJson, parses } from "./values.ts";

const byteOrderMark = /^\uFEFF/;
const lineEnd = /\r\n|\r|\n/g;

export function isOneLine(text: string): boolean {
  return isJson(text.replace(byteOrderMark, "")) && !/[\r\n]/.test(text.trimEnd());
}

/** JSON that has several lines keeps the layout of its author. */
export function textToEdit(stored: string): string {
  const text = stored.replace(byteOrderMark, "");
  return isOneLine(text) ? indentJson(text) : text.replaceAll(lineEnd, "\n");
}

/**
 * The reverse of `textToEdit`.
 *
 * @param keepsLayout whether JSON of one line is stored as it was edited
 */
export function textToStore(edited: string, stored: string, keepsLayout = false): string {
  const text = stored.replace(byteOrderMark, "");
  const mark = stored.slice(0, stored.length - text.length);
  return (
    mark + (!keepsLayout && isOneLine(text) && parses(edited) ? withSpaces(edited, text) : withLineEnds(edited, text))
  );
}

/** Each line gets its own end back. An added line gets that of the first line. */
function withLineEnds(edited: string, stored: string): string {
  if (!stored.includes("\r")) return edited;
  const ends = stored.match(lineEnd) ?? [];
  const lines = edited.split("\n");
  const origins = originsOf(stored.split(lineEnd), lines);
  let end = "";
  const ended = lines.slice(0, -1).map((line, at) => {
    const own = ends[origins[at] ?? 0] ?? ends[0] ?? "\n";
    // `\r` and `\n` would become one line end.
    end = end === "\r" && line === "" && own === "\n" ? "\r\n" : own;
    return line + end;
  });
  return ended.join("") + (lines.at(-1) ?? "");
}

interface Token {
  readonly text: string;
  /** The white space before it. */
  readonly gap: string;
  /** The kinds of the tokens on both sides of the gap, such as `:v` between a colon and a value. */
  readonly place: string;
}

function tokensOf(json: string): Token[] {
  const tokens: Token[] = [];
  let [gap, before] = ["", "^"];
  for (const { kind, text } of partsOfJson(json)) {
    if (text.trim() === "") {
      gap = text;
      continue;
    }
    const own = kind === "plain" ? text : "v";
    tokens.push({ text, gap, place: before + own });
    [gap, before] = ["", own];
  }
  return tokens;
}

/** Each token gets its own white space back. An added token gets the first that the stored text has in such a place. */
function withSpaces(edited: string, stored: string): string {
  const [old, fresh] = [tokensOf(stored), tokensOf(edited)];
  const origins = originsOf(
    old.map(({ text }) => text),
    fresh.map(({ text }) => text),
  );
  // After a colon or a comma, the kind of the next token does not matter.
  const styleOf = (place: string): string => (/^[:,^]/.test(place) ? place.charAt(0) : place);
  const usual = new Map(old.toReversed().map(({ place, gap }) => [styleOf(place), gap]));
  const spaced = fresh.map(({ text, place }, at) => {
    const own = old[origins[at] ?? -1];
    const isInPlace = own !== undefined && styleOf(own.place) === styleOf(place);
    return (isInPlace ? own.gap : (usual.get(styleOf(place)) ?? "")) + text;
  });
  return spaced.join("") + stored.slice(stored.trimEnd().length);
}
