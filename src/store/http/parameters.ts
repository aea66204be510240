/** Query parameters of requests, including the cursors between the pages of a list. */

import { decodeBase64Url, encodeBase64Url } from "../../support/bytes/base64.ts";
import { ApiError } from "../../group/base/errors.ts";
import { maxKeyBytes, maxPageItems } from "../model/limits.ts";
import { decodePercent, parseCount, type Refuse, parseMomentMs } from "./parse.ts";
import { futureProblem } from "../../support/time/past-time.ts";

export const refuseParameter: Refuse = (name, rule, named = []) => {
  throw new ApiError("invalid_parameter", `${[name, rule, named.join(", ")].join(" ").trim()}.`);
};

type Parse<Value> = (text: string) => Value | undefined;

const decoder = new TextDecoder();
const plus = /\+/g;
/** The length at which error messages cut an unknown name. */
const maxShownLength = 64;

/** Among the known names, it lets a route ignore all others. No parameter can have this name. */
export const anyOther = "&";

/**
 * Refuses unknown and repeated parameters, because a mistyped `consistency`, `prefix` or `timeout` would silently
 * change the result. As in HTML forms and in `URLSearchParams`, `+` means a space. RFC 3986 has it as a plus.
 */
export class Parameters {
  private readonly values = new Map<string, string>();
  /** The names with a `=` and an empty value. */
  private readonly blank = new Set<string>();

  constructor(request: Request, known: readonly string[]) {
    for (const part of queryParts(request)) {
      const equals = part.indexOf("=");
      const name = equals === -1 ? part : part.slice(0, equals);
      if (!known.includes(name)) {
        if (known.includes(anyOther)) continue;
        const message = `Unknown parameter ${name.slice(0, maxShownLength)}. This path takes ${known.join(", ")}.`;
        throw new ApiError("invalid_parameter", message);
      }
      if (this.values.has(name)) refuseParameter(name, "is given twice");
      this.values.set(name, equals === -1 ? "" : part.slice(equals + 1));
      if (part === `${name}=`) this.blank.add(name);
    }
  }

  has(name: string): boolean {
    return this.values.has(name);
  }

  bytes(name: string): Uint8Array | undefined {
    const value = this.values.get(name);
    if (value === undefined) return undefined;
    return decodePercent(value.replace(plus, " ")) ?? refuseParameter(name, "is not percent-encoded correctly");
  }

  /** A prefix or a bound of keys. Null if it is missing or empty. */
  bound(name: string): Uint8Array | null {
    const bytes = this.bytes(name);
    if (bytes === undefined || bytes.length === 0) return null;
    return bytes.length <= maxKeyBytes ? bytes : refuseParameter(name, `must be at most ${maxKeyBytes} bytes long`);
  }

  /** Like `bound`, but for writes. It refuses a `+`, because the client may mean a plus or a space. */
  firmBound(name: string): Uint8Array | null {
    if (this.values.get(name)?.includes("+") !== true) return this.bound(name);
    return refuseParameter(
      name,
      'has a "+", which can mean a plus or a space. Write %2B for a plus, or %20 for a space',
    );
  }

  text(name: string): string | undefined {
    const bytes = this.bytes(name);
    // Invalid UTF-8 becomes U+FFFD, which no text parameter accepts.
    return bytes && decoder.decode(bytes);
  }

  /** Undefined unless given. Refuses a text for which `parse` returns undefined. */
  parsed<Value>(name: string, parse: Parse<Value>, rule: string): Value | undefined {
    const text = this.text(name);
    return text === undefined ? undefined : (parse(text) ?? refuseParameter(name, rule));
  }

  /** Like `parsed`, but also refuses a number outside `min` to `max`. */
  number(name: string, parse: Parse<number>, min: number, max: number, rule: string): number | undefined {
    const value = this.parsed(name, parse, rule);
    return value === undefined || (value >= min && value <= max) ? value : refuseParameter(name, rule);
  }

  /** The parameter `time`, which selects an earlier state. Undefined unless given. */
  pastTimeMs(): number | undefined {
    const rule = "must be in RFC 3339, such as 2026-01-31T18:00:00Z, or in milliseconds since 1970";
    // Milliseconds have 13 digits.
    const timeMs = this.parsed(
      "time",
      (text) => (/^(?!\d{13}$)\d+$/.test(text.trim()) ? undefined : parseMomentMs(text)),
      rule,
    );
    const problem = timeMs === undefined ? undefined : futureProblem(timeMs, Date.now());
    return problem === undefined ? timeMs : refuseParameter("time", problem);
  }

  /** A positive integer, or 0 unless given. */
  revision(name = "revision", rule = "must be a positive integer"): number {
    return this.number(name, parseCount, 1, Number.MAX_SAFE_INTEGER, rule) ?? 0;
  }

  /** Undefined unless given. */
  choice<Choice extends string>(name: string, choices: readonly Choice[]): Choice | undefined {
    return this.parsed(name, (text) => choices.find((choice) => choice === text), `must be ${choices.join(" or ")}`);
  }

  /** False unless given. The name without a value means true. */
  flag(name: string): boolean {
    const text = this.text(name) ?? "false";
    // Python and spreadsheets write True and TRUE.
    const flag = text === "" ? "true" : text.toLowerCase();
    return flag === "true" || flag === "false" ? flag === "true" : refuseParameter(name, "must be true or false");
  }

  /** Like `flag`, but for writes. It refuses `name=`, which a script may send for a variable that was never set. */
  firmFlag(name: string): boolean {
    return this.blank.has(name) ? refuseParameter(name, "has no value: it must be true or false") : this.flag(name);
  }
}

/**
 * Splits the query at each `&`. For a read, it drops the parameter `_`, which jQuery and others add to bypass caches.
 */
function queryParts(request: Request): readonly string[] {
  const { url } = request;
  const start = url.indexOf("?");
  if (start === -1) return [];
  const end = url.indexOf("#", start);
  const parts = url.slice(start + 1, end === -1 ? url.length : end).split("&");
  const isRead = request.method === "GET" || request.method === "HEAD";
  return parts.filter((part) => part !== "" && !(isRead && part.startsWith("_=")));
}

export function refuseParameters(request: Request): void {
  if (queryParts(request).length > 0) throw new ApiError("invalid_parameter", "This path takes no parameters.");
}

const version = 1;
const defaultLimit = 100;
export const cursorRule = "must come from an earlier page";

/** The next page starts after `key`, even if other parameters change. */
export function encodeCursor(key: Uint8Array): string {
  return encodeBase64Url(Uint8Array.of(version, ...key));
}

/** The last key of the previous page. Undefined if the text is not a cursor. */
export function decodeCursor(text: string): Uint8Array | undefined {
  const bytes = decodeBase64Url(text);
  if (bytes?.[0] !== version || bytes.length < 2 || bytes.length > maxKeyBytes + 1) return undefined;
  return bytes.subarray(1);
}

/** Ends the cursor of a reverse list. The client of 0.10.0 adds a second one. */
const reverseMarkers = /(?:\.r){1,2}$/;

/** The cursor of a list of keys, which also has the list's direction. */
export function encodeListCursor(key: Uint8Array | null, reverse: boolean): string | null {
  return key && encodeCursor(key) + (reverse ? ".r" : "");
}

/**
 * Where a list of keys continues. Empty text means the first page.
 *
 * @param reverse the caller's choice. A reverse cursor needs it, because the caller may mean to turn back
 */
export function decodeListCursor(
  text: string,
  reverse: boolean | undefined,
  refuse: (rule: string) => never,
): { readonly after: Uint8Array | null; readonly reverse: boolean } {
  const wasReverse = reverseMarkers.test(text);
  const after = text === "" ? null : decodeCursor(text.replace(reverseMarkers, ""));
  if (after === undefined) return refuse(cursorRule);
  if (wasReverse && reverse === undefined) {
    return refuse("is from a reverse list, so set reverse to true to continue, or to false to turn back");
  }
  return { after, reverse: reverse ?? false };
}

/** The last key of the previous page, from the parameter `cursor`. Null for the first page, as for an empty cursor. */
export function keyBeforePage(parameters: Parameters): Uint8Array | null {
  if (parameters.text("cursor") === "") return null;
  return parameters.parsed("cursor", decodeCursor, cursorRule) ?? null;
}

/** The number of items on a page, from the parameter `limit`. */
export function pageLimit(parameters: Parameters, max = maxPageItems): number {
  return parameters.number("limit", parseCount, 1, max, `must be an integer from 1 to ${max}`) ?? defaultLimit;
}
