/** The pages of a copy or a move: first the keys, then the results of `once`, limits and receipts of their prefix. */

import { equalBytes } from "../../bytes/compare.ts";
import { companionPrefix, isCompanionPrefix } from "../../kv/companions.ts";
import { listQuery } from "../../kv/operations.ts";
import { Deadline } from "../../support/time.ts";
import { ApiError, returning } from "../errors.ts";
import type { IdempotencyKey } from "../store/idempotency.ts";
import type { StoreClient, StoreOutcome } from "../store/store.ts";
import { copyPage, type Tally, tallyOf } from "./copy-page.ts";
import { type Copy, maxCopiedKeys, planPage } from "./plan.ts";

/** The counts leave out companions. */
type Page = Tally & Pick<StoreOutcome<"txn">, "revision" | "position"> & { readonly warning?: string };

/** The keys have their new names by then, and a repetition would not help. So these are only warnings. */
const refusals = [
  "forbidden",
  "quota_exceeded",
  "store_full",
  "invalid_key",
  "compacted",
  "precondition_failed",
] as const;

export async function nextPage(store: StoreClient, copy: Copy, once: IdempotencyKey | null): Promise<Page> {
  const deadline = new Deadline(store.target.timeoutMs);
  const companions = companionsOf(copy);
  if (companions !== null && copy.after !== null && !equalBytes(copy.after.subarray(0, copy.from.length), copy.from)) {
    const { revision, position } = await store.query(
      "list",
      listQuery({ prefix: copy.from, limit: 1, keysOnly: true }),
    );
    const carried = await carry(store.withTimeout(deadline.timeoutMs), { ...companions, after: copy.after });
    return { copied: 0, skipped: 0, expired: 0, next: null, revision, position, ...carried };
  }
  const existing = (await movesOntoCopies(store, copy)) ? "replace" : copy.existing;
  const { txn, revision, position } = await copyPage(store, { ...copy, existing }, once);
  const page = { ...tallyOf(txn), revision, position };
  if (companions === null || page.next !== null) return page;
  const carried = await carry(store.withTimeout(deadline.timeoutMs), companions).catch(returning());
  // This page has taken effect, so the next request tries again.
  return { ...page, ...(carried instanceof ApiError ? { next: companions.from } : carried) };
}

/**
 * A late call may still use the old name, and the new name may have results of its own. Neither may run its work twice, so even a
 * move deletes and replaces no companion. That also makes a page safe to repeat.
 */
function companionsOf(copy: Copy): Copy | null {
  const [from, to] = [companionPrefix(copy.from), companionPrefix(copy.to)];
  if (!copy.isPrefix || from === null || to === null || equalBytes(from, to)) return null;
  return { ...copy, from, to, after: null, moves: false, existing: "skip", isOfCompanions: true };
}

async function carry(store: StoreClient, companions: Copy): Promise<Partial<Page>> {
  const { from: prefix, after, revision } = companions;
  const outcome = await store
    .query("list", listQuery({ prefix, after, revision, limit: 1, keysOnly: true }))
    .then(({ items }) => (items.length === 0 ? null : copyPage(store, companions, null)))
    .catch(returning(...refusals));
  if (outcome instanceof ApiError) {
    return { warning: `Results of once, limits and receipts may be missing under the new prefix. ${outcome.message}` };
  }
  return outcome === null ? {} : { next: tallyOf(outcome.txn).next, position: outcome.position };
}

/** A caller may move the companions itself after their keys. The copies that came along with those must not stop it. */
async function movesOntoCopies(store: StoreClient, copy: Copy): Promise<boolean> {
  if (!copy.moves || !copy.isPrefix || copy.existing !== "refuse" || !isCompanionPrefix(copy.from)) return false;
  const plan = await planPage(() => store, { ...copy, moves: false }, maxCopiedKeys).catch(returning());
  return !(plan instanceof ApiError);
}
