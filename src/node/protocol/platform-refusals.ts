/**
 * Recognizes the limits of Cloudflare in the errors of stubs, which have no codes (Durable Objects docs and reports,
 * 2026-12).
 *
 * A call to a node can fail because the account or the request has reached a limit of the platform. That looks like an
 * unreachable node, but neither another node nor an election would help.
 */

export interface PlatformRefusal {
  /** Its name in errors, in the status of a node and in the log. */
  readonly limit: "spending_limit" | "quota" | "subrequests" | "depth" | "memory";
  /** The message for the caller. */
  readonly sentence: string;
  /** Whether all further calls of the same request would be refused, too. */
  readonly isLasting: boolean;
}

const refusals: readonly (readonly [RegExp, PlatformRefusal["limit"], string, boolean])[] = [
  [
    /spending cap for Durable Objects/i,
    "spending_limit",
    "the account has reached its spending limit for Durable Objects",
    true,
  ],
  [/Durable Objects free tier/i, "quota", "the account has used up a daily quota of the Free plan", true],
  [
    /too many (?:subrequests|API requests)/i,
    "subrequests",
    "this request has used up its subrequests, which [limits] in the Worker's configuration sets",
    true,
  ],
  // The calls of an object count from its newest request, so its next call may begin a new chain.
  [/subrequest depth limit/i, "depth", "the request has passed through too many Workers and objects", false],
  [/exceeded its memory limit/i, "memory", "the node's isolate exceeded its memory limit and was reset", false],
];

/** Undefined for any other error. Its text may be internal, so only the log gets it. */
export function platformRefusalOf(message: string): PlatformRefusal | undefined {
  const [, limit, reason, isLasting = false] = refusals.find(([pattern]) => pattern.test(message)) ?? [];
  return limit && { limit, sentence: `Cloudflare refused a call to a node: ${reason}.`, isLasting };
}

/** Whether it is a limit of the calling request. That says nothing about the node, or about other requests. */
export function isCallerLimit(refusal: PlatformRefusal | undefined): boolean {
  return refusal?.limit === "subrequests" || refusal?.limit === "depth";
}

/** Whether it is a limit of the account, which also refuses the statements of running objects. */
export function isAccountLimit(refusal: PlatformRefusal | undefined): boolean {
  return refusal?.limit === "spending_limit" || refusal?.limit === "quota";
}
