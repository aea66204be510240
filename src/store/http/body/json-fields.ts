/**
 * Reads fields of JSON objects from clients, with errors that name the invalid field.
 *
 * An invalid field throws `invalid_body` with its path, such as `then[0].put.key`.
 */

import { decodeBase64 } from "../../../support/bytes/base64.ts";
import { parseExactJson } from "../../../support/json/exact-json.ts";
import { jsonExcess } from "../../../support/json/json-limits.ts";
import { repeatedName } from "../../../support/json/repeated-name.ts";
import { encodeText } from "../../../support/bytes/records.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { isObject } from "../../../support/json/json.ts";
import { parseCount, parseInt64 } from "../parse.ts";
import { term } from "../../model/terms.ts";
import { type ErrorMessage, spell } from "../../../group/base/advice.ts";

type Json = Readonly<Record<string, unknown>>;

/**
 * The maximum size of a JSON body. The command that it becomes in the log must be under 2 MB. The body may be larger,
 * because JSON may escape a byte as six characters.
 */
export const maxJsonBytes = 4 * 1024 * 1024;

const maxShownLength = 64;
/** The default limit of a text field. It is far above the length of any name, cursor or duration. */
const maxTextLength = 65_536;

/**
 * The rule that an error states for text with lone surrogates. They have no UTF-8 encoding, so the store would save a
 * different text. Python produces them for the names of some files.
 */
export const noSurrogates = "must be valid Unicode, without lone surrogates such as \\udcff";

/** The words of an error about fields. The binding shares the readers of the REST API, but its callers use other names. */
export interface Wording {
  /** What an error message calls the outermost object at its start, such as "The body". */
  readonly whole: string;
  readonly object: string;
  /** The caller's name for a field or a choice of the REST API. */
  readonly nameOf: (name: string) => string;
}

const restWording: Wording = { whole: "The body", object: "a JSON object", nameOf: (name) => name };

/** Refuses unknown fields, because a mistyped option would silently have no effect. Null counts as missing. */
export class Fields {
  /** The path of this object in the body, for error messages. Empty for the body itself. */
  private readonly path: string;
  private readonly known: readonly string[];
  private readonly wording: Wording;
  readonly given: Json;

  constructor(value: unknown, path: string, known: readonly string[], wording = restWording) {
    this.wording = wording;
    this.path = path;
    this.known = known;
    // A typed array is an object too, and each of its bytes would count as a field.
    if (!isObject(value) || ArrayBuffer.isView(value)) this.refuseAll(`must be ${wording.object}`);
    this.given = value;
    const unknown = Object.keys(value).find((name) => !known.includes(name));
    if (unknown === undefined) return;
    this.refuseAll(unknownField(wording.nameOf(unknown.slice(0, maxShownLength)), this.spelled(known)));
  }

  pathOf(name: string): string {
    return (this.path === "" ? "" : `${this.path}.`) + this.wording.nameOf(name);
  }

  refuse = (name: string, rule: ErrorMessage, named: readonly string[] = []): never => {
    throw brokenRule(this.pathOf(name), rule, this.spelled(named));
  };

  /** Refuses the object as a whole. */
  refuseAll(rule: ErrorMessage): never {
    throw brokenRule(this.path || this.wording.whole, rule);
  }

  withoutNull(rule: string, names = this.known): this {
    const unset = names.find((name) => this.isNull(name));
    return unset === undefined ? this : this.refuse(unset, rule);
  }

  has(name: string): boolean {
    return this.value(name) !== undefined;
  }

  isNull(name: string): boolean {
    return Object.hasOwn(this.given, name) && this.given[name] === null;
  }

  value(name: string): unknown {
    return Object.hasOwn(this.given, name) ? (this.given[name] ?? undefined) : undefined;
  }

  text(name: string, maxLength = maxTextLength): string | undefined {
    const text = this.longText(name);
    return (text?.length ?? 0) <= maxLength ? text : this.refuse(name, `must have at most ${maxLength} characters`);
  }

  /** Reads a string of any length. It is for keys and values, whose lengths the calling code checks. */
  longText(name: string): string | undefined {
    const value = this.value(name);
    if (value === undefined) return undefined;
    if (typeof value !== "string") return this.refuse(name, "must be a string");
    return value.isWellFormed() ? value : this.refuse(name, noSurrogates);
  }

  /**
   * Reads a boolean, which is false if missing. Also accepts `"true"` and `"false"`, because spreadsheets and templates
   * write booleans as text.
   */
  flag(name: string): boolean {
    const value = this.value(name) ?? false;
    const flag = typeof value === "string" ? { true: true, false: false }[value.toLowerCase()] : value;
    return typeof flag === "boolean" ? flag : this.refuse(name, "must be true or false");
  }

  choice<Choice extends string>(name: string, choices: readonly Choice[]): Choice | undefined {
    const value = this.value(name);
    if (value === undefined) return undefined;
    return choices.find((choice) => choice === value) ?? this.refuse(name, "must be one of", choices);
  }

  /** A number, or a string of digits. */
  number(name: string, otherwise = 0): number {
    const value = this.value(name) ?? otherwise;
    const count = isNumeric(value) || typeof value === "string" ? parseCount(String(value)) : undefined;
    return count ?? this.refuse(name, "must be an integer from 0 to 2^53 - 1");
  }

  /** A 64-bit integer in canonical digits. */
  int64(name: string): string | undefined {
    const value = this.value(name);
    if (value === undefined) return undefined;
    // A caller of the binding may have lost the digits of a larger number.
    const isExact = typeof value === "string" || typeof value === "bigint" || Number.isSafeInteger(value);
    const digits = isExact ? parseInt64(`${value as string | bigint | number}`) : undefined;
    return digits ?? this.refuse(name, "must be a 64-bit integer, as a string if it is beyond 2^53");
  }

  /** A string, or a number as text, for values that URLs have as text. */
  words(name: string): string | undefined {
    const value = this.value(name);
    return isNumeric(value) ? String(value) : this.text(name);
  }

  list(name: string): readonly unknown[] | undefined {
    const value = this.value(name);
    if (value === undefined || Array.isArray(value)) return value as readonly unknown[] | undefined;
    return this.refuse(name, "must be a list");
  }

  /**
   * Bytes from UTF-8 text, or from base64 if the field `encodingName` says so. Callers of the binding may pass bytes
   * directly.
   */
  bytes(name: string, encodingName: string): Uint8Array | undefined {
    const given = this.value(name);
    if (given instanceof Uint8Array) return given;
    const encoding = this.choice(encodingName, ["utf8", "base64"]) ?? "utf8";
    const text = this.longText(name);
    if (text === undefined) return undefined;
    if (encoding === "utf8") return encodeText(text);
    return decodeBase64(text) ?? this.refuse(name, "must be base64");
  }

  private spelled(names: readonly string[]): string {
    return names.map(this.wording.nameOf).join(", ");
  }
}

// These two are no methods, because the message of an error would then retain the parsed JSON.
function unknownField(name: string, known: string): ErrorMessage {
  return (door) =>
    `has an unknown field ${term(door, "field", name)}: ${known === "" ? "remove it" : `use ${term(door, "field", known)}`}`;
}

function brokenRule(path: string, rule: ErrorMessage, names = ""): ApiError {
  return new ApiError("invalid_body", (door) => {
    const broken = `${spell(rule, door)} ${term(door, "field", names)}`.trim();
    return `${term(door, "field", path)} ${broken}.`;
  });
}

export function parseJsonText(text: string, what: string): unknown {
  return parseStrictJson(text, (problem) => {
    throw new ApiError("invalid_body", `${what} must be JSON. ${problem}`);
  });
}

/** Bodies have large integers as bigints. */
export function isNumeric(value: unknown): value is number | bigint {
  return typeof value === "number" || typeof value === "bigint";
}

/**
 * Returns integers beyond 2^53 as bigints. Refuses what is not JSON, what exceeds the limits of its shape, and an object that
 * has a name twice, because `JSON.parse` silently drops the first of the two.
 */
export function parseStrictJson(text: string, refuse: (problem: string) => never): unknown {
  const excess = jsonExcess(text);
  if (excess !== undefined) return refuse(excess);
  let value: unknown;
  try {
    value = parseExactJson(text);
  } catch (error) {
    return refuse(`${(error as Error).message}.`);
  }
  const name = repeatedName(text);
  return name === undefined ? value : refuse(`An object has ${JSON.stringify(name.slice(0, maxShownLength))} twice.`);
}
