/** The store's refusals, as the errors that clients read. */

import { maxReadOperations } from "../model/codec.ts";
import {
  maxLeases,
  maxOperations,
  maxReadKeys,
  maxRememberedResultBytes,
  maxResponseBytes,
  maxSessions,
  maxTxnDepth,
} from "../model/limits.ts";
import type { StoreRefusal } from "../model/model.ts";
import { ApiError, type ErrorDetails } from "../../group/base/errors.ts";
import type { ErrorMessage } from "../../group/base/advice.ts";

/** Refusals that do not exclude that an earlier attempt, such as one of the client, took effect. */
const inconclusive: ReadonlySet<StoreRefusal["reason"]> = new Set(["session_expired", "result_forgotten"]);

/** Turns a refusal of the store into an error. `revision` is the store's. */
export function storeRefusal(refusal: StoreRefusal, details: ErrorDetails = {}, revision?: number): ApiError {
  const { reason } = refusal;
  const code = reason === "malformed" ? "unavailable" : reason === "lease_of_others" ? "forbidden" : reason;
  const ambiguous = details.ambiguous === true || inconclusive.has(reason);
  return new ApiError(code, refusalMessage(refusal, revision), { ...details, ambiguous, facts: factsOf(refusal) });
}

function factsOf(refusal: StoreRefusal): Readonly<Record<string, unknown>> {
  if (refusal.reason === "compacted") return { compact_revision: refusal.compactRevision };
  if (refusal.reason !== "quota_exceeded") return {};
  const { unit, used, limit } = refusal;
  return { unit, used, limit };
}

function refusalMessage(refusal: StoreRefusal, revision?: number): ErrorMessage {
  if (refusal.reason === "future_revision" && revision !== undefined) {
    return `${messages.future_revision} The store is at revision ${revision}.`;
  }
  if (refusal.reason === "quota_exceeded") {
    const { unit, used, limit } = refusal;
    const advice = { keys: "Delete keys", bytes: "Delete keys", leases: "Revoke some", sessions: "Close some" }[unit];
    return `The write would exceed the quota of this token: it uses ${used} of ${limit} ${unit}. ${advice} first.`;
  }
  if (refusal.reason !== "compacted") return messages[refusal.reason];
  // Released clients compare this message.
  return `What was before revision ${refusal.compactRevision} is forgotten: history was compacted.`;
}

const answerMegabytes = maxResponseBytes / (1024 * 1024);

const messages = {
  malformed: "The nodes run another version, which does not support this request.",
  duplicate_key: "A transaction can put a key only once, and cannot delete it as well.",
  too_many_operations: `Transaction too large. Limits: ${maxOperations} compares or operations per list (nested ones count), ${maxTxnDepth} levels, ${maxReadOperations} in total; ${maxReadKeys} keys to compare, filter or sort if it also writes.`,
  answer_too_large: `The response would exceed ${answerMegabytes} MiB, or ${maxRememberedResultBytes / 2 ** 20} MiB for a write with an idempotency key. Request fewer keys, or omit their values. In a transaction that also writes, a range sorted by value counts in full.`,
  future_revision: "This revision is in the future.",
  lease_not_found: "No such lease. It has expired, was revoked or never existed.",
  lease_exists: "A lease with this id already exists. Choose another id, or omit it.",
  lease_of_others: "You may not revoke this lease, because it belongs to another token or other keys depend on it.",
  too_many_leases: `The store has reached its limit of ${maxLeases} leases. Revoke some, or share one lease among keys.`,
  key_not_found: "There is no such key.",
  not_a_number: "The value is not a 64-bit integer in decimal digits.",
  number_overflow: "The sum does not fit into a 64-bit integer.",
  number_below_min: "The sum would be less than min.",
  number_above_max: "The sum would be greater than max.",
  idempotency_key_reused: ({ key }) => `Another request has used this ${key}. Choose a new key for each request.`,
  session_expired: "The session has expired or never existed. An earlier attempt may have taken effect.",
  too_many_sessions: `The store has reached its limit of ${maxSessions} sessions. Reuse sessions, or open them with a shorter ttl.`,
  result_forgotten: ({ key }) =>
    `An earlier attempt with this ${key} took effect. Its result is no longer stored, or a restore has undone it: read the current state.`,
  too_many_keys: ({ key }) =>
    `Too many writes with an ${key} within two minutes, or too many unfinished deletions. Try again later.`,
} as const satisfies Record<Exclude<StoreRefusal["reason"], "compacted" | "quota_exceeded">, ErrorMessage>;
