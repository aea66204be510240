/** The advice for callers that write URLs and headers. */

import type { Advice } from "../../group/base/advice.ts";
import type { ApiError } from "../../group/base/errors.ts";

/** The advice of a door that takes idempotency keys under this name. */
export function keyAdvice(key: string): Pick<Advice, "key" | "retry"> {
  return {
    key,
    retry: (isRepeatable) =>
      isRepeatable ? `Retry with the same ${key} to get its result.` : `Writes with an ${key} can be retried safely.`,
  };
}

export const httpAdvice: Advice = {
  ...keyAdvice("Idempotency-Key"),
  minIndex: "min_index and X-Raft-Bookmark",
  force: "force=true",
  canForceChange: true,
  checkMembers: "Check with GET cluster/members of this group.",
  remedies: {
    forbidden: () => "GET /v1/token shows what you may do.",
    invalid_name: () => "In a URL, percent-encode it, with a slash as %2F.",
    group_not_found: (group) =>
      `PUT /v1/groups/${group} creates it. An object or a state machine has a name such as BINDING/${group}.`,
  },
};

export function errorJson(error: ApiError, advice = httpAdvice): object {
  return { code: error.code, message: error.messageIn(advice), ambiguous: error.ambiguous, ...error.facts };
}
