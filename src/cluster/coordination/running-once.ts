/**
 * Recognizes the calls with which a client keeps the claim of a running `once`, and stores its result.
 *
 * A closed store serves them. The work can't be taken back, so without its result it would run again after the maintenance.
 */

import { equalBytes } from "../../bytes/compare.ts";
import { type LeaseId, noLease, type TxnOperation } from "../../kv/model.ts";
import { privateKindOf } from "../../kv/private-keys.ts";
import { ignoring } from "../base/errors.ts";
import type { StoreClient } from "../store/store.ts";

const isOfOnce = (key: Uint8Array): boolean => privateKindOf({ key }) === "result";

/** Whether the transaction does nothing but replace a claim, and only while that has the caller's lease. */
export function storesResult({ compares, success, failure }: TxnOperation): boolean {
  const [[held], [put]] = [compares, success];
  if (compares.length !== 1 || success.length !== 1 || failure.length > 0 || put?.kind !== "put") return false;
  if (held?.target !== "lease" || held.result !== "equal" || held.operand === noLease) return false;
  return held.rangeEnd === null && equalBytes(held.key, put.key) && isOfOnce(put.key);
}

/** Any other lease must end in a closed store. After a move, its holder would otherwise go on beside one in the new deployment. */
export async function holdsClaim(store: StoreClient, id: LeaseId): Promise<boolean> {
  const query = store.query("lease", { kind: "lease", id, withKeys: true });
  return (await query.catch(ignoring("forbidden", "group_not_found", "group_deleted")))?.keys.some(isOfOnce) === true;
}
