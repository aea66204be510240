/** Lifetimes of keys: a time to live, a moment of expiry, or a lease. */

import { maxTtlMs } from "../kv/limits.ts";
import { noLease, type PutOperation } from "../kv/model.ts";
import { parseCount, parseInt64, parseMomentMs, parseTtlMs, type Refuse } from "./parse.ts";
import { parseLeaseId } from "../cluster/store/lease-id.ts";

export const lifetimeNames = ["ttl", "expires_at", "lease", "keep_lease"] as const;

/** The parameters or fields as the client sent them. */
interface LifetimeWords {
  readonly ttl: string | undefined;
  readonly expires_at: string | undefined;
  readonly lease: string | undefined;
  readonly keep_lease: boolean;
}

type Lifetime = Pick<PutOperation, "ttlMs" | "lease" | "ignoreLease">;

/** Converts a moment to a duration from `nowMs` on. Refuses a moment that has passed. */
export function lifetimeOf(words: LifetimeWords, nowMs: number, refuse: Refuse): Lifetime {
  const [name, other] = lifetimeNames.filter((given) => words[given] !== undefined && words[given] !== false);
  if (name !== undefined && other !== undefined) refuse(name, `can't be combined with ${other}`);
  const { ttl = "", expires_at: expiresAt = "", lease = "" } = words;
  switch (name) {
    case "ttl":
      return { ttlMs: ttlMsOf(ttl, refuse), lease: noLease, ignoreLease: false };
    case "expires_at":
      return { ttlMs: remainingMs(expiresAt, nowMs, refuse), lease: noLease, ignoreLease: false };
    case "lease":
      return {
        ttlMs: 0,
        lease: parseLeaseId(parseInt64(lease) ?? "") ?? refuse("lease", "must be a lease id"),
        ignoreLease: false,
      };
    default:
      return { ttlMs: 0, lease: noLease, ignoreLease: words.keep_lease };
  }
}

/** Accepts 1 ms to etcd's maximum. */
export function ttlMsOf(text: string, refuse: Refuse, maxMs = maxTtlMs): number {
  const ttlMs = parseTtlMs(text);
  if (ttlMs !== undefined && ttlMs >= 1 && ttlMs <= maxMs) return ttlMs;
  return refuse("ttl", `must be a duration in ms, s, m, h or d, from 1ms to ${maxMs / 1000}s`);
}

function remainingMs(text: string, nowMs: number, refuse: Refuse): number {
  const rule = "must be RFC 3339 with a time zone, such as 2030-01-31T12:00:00Z, or milliseconds since 1970";
  const atMs = parseMomentMs(text) ?? refuse("expires_at", rule);
  const ttlMs = atMs - nowMs;
  const isInSeconds = parseCount(text) !== undefined && atMs * 1000 > nowMs;
  if (ttlMs <= 0) refuse("expires_at", isInSeconds ? "is in seconds, but must be in milliseconds" : "is in the past");
  return ttlMs <= maxTtlMs ? ttlMs : refuse("expires_at", "is too far in the future");
}
