/** Reads an operator's request to skip an entry. */

import type { SkipRequest } from "../../protocol/calls.ts";
import { parseJson } from "../../protocol/json.ts";

/** Null for an invalid one. */
export function readSkipRequest(body: Uint8Array): SkipRequest | null {
  const { index, term, lastIndex, step } = (parseJson(body) ?? {}) as Partial<Record<keyof SkipRequest, unknown>>;
  if (!isPositive(index) || !isPositive(term)) return null;
  if (step !== "ask" && step !== "mark" && step !== "decide") return null;
  if (lastIndex === undefined) return { index, term, step };
  return isPositive(lastIndex) && lastIndex >= index ? { index, term, lastIndex, step } : null;
}

function isPositive(value: unknown): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value > 0;
}
