/**
 * Recognizes the calls with which a client keeps the claim of a running `once`, and stores its result.
 *
 * The client's `once` runs some work a single time. Meanwhile it has a claim, a private key with a lease, which it then
 * replaces by the result. During `RAFT_MAINTENANCE` the store is closed, but still serves these two calls. The work
 * can't be taken back, so without its result it would run again after the maintenance.
 */

import { equalBytes } from "../../../support/bytes/compare.ts";
import { type LeaseId, noLease, type TxnOperation } from "../../model/model.ts";
import { privateKindOf } from "../../model/private-keys.ts";
import { ignoring } from "../../../group/base/errors.ts";
import type { StoreClient } from "../store.ts";

const isOfOnce = (key: Uint8Array): boolean => privateKindOf({ key }) === "result";

/** Whether the transaction does nothing but replace a claim, and only while that has the caller's lease. */
export function storesResult({ compares, success, failure }: TxnOperation): boolean {
  const [[held], [put]] = [compares, success];
  if (compares.length !== 1 || success.length !== 1 || failure.length > 0 || put?.kind !== "put") return false;
  if (held?.target !== "lease" || held.result !== "equal" || held.operand === noLease) return false;
  return held.rangeEnd === null && equalBytes(held.key, put.key) && isOfOnce(put.key);
}

/**
 * Whether the lease has such a claim. Any other lease must expire in a closed store. Otherwise, after a move, its
 * holder would go on beside a holder in the new deployment.
 */
export async function holdsClaim(store: StoreClient, id: LeaseId): Promise<boolean> {
  const query = store.query("lease", { kind: "lease", id, withKeys: true });
  return (await query.catch(ignoring("forbidden", "group_not_found", "group_deleted")))?.keys.some(isOfOnce) === true;
}
