/**
 * Reads a table of settings, given one rule for each field, from which the allowed names, the checks and the type
 * follow.
 */

import { isObject } from "../json/json.ts";
import { settingError, warnOfUnknown } from "./setting-error.ts";

export interface FieldRule<Value> {
  /** Completes "must be". */
  readonly expected: string;
  readonly accepts: (value: unknown) => value is Value;
}

export const flag: FieldRule<boolean> = { expected: "true or false", accepts: (value) => typeof value === "boolean" };

export function wholeNumber(min: number): FieldRule<number> {
  return {
    expected: `a whole number of at least ${min}`,
    accepts: (value): value is number => typeof value === "number" && Number.isSafeInteger(value) && value >= min,
  };
}

export function listOf(expected: string, accepts: (text: string) => boolean): FieldRule<readonly string[]> {
  return {
    expected: `a list of ${expected}`,
    accepts: (value): value is string[] =>
      Array.isArray(value) && value.every((item) => typeof item === "string" && accepts(item)),
  };
}

/** Returns the fields that are set. Throws an `Error` that names an unknown or invalid one. */
export function readFields<Table>(
  given: unknown,
  path: string,
  rules: { readonly [Name in keyof Table]: FieldRule<Table[Name]> },
  makeError = settingError,
): Partial<Table> {
  const table = given ?? {};
  if (!isObject(table)) throw makeError(`${path} must be a table`);
  warnOfUnknown(table, Object.keys(rules), path, (unknown) => {
    throw makeError(unknown);
  });
  const fields: Partial<Table> = {};
  for (const name of Object.keys(rules) as (keyof Table & string)[]) {
    const [rule, value] = [rules[name], table[name]];
    if (rule.accepts(value)) fields[name] = value;
    else if (value !== undefined) throw makeError(`${path}.${name} must be ${rule.expected}`);
  }
  return fields;
}
