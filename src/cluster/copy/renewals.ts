/** Gives moved keys the renewals that their leases got between the plan and the move. */

import { maxGetKeys } from "../../kv/limits.ts";
import type { TxnOperation } from "../../kv/model.ts";
import { keyHas, putOperation, single } from "../../kv/operations.ts";
import { encodeQuery } from "../../kv/query-codec.ts";
import { ignoring } from "../errors.ts";
import { emptyTxn } from "../store/idempotency.ts";
import { type Ask, leftMsAt, readLeases, readTimeMs } from "../store/past-lifetimes.ts";
import type { StoreClient } from "../store/store.ts";
import type { Plan } from "./plan.ts";

/**
 * A renewal has no revision, so no compare of the move sees it. But the history has each lease as it was when the move ended it.
 *
 * @param revision of the move
 */
export async function applyRenewals(store: StoreClient, plan: Plan, revision: number): Promise<void> {
  const steps = plan.steps.flatMap((step) => (step.kind === "put" && step.expiresAtMs !== undefined ? [step] : []));
  if (steps.length === 0) return;
  const ask: Ask = (query) => store.cluster.query(store.target, encodeQuery(query));
  const sources = steps.map(({ source }) => source);
  // A full store gives up its history at once. The move has taken effect all the same.
  const leases = await readLeases(ask, sources, plan.revision).catch(ignoring("compacted"));
  const renewed = steps.flatMap(({ put, expiresAtMs = 0 }, at) => {
    const terms = leases?.[at] ?? null;
    return terms !== null && terms.expiresAtMs > expiresAtMs ? [{ key: put.key, terms }] : [];
  });
  if (renewed.length === 0) return;
  const nowMs = await readTimeMs(ask, 0);
  const puts = renewed.map(({ key, terms }): TxnOperation => {
    const put = putOperation({ key, value: new Uint8Array(0), ignoreValue: true, ttlMs: leftMsAt(terms, nowMs) });
    return { ...single(put), compares: [keyHas(key, "mod", revision)] };
  });
  for (let from = 0; from < puts.length; from += maxGetKeys) {
    await store.txn({ ...emptyTxn, success: puts.slice(from, from + maxGetKeys) }, { harmless: true });
  }
}
