/** Finds methods that remember something outside of their tables, by what they do in two runs from the same state. */

import { equalBytes } from "../../bytes/compare.ts";
import { jsonUpTo, maxJsonLength } from "../codec/bounded-json.ts";
import { decodeResult } from "../codec/call-codec.ts";
import { type Change, isSameChange } from "../tables/recorder.ts";
import { thrownText } from "./thrown-text.ts";
import { decodeValue } from "../codec/values.ts";

/** What one run has done. */
export interface Run {
  readonly changes: readonly Change[];
  /** The encoded result or error. */
  readonly result: Uint8Array;
}

/** Returns an error that names the first difference, or null. */
export function differenceOf(method: string, one: Run, other: Run): Error | null {
  const steps = Math.max(one.changes.length, other.changes.length);
  for (let step = 0; step < steps; step += 1) {
    const [first, second] = [one.changes[step], other.changes[step]];
    if (!isSameChange(first, second)) return differs(method, textOfChange(first), textOfChange(second));
  }
  return equalBytes(one.result, other.result) ? null : differs(method, endOf(one), endOf(other));
}

function differs(method: string, first: string, second: string): Error {
  return new Error(
    `${method}() is not deterministic. Two runs from the same state differed here: ` +
      `1. ${short(first)} 2. ${short(second)} Keep what the method needs in tables, because fields of the object and ` +
      "variables outside of it differ from node to node.",
  );
}

function endOf({ result }: Run): string {
  const decoded = decodeResult(result);
  if (decoded.kind !== "returned") {
    return `throw ${thrownText(decoded.kind === "threw" ? decoded.error : decoded.kind)}`;
  }
  const plain = (item: unknown): unknown => {
    if (item instanceof Map || item instanceof Set) return [...item];
    return typeof item === "bigint" ? String(item) : item;
  };
  try {
    return `return ${jsonUpTo(decoded.value, maxJsonLength, "", plain)}`;
  } catch {
    return "return a value";
  }
}

function textOfChange(change: Change | undefined): string {
  if (change === undefined) return "nothing more";
  return `${change.statement} with ${(decodeValue(change.bindings) as readonly unknown[]).map(textOf).join(", ")}`;
}

function textOf(value: unknown): string {
  if (value === null || typeof value !== "object") return JSON.stringify(value);
  return Array.from(new Uint8Array(value as ArrayBuffer).subarray(0, maxCharacters), (byte) =>
    byte.toString(16).padStart(2, "0"),
  ).join("");
}

function short(text: string): string {
  const line = text.replaceAll(/\s+/g, " ");
  return line.length <= maxCharacters ? line : `${line.slice(0, maxCharacters)}…`;
}

const maxCharacters = 300;
