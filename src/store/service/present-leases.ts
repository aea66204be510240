/** Reads the present terms of leases in place of the past ones, which stores before 0.3.0 have not kept. */

import type { LeaseId } from "../model/model.ts";
import type { LeaseTerms } from "../model/query-model.ts";
import { mapInLanes } from "../../support/memory/lanes.ts";
import { type Ask, foundIn } from "./answers.ts";
import { hasCode } from "../../group/base/errors.ts";

/** How many leases are read at the same time. */
const together = 64;

/** Null for a lease that has ended. */
export async function readPresentTerms(
  ask: Ask,
  ids: readonly LeaseId[],
  nowMs: number,
): Promise<Map<LeaseId, LeaseTerms | null>> {
  const present = new Map<LeaseId, LeaseTerms | null>();
  await mapInLanes(ids, async (id) => present.set(id, await readPresentLease(ask, id, nowMs)), {
    maxLanes: together,
  });
  return present;
}

async function readPresentLease(ask: Ask, id: LeaseId, nowMs: number, withKeys = true): Promise<LeaseTerms | null> {
  try {
    const { lease, keys } = foundIn("lease", await ask({ kind: "lease", id, withKeys }));
    // The present state does not show whether a lease with one key is that key's own, or a granted one.
    const isOwn = withKeys && keys.length === 1;
    return lease && { ttlMs: lease.grantedTtlMs, expiresAtMs: nowMs + lease.remainingMs, isOwn };
  } catch (error) {
    // The lease has too many keys for an answer, or some that the reader may not see.
    if (!hasCode(error, "forbidden", "answer_too_large")) throw error;
    return withKeys ? await readPresentLease(ask, id, nowMs, false) : null;
  }
}
