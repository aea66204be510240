/**
 * Detects the commands and queries that nodes of 0.1.0 or 0.2.0 do not support.
 *
 * Such a node refuses them as malformed, without any effect. Newer nodes refuse a command in the same way until all members
 * have its capability (`src/kv/rules.ts`).
 */

import type { CommandResult } from "../../../kv/model.ts";
import type { Query, QueryAnswer } from "../../../kv/query-model.ts";
import { decodeAnswer } from "../../../kv/query-codec.ts";
import { decodeResult, refusalBytes } from "../../../kv/result-codec.ts";
import { type Ask, type Found, foundIn } from "../answers.ts";

/** The queries for which the Worker has a fallback, each with the status of its result. */
const laterQueries = {
  // Since 0.2.0.
  reads: "reads",
  rank: "range",
  // Since 0.3.0.
  times: "times",
  pastLeases: "pastLeases",
  leaseGrant: "leaseGrant",
  renewals: "renewals",
} as const;

/** Null if the node does not support the query. Throws for any other refusal. */
export async function tryQuery<Kind extends keyof typeof laterQueries>(
  ask: Ask,
  query: Query & { readonly kind: Kind },
): Promise<Found<(typeof laterQueries)[Kind]> | null> {
  const kind: Kind = query.kind;
  const answer = await ask(query);
  return isUnsupportedQuery(answer.body) ? null : foundIn(laterQueries[kind], answer);
}

export function isUnsupportedQuery(answer: Uint8Array): boolean {
  return answer.length <= refusalBytes && isUnsupported(decodeAnswer(answer));
}

export function isUnsupportedCommand(result: Uint8Array): boolean {
  return result.length <= refusalBytes && isUnsupported(decodeResult(result));
}

/** For a decoded result of either kind. */
export function isUnsupported(result: CommandResult | QueryAnswer | undefined): boolean {
  return result?.status === "refused" && result.refusal.reason === "malformed";
}
