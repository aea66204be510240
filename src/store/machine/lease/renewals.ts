/**
 * Distinguishes the leases that clients renew from the TTLs of plain keys.
 *
 * A group must not become quiescent while a client has to renew a lease soon, because an outage would then count as
 * time that has passed, and could end the lease. The TTL of a plain key is not renewed, so it need not keep the group
 * active.
 */

import { isWaiterKey } from "../../model/waiter-id.ts";
import type { StoreParts } from "../store-parts.ts";
import type { Lease } from "./lease.ts";

/**
 * The most leases that are checked. If this many end soon, the group stays active: the lease of a lock may come after
 * them, and their timers leave the group little idle time anyway.
 */
const maxChecked = 256;

/**
 * Whether a lease ends by this time that a client probably renews: one that was granted, that belongs to the waiter of
 * a lock or an election, or that was renewed before. In doubt it returns true, which only costs heartbeats.
 */
export function needsRenewalBy({ leases, index, history }: StoreParts, timeMs: number): boolean {
  const ending = leases.expired(timeMs, maxChecked);
  if (ending.length === maxChecked || ending.some(({ ownKey }) => ownKey === null || isWaiterKey(ownKey))) return true;
  // This also finds the waiters of 0.3.0 and earlier, whose keys `isWaiterKey` does not recognize.
  const wasRenewed = ({ ownKey, expiresAtMs, ttlMs }: Lease): boolean => {
    const state = index.get(ownKey ?? "");
    return state !== undefined && expiresAtMs - ttlMs > (history.after(state.position - 1)?.time_ms ?? 0);
  };
  return ending.some(wasRenewed);
}
