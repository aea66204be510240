/**
 * Finds out which lifetimes keys had at a revision.
 *
 * Backups, copies and reverts read keys as they were at a past revision, and must give each one the TTL that it had
 * left then. An item names only the id of its lease, which may have ended since. The store keeps the terms of such a
 * lease with the history: its TTL, and its end after the last renewal.
 */

import { maxPageItems } from "../model/limits.ts";
import { type Item, noLease } from "../model/model.ts";
import type { KeyAtRevision, LeaseTerms } from "../model/query-model.ts";
import { splitByCount } from "../../support/split.ts";
import { hasCode, ignoring } from "../../group/base/errors.ts";
import { type Ask, foundIn } from "./answers.ts";
import { readPresentTerms } from "./present-leases.ts";
import type { StoreClient } from "./store.ts";

/** How many keys one query has. With the longest keys it stays below 1 MB. */
const queryKeys = 250;
/** A key outlives its lease by less than this while the group has a leader. */
const lateExpiryMs = 5000;

/**
 * The time that a lease had left at `timeMs`, when one of its keys is known to have existed. The terms may be those of
 * another renewal than the one in force then. If they are of a later one, the result is limited to the TTL. If they
 * ended well before `timeMs`, the lease must have been renewed, and gets its whole TTL.
 */
export function leftMsAt({ ttlMs, expiresAtMs }: Omit<LeaseTerms, "isOwn">, timeMs: number): number {
  if (timeMs > expiresAtMs + lateExpiryMs) return ttlMs;
  return Math.max(1, Math.min(ttlMs, expiresAtMs - timeMs));
}

/** The cluster times between which a state has lasted. */
export type Period = readonly [fromMs: number, toMs: number];

/**
 * The time that a lease had left at the end of a period. On a quiet store, a revision can last for most of a TTL. A
 * lease that has run out by then counts from the period's beginning, because its key would otherwise not return at all.
 */
export function leftMsAfter(terms: Omit<LeaseTerms, "isOwn">, [fromMs, toMs]: Period): number {
  return leftMsAt(terms, terms.expiresAtMs > toMs ? toMs : fromMs);
}

/** Returns the period from a revision to the next one, or to the present. Revision 0 is the present. */
export async function readPeriod(ask: Ask, revision: number): Promise<Period> {
  const { times, nowMs } = foundIn("times", await ask({ kind: "times", first: revision, limit: revision && 2 }));
  if (revision === 0) return [nowMs, nowMs];
  const fromMs = times[0]?.revision === revision ? times[0].timeMs : 0;
  return [fromMs, times.find((time) => time.revision > revision)?.timeMs ?? nowMs];
}

/** Returns the cluster time of a revision, or the present cluster time for revision 0. */
export async function readTimeMs(ask: Ask, revision: number): Promise<number> {
  const limit = revision === 0 ? 0 : 1;
  const { times, nowMs } = foundIn("times", await ask({ kind: "times", first: revision, limit }));
  if (revision === 0) return nowMs;
  // A revision to which a restore has skipped has no change, and so no time. With the time 0, `leftMsAt` gives each key
  // its whole TTL.
  return times[0]?.revision === revision ? times[0].timeMs : 0;
}

/**
 * Returns the leases of the items in their order. Null for an item without one, and for a lease that ended under a release
 * before 0.3.0.
 *
 * @param revision at which the items were read. Missing: each at its own
 * @param isThen whether to leave out the renewals after that revision
 */
export async function readLeases(
  ask: Ask,
  items: readonly Item[],
  revision?: number,
  isThen = false,
): Promise<(LeaseTerms | null)[]> {
  const leased = items.filter(({ lease }) => lease !== noLease);
  const keys = leased.map(({ key, modRevision }) => ({ key, revision: revision ?? modRevision }));
  // A node of 0.10.0 refuses that query.
  const then = isThen ? await readPastLeases(ask, keys, "leasesThen").catch(ignoring("unavailable")) : undefined;
  const past = then ?? (await readPastLeases(ask, keys));
  const open = new Set(leased.flatMap(({ lease }, at) => ((past[at] ?? null) === null ? [lease] : [])));
  const nowMs = open.size === 0 ? 0 : await readTimeMs(ask, 0);
  const present = await readPresentTerms(ask, [...open], nowMs);
  let at = 0;
  return items.map(({ lease }) => (lease === noLease ? null : (past[at++] ?? present.get(lease) ?? null)));
}

/** The leases that the store has kept for keys at revisions, in their order. */
export async function readPastLeases(
  ask: Ask,
  all: readonly KeyAtRevision[],
  kind: "pastLeases" | "leasesThen" = "pastLeases",
): Promise<(LeaseTerms | null)[]> {
  const found: (LeaseTerms | null)[] = [];
  for (const keys of splitByCount(all, queryKeys)) {
    const page = foundIn("pastLeases", await ask({ kind, keys }));
    found.push(...page.leases);
  }
  return found;
}

/**
 * Whether one of the items in `gone` may have ended before its lease. The items existed at `revision`, and no longer
 * exist. Returns false if each has lasted until the end of the lease that it had then.
 */
export async function hasEndedEarly(ask: Ask, gone: readonly Item[], revision: number): Promise<boolean> {
  const leases = await readLeases(ask, gone, revision);
  if (leases.includes(null)) return true;
  const ends = gone
    .map(({ key }, at) => ({ key, revision, expiresAtMs: leases[at]?.expiresAtMs ?? 0 }))
    .toSorted((one, other) => one.expiresAtMs - other.expiresAtMs);
  // Each key moves on to the last revision before the end of its lease, at which it must still have that lease.
  for (let [last, at] = [revision, 0]; at < ends.length;) {
    const found = foundIn("times", await ask({ kind: "times", first: last, limit: maxPageItems }));
    const times = found.times.filter((time) => time.revision > last);
    if (times.length === 0) return true;
    for (const time of times) {
      for (let end = ends[at]; end && end.expiresAtMs <= time.timeMs; end = ends[(at += 1)]) end.revision = last;
      last = time.revision;
    }
  }
  const kept = await readPastLeases(ask, ends);
  return ends.some(({ expiresAtMs }, at) => kept[at]?.expiresAtMs !== expiresAtMs);
}

/** Whether the granted lease of an item still exists, and the caller may add a key to it. */
export async function mayJoin(store: StoreClient, { lease: id, modRevision }: Item): Promise<boolean> {
  // A caller may list the keys of a lease if it may use the lease.
  const withKeys = (store.target.access?.writes ?? null) !== null;
  try {
    if ((await store.query("lease", { kind: "lease", id, withKeys })).lease === null) return false;
    const grant = foundIn("leaseGrant", await store.ask({ kind: "leaseGrant", id }));
    // An id can be chosen again after its lease has ended.
    return (grant.grantRevision ?? modRevision) < modRevision;
  } catch (error) {
    if (hasCode(error, "forbidden", "answer_too_large")) return false;
    throw error;
  }
}
