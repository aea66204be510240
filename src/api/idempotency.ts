/** Reads the headers `Idempotency-Key` and `Idempotency-Session`. */

import type { IdempotencyKey } from "../cluster/store/idempotency.ts";
import { ApiError } from "../cluster/errors.ts";
import { isHeaderText, maxIdempotencyKeyLength } from "../kv/limits.ts";

/** Null if the request has no key. */
export function idempotencyOf(headers: Headers, maxKeyLength = maxIdempotencyKeyLength): IdempotencyKey | null {
  const key = headers.get("idempotency-key");
  const session = headers.get("idempotency-session");
  if (key === null) {
    if (session === null) return null;
    throw new ApiError("invalid_header", "Idempotency-Session requires an Idempotency-Key.");
  }
  if (key.length < 1 || !isHeaderText(key, maxKeyLength)) {
    throw new ApiError("invalid_header", `Idempotency-Key must be 1 to ${maxKeyLength} ASCII characters.`);
  }
  if (session === null) return { key, session: "" };
  if (session.length >= 1 && isHeaderText(session, maxIdempotencyKeyLength)) return { key, session };
  throw new ApiError("invalid_header", "Idempotency-Session must be a session id from POST /v1/sessions.");
}

/** For requests that are retried safely in another way, which `advice` names. */
export function refuseIdempotency(headers: Headers, advice: string): void {
  if (!headers.has("idempotency-key") && !headers.has("idempotency-session")) return;
  throw new ApiError("invalid_header", `Idempotency-Key is not supported here: ${advice}.`);
}

/** For requests that can't belong to a session. */
export function idempotencyKeyOf(headers: Headers): string | null {
  const idempotency = idempotencyOf(headers);
  if (idempotency === null || idempotency.session === "") return idempotency?.key ?? null;
  throw new ApiError("invalid_header", "Idempotency-Session works with keys, transactions and batches only.");
}
