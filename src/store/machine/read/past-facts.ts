/** Reads when revisions were committed, and which leases keys had at them. */

import { type LeaseId, noLease } from "../../model/model.ts";
import type { KeyAtRevision, LeaseTerms, RevisionTime } from "../../model/query-model.ts";
import { windowMsOf } from "../../model/rate-window.ts";
import { exists } from "../mvcc/key-state.ts";
import { latin1FromBytes } from "../../model/key-text.ts";
import { lookUpWork, type Pace, type Steps } from "../steps.ts";
import type { StoreParts } from "../store-parts.ts";

/** The work of finding one lease or one time, which takes a few statements of its own. */
const factWork = 4 * lookUpWork;

/**
 * In the order of the keys. Null if a key did not exist or had no lease, or if its lease was not kept.
 *
 * @param isThen whether to leave out the renewals after each revision
 */
export function* leaseSteps(
  parts: StoreParts,
  keys: readonly KeyAtRevision[],
  pace: Pace,
  isThen: boolean,
): Steps<(LeaseTerms | null)[]> {
  const found: (LeaseTerms | null)[] = [];
  for (const key of keys) {
    if (pace.endsStep()) yield;
    const [id, terms] = leaseOf(parts, key) ?? [noLease, null];
    found.push(isThen && terms !== null ? parts.pastRenewals.at(id, key.revision, terms) : terms);
    pace.spend(factWork);
  }
  return found;
}

function leaseOf(
  { index, history, pastLeases }: StoreParts,
  { key, revision }: KeyAtRevision,
): readonly [LeaseId, LeaseTerms | null] | null {
  const newest = index.newest(latin1FromBytes(key));
  if (newest === undefined) return null;
  if (newest.modRevision <= revision) return exists(newest) ? [newest.lease, pastLeases.of(newest, false)] : null;
  const { unwritten } = newest;
  if (unwritten !== undefined && unwritten.modRevision <= revision) {
    return [unwritten.lease, pastLeases.ofUnwritten(unwritten)];
  }
  const state = history.statesAt([newest.position], revision).get(newest.position);
  if (!exists(state) || state.lease === noLease) return null;
  const [kept, ttlMs] = [pastLeases.of(state, true), windowMsOf(key)];
  if (kept !== null || ttlMs === undefined) return [state.lease, kept];
  // The command of a rate limit stores no past leases, so one is derived for its key. All calls that the row counts end
  // within one window after it was written.
  return [state.lease, { ttlMs, expiresAtMs: (history.after(state.position - 1)?.time_ms ?? 0) + ttlMs, isOwn: true }];
}

/** The first revisions with changes from `first` to `last`. */
export function* timeSteps(
  { history, meta }: StoreParts,
  [first, last]: readonly [number, number],
  limit: number,
  pace: Pace,
): Steps<RevisionTime[]> {
  const times: RevisionTime[] = [];
  let row = history.after(history.firstPosition(first, meta) - 1);
  while (row !== null && row.revision <= last && times.length < limit) {
    const { position, revision, time_ms: timeMs } = row;
    times.push({ revision, timeMs });
    pace.spend(factWork);
    if (pace.endsStep()) yield;
    row = history.after(position);
    if (row?.revision === revision) row = history.after(history.firstPosition(revision + 1, meta) - 1);
  }
  return times;
}
