/**
 * Parses numbers, times, lifetimes of keys and percent-encoded bytes.
 *
 * The parsers accept the spellings that common languages and tools produce, such as `5.0` for 5 or `PT30S` for 30
 * seconds. A `parse…` function returns undefined for invalid text, and its caller words the error.
 */

import { parseTtlMs, unitMs } from "../../support/time/duration.ts";
import { encodeText } from "../../support/bytes/records.ts";
import { maxTtlMs } from "../model/limits.ts";
import { type LeaseId, noLease, type PutOperation } from "../model/model.ts";
import { bytesFromLatin1, latin1FromBytes } from "../model/key-text.ts";

/**
 * Throws a validation error. Its message is `name`, then `rule`, such as "must be a string", and then the names in
 * `named`.
 */
export type Refuse = (name: string, rule: string, named?: readonly string[]) => never;

/** Matches a number with an optional fraction and exponent. In a query, a plus arrives as a space. */
const numeral = /^([+-]?)(\d{1,40})(?:\.(\d{1,40}))?(?:e[+ ]?(\d{1,2}))?$/i;

/** A whole number, also if it is spelled as `+5`, `05`, `5.0` or `1e3`. */
export function parseWhole(text: string): bigint | undefined {
  const [, sign, digits, fraction = "", exponent = "0"] = numeral.exec(text.trim()) ?? [];
  if (digits === undefined) return undefined;
  const decimals = fraction.replace(/0+$/, "");
  const zeros = Number(exponent) - decimals.length;
  if (zeros < 0) return undefined;
  const value = BigInt(digits + decimals) * 10n ** BigInt(zeros);
  return sign === "-" ? -value : value;
}

/** A 64-bit integer in canonical digits, without a plus sign or leading zeros. */
export function parseInt64(text: string): string | undefined {
  const value = parseWhole(text);
  return value !== undefined && BigInt.asIntN(64, value) === value ? value.toString() : undefined;
}

/** Undefined if it is invalid, or 0. */
export function parseLease(text: string): LeaseId | undefined {
  const id = parseInt64(text);
  return id === noLease ? undefined : id;
}

/** A whole number from 0 to 2^53 - 1. */
export function parseCount(text: string): number | undefined {
  const count = Number(parseWhole(text) ?? -1n);
  return Number.isSafeInteger(count) && count >= 0 ? count : undefined;
}

/**
 * Decodes arbitrary bytes; `decodeURIComponent` accepts UTF-8 only. Undefined if a `%` is not followed by two
 * hexadecimal digits.
 */
export function decodePercent(text: string): Uint8Array | undefined {
  const bytes = encodeText(text);
  if (!text.includes("%")) return bytes;
  if (/%(?![\da-f]{2})/i.test(text)) return undefined;
  const decode = (_: string, digits: string): string => String.fromCharCode(Number.parseInt(digits, 16));
  return bytesFromLatin1(latin1FromBytes(bytes).replaceAll(/%(..)/g, decode));
}

/**
 * RFC 3339 and its relatives in ISO 8601: without seconds, or with an offset such as `+0100`. The time zone is required,
 * because otherwise the moment would depend on the server. In a query, a plus arrives as a space.
 */
const moment =
  /^(\d{4}-\d{2}-\d{2})[t ]\s*(\d{2}:\d{2})(?::(\d{2})(?:[.,](\d+))?)?\s*(?:z|utc|([+ -])(\d{2}):?([0-5]\d)?)$/i;

/** Milliseconds since 1970, from RFC 3339 or from a number. */
export function parseMomentMs(text: string): number | undefined {
  const count = parseCount(text);
  if (count !== undefined) return count;
  const [, day = "", time, second = "00", fraction = "0", sign, hours = "0", minutes = "0"] =
    moment.exec(text.trim()) ?? [];
  if (!isDay(day)) return undefined;
  const isLeapSecond = second === "60";
  const local = Date.parse(`${day}T${time}:${isLeapSecond ? "59" : second}.${fraction.slice(0, 3)}Z`);
  const offsetMs = Number(hours) * unitMs.h + Number(minutes) * unitMs.m;
  const milliseconds = local + (isLeapSecond ? 1000 : 0) - (sign === "-" ? -offsetMs : offsetMs);
  return Number.isNaN(milliseconds) || offsetMs >= unitMs.d ? undefined : milliseconds;
}

/** Whether the date exists. Parsing it is not enough, because `Date` accepts February 30 as March 2. */
function isDay(day: string): boolean {
  const milliseconds = Date.parse(`${day}T00:00:00Z`);
  return !Number.isNaN(milliseconds) && new Date(milliseconds).toISOString().startsWith(day);
}

const lifetimeNames = ["ttl", "expires_at", "lease", "keep_lease"] as const;

/** The parameters or fields as the client sent them. */
type LifetimeWords = Partial<Record<"ttl" | "expires_at" | "lease", string | undefined> & { keep_lease: boolean }>;

type Lifetime = Pick<PutOperation, "ttlMs" | "lease" | "ignoreLease">;

/** Converts a moment to a duration from `nowMs` on. Refuses a moment that has passed. */
export function lifetimeOf(words: LifetimeWords, nowMs: number, refuse: Refuse): Lifetime {
  const [name, other] = lifetimeNames.filter((given) => words[given] !== undefined && words[given] !== false);
  if (name !== undefined && other !== undefined) refuse(name, "can't be combined with", [other]);
  const { ttl = "", expires_at: expiresAt = "", lease = "" } = words;
  const none = { ttlMs: 0, lease: noLease, ignoreLease: words.keep_lease === true };
  if (name === "ttl") return { ...none, ttlMs: ttlMsOf(ttl, refuse) };
  if (name === "expires_at") return { ...none, ttlMs: remainingMs(expiresAt, nowMs, refuse) };
  return name === "lease" ? { ...none, lease: parseLease(lease) ?? refuse("lease", "must be a lease id") } : none;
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
  const isInSeconds = parseCount(text) !== undefined && atMs * 1000 > nowMs && atMs < nowMs / 100;
  if (ttlMs <= 0) refuse("expires_at", isInSeconds ? "is in seconds, but must be in milliseconds" : "is in the past");
  return ttlMs <= maxTtlMs ? ttlMs : refuse("expires_at", "is too far in the future");
}
