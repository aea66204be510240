/**
 * Encodes the outcome of `once`: the result of its work, or the reason why that was not stored.
 *
 * The outcome is JSON with either `result` or `error`, so that all callers learn of a result that could not be stored,
 * instead of running the work again.
 */

import { maxValueBytes, utf8 } from "../base/bytes.ts";
import { hasCode, messageOf, RaftError } from "../base/errors.ts";
import { entryMethods, isObject, jsonText, strictJsonText } from "../base/json.ts";

type Fields = Record<string, unknown>;

interface Outcome extends Fields {
  readonly result?: unknown;
  readonly error?: string;
  /** Names the field that JSON would have lost. */
  readonly reason?: string;
  /** The paths of the byte arrays, which JSON has turned into objects of numbers. */
  readonly bytes?: readonly (readonly string[])[];
}

/**
 * Encodes the result of the work. If it can't be stored, this encodes an error instead of throwing, because the work
 * has still run, and must not run again.
 */
export function outcomeOf(result: unknown): string {
  if (result === undefined) return "{}";
  const bytes: string[][] = [];
  try {
    const json = strictJsonText(result, "It", (path) => bytes.push(["result", ...path.map(String)]));
    const text = `{"result":${json}${bytes.length === 0 ? "" : `,"bytes":${jsonText(bytes)}`}}`;
    return utf8(text).length <= maxValueBytes ? text : failedOutcome("too_large");
  } catch (error) {
    return failedOutcome("invalid_body", hasCode(error, "invalid_parameter") ? messageOf(error) : undefined);
  }
}

export function failedOutcome(error: string, reason?: string): string {
  return jsonText({ error, reason });
}

export function resultIn(text: string): unknown {
  const outcome = JSON.parse(text) as Outcome;
  const { error, bytes = [] } = outcome;
  if (error !== undefined) {
    const reason = ["too_large", "invalid_body"].includes(error)
      ? "A result must be JSON of less than 1 MiB. In place of a Response, return its data."
      : "The store refused it.";
    throw new RaftError(error, `The work has run, but its result was not stored. ${outcome.reason ?? reason}`);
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
