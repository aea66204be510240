/** Reads an operator's request to skip an entry. */

import type { SkipRequest } from "../../protocol/calls.ts";
import { parseJson } from "../../protocol/json.ts";

/** Null for an invalid one. */
export function readSkipRequest(body: Uint8Array): SkipRequest | null {
  const { index, term, step } = (parseJson(body) ?? {}) as Partial<Record<keyof SkipRequest, unknown>>;
  if (!isPositive(index) || !isPositive(term)) return null;
  return step === "ask" || step === "mark" || step === "decide" ? { index, term, step } : null;
}

function isPositive(value: unknown): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value > 0;
}
