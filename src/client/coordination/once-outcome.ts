/**
 * Encodes the outcome of `once`: the result of its work, or the reason why that was not stored.
 *
 * `once.ts` stores this text in the key of its name, and every caller gets its result from it. The text is JSON with
 * either `result` or `error`, so that all callers learn of a result that could not be stored, instead of running the
 * work again.
 */

import { maxValueBytes, utf8 } from "../base/bytes.ts";
import { RaftError } from "../base/errors.ts";
import { checkOpaque, entryMethods, isObject, jsonText } from "../base/json.ts";

type Fields = Record<string, unknown>;

interface Outcome extends Fields {
  readonly result?: unknown;
  readonly error?: string;
  /** The paths of the byte arrays, which JSON has turned into objects of numbers. */
  readonly bytes?: readonly (readonly string[])[];
}

/**
 * Encodes the result of the work. If it can't be stored, this encodes an error instead of throwing, because the work
 * has still run, and must not run again.
 */
export function outcomeOf(result: unknown): string {
  if (result === undefined) return "{}";
  const paths = new Map<unknown, string[]>();
  const bytes: string[][] = [];
  try {
    const json = jsonText(result, function (this: unknown, name, value) {
      const path = paths.get(this)?.concat(name) ?? ["result"];
      if (isObject(value)) paths.set(value, path);
      if (!(value instanceof Uint8Array)) return checkOpaque(name, value);
      bytes.push(path);
      return value;
    });
    const text = `{"result":${json}${bytes.length === 0 ? "" : `,"bytes":${jsonText(bytes)}`}}`;
    return utf8(text).length <= maxValueBytes ? text : failedOutcome("too_large");
  } catch {
    return failedOutcome("invalid_body");
  }
}

export function failedOutcome(error: string): string {
  return jsonText({ error });
}

export function resultIn(text: string): unknown {
  const outcome = JSON.parse(text) as Outcome;
  const { error, bytes = [] } = outcome;
  if (error !== undefined) {
    const reason = ["too_large", "invalid_body"].includes(error)
      ? "A result must be JSON of less than 1 MiB. In place of a Response, return its data."
      : "The store refused it.";
    throw new RaftError(error, `The work has run, but its result was not stored. ${reason}`);
  }
  for (const path of bytes) restoreBytes(outcome, path);
  return outcome.result;
}

function restoreBytes(parent: Fields, [name = "", ...rest]: readonly string[]): void {
  // Any writer of the key can choose the path, so it must not lead to a prototype.
  const value = Object.hasOwn(parent, name) ? parent[name] : undefined;
  if (!isObject(value)) return;
  if (rest.length > 0) return restoreBytes(value as Fields, rest);
  parent[name] = Uint8Array.from(Object.values(value) as number[]);
  if (name === "keyBytes" && !("text" in parent || "json" in parent)) Object.defineProperties(parent, entryMethods);
}
