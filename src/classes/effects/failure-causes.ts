/** Distinguishes an outage of an effect's receiver from its failure at this one effect. */

import { thrownText } from "../base/thrown-text.ts";
import type { FailureCause } from "./attempts.ts";

/**
 * The status 409 is retried only for this many tries. It may mean that an earlier try is still running at the server
 * ("The Idempotency-Key HTTP Header Field", IETF draft). But the pauses between this many tries add up to the timeout of a
 * try, so the earlier one has ended by then.
 */
const triesInConflict = 5;
const maxRetryAfterMs = 7 * 86_400_000;

/** Returns null if the response is the effect's result. */
export function responseCause({ status, headers }: Response, tries: number): FailureCause | null {
  const retryAfterMs = retryAfterMsOf(headers);
  // Cloudflare answers with 520 to 530 if it can't reach the server.
  const isOutage = [408, 425, 429, 502, 503, 504].includes(status) || (status >= 520 && status <= 530);
  const isConflict = status === 409 && (tries <= triesInConflict || retryAfterMs !== undefined);
  if (!isOutage && !isConflict && status < 500) return null;
  const kind = isOutage || retryAfterMs !== undefined ? "outage" : "error";
  return { reason: `the server responded with status ${status}`, kind, retryAfterMs };
}

/** Whether the server has not carried out the request. 303 and 304 say that it has. */
export function isRejection(status: number): boolean {
  return status >= 300 && status !== 303 && status !== 304;
}

/** The header has seconds or a date (RFC 9110, section 10.2.3). */
function retryAfterMsOf(headers: Headers): number | undefined {
  const text = headers.get("retry-after") ?? "";
  const isSeconds = /^\d+(?:\.\d+)?$/.test(text);
  const waitMs = isSeconds ? Math.ceil(Number(text) * 1000) : Date.parse(text) - Date.now();
  return Number.isNaN(waitMs) ? undefined : Math.min(Math.max(0, waitMs), maxRetryAfterMs);
}

/** The error is the service's own, unless the platform marks it, or a deploy has to add the method or the entrypoint. */
export function serviceCause(error: unknown): FailureCause {
  const reason = thrownText(error);
  const { retryable, overloaded } = Object(error) as { readonly retryable?: unknown; readonly overloaded?: unknown };
  const isOfPlatform = /Network connection lost|internal error; reference|does not implement|no such entrypoint/i;
  return { reason, kind: retryable === true || overloaded === true || isOfPlatform.test(reason) ? "outage" : "error" };
}

/** A queue runs no code of the user, so it is down unless it objects to the message. */
export function queueCause(error: unknown): FailureCause {
  const reason = thrownText(error);
  return {
    reason,
    kind: /^(?:TypeError|DataCloneError)|Too Large|Bad Request|exceeds/i.test(reason) ? "error" : "outage",
  };
}
