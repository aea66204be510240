/** Parses what the user has typed, and throws an `Error` for ambiguous text. */

import { parseDurationMs } from "../../support/time/duration.ts";

/**
 * Parses a positive limit. Returns null for an empty field, which means no limit.
 *
 * @param unit how many of the API's units one typed unit has. With 1 a dot is refused, because it may separate
 * thousands
 */
export function limitIn(text: string, unit = 1): number | null {
  if (text.trim() === "") return null;
  const isNumber = (unit === 1 ? /^\d+$/ : /^\d*\.?\d+$/).test(text.trim());
  const limit = Math.round(Number(text) * unit);
  if (isNumber && limit >= 1 && Number.isSafeInteger(limit)) return limit;
  throw new Error(
    `“${text}” is not a valid limit. Enter a ${unit === 1 ? "whole " : ""}number, or leave the field empty.`,
  );
}

/** Parses a duration. A number without a unit is refused. Returns null for an empty field. */
export function durationMsIn(text: string): number | null {
  if (text.trim() === "") return null;
  const durationMs = parseDurationMs(text, ["s", "m", "min", "h", "d"]) ?? 0;
  if (durationMs > 0) return durationMs;
  throw new Error(`“${text}” is not a valid duration. Enter a number with its unit, such as 30d, 12h or 10m.`);
}

/** Only an empty field gives an empty list, because that means "all". */
export function listIn(text: string): string[] {
  const words = text
    .split(",")
    .map((word) => word.trim())
    .filter((word) => word !== "");
  if (words.length > 0 || text === "") return words;
  throw new Error(`“${text}” names nothing. Leave the field empty for all.`);
}

/** Whether one of the texts contains what the user has typed, in upper or lower case. */
export function matchesFilter(typed: string, ...texts: readonly string[]): boolean {
  return texts.some((text) => text.toLowerCase().includes(typed.toLowerCase()));
}
