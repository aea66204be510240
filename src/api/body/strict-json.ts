/** Parses JSON from clients without changing what it says. */

import { parseExactJson } from "../../bytes/exact-json.ts";
import { repeatedName } from "../../bytes/repeated-name.ts";
import { jsonMistake } from "./json-mistake.ts";

const maxShownLength = 64;

/**
 * Returns integers beyond 2^53 as bigints. Refuses what is not JSON, and an object that has a name twice, because
 * `JSON.parse` silently drops the first of the two.
 */
export function parseStrictJson(text: string, refuse: (mistake: string) => never): unknown {
  let value: unknown;
  try {
    value = parseExactJson(text);
  } catch {
    return refuse(jsonMistake(text));
  }
  const name = repeatedName(text);
  return name === undefined ? value : refuse(`An object has ${JSON.stringify(name.slice(0, maxShownLength))} twice.`);
}
