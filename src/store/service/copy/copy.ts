/**
 * The pages of a copy or a move: first the keys, then the results of `once`, limits and receipts of their prefix.
 *
 * Those results are the companions of the prefix. If they stayed behind, work that has run under the old prefix could
 * run again under the new one.
 */

import { equalBytes } from "../../../support/bytes/compare.ts";
import { companionPrefix, companionRoots, isCompanionPrefix } from "../../model/companions.ts";
import { listQuery } from "../../model/operations.ts";
import { Deadline } from "../../../support/time/time.ts";
import { ApiError, returning } from "../../../group/base/errors.ts";
import type { IdempotencyKey } from "../idempotency.ts";
import { StoreClient, type StoreOutcome } from "../store.ts";
import { copyPage, type Tally, tallyOf } from "./copy-page.ts";
import { type Copy, maxCopiedKeys, planPage } from "./plan.ts";
import { refuseEarlierRights } from "./revert.ts";
import type { ErrorMessage } from "../../../group/base/advice.ts";

/** The outcome of one page. Its counts do not include companions. */
type PageOutcome = Tally & Pick<StoreOutcome<"txn">, "revision" | "position"> & { readonly warning?: ErrorMessage };

/**
 * Errors in the copy of the companions that become warnings. The keys have their new names by then, and a repetition
 * would not help.
 */
const refusals = [
  "forbidden",
  "quota_exceeded",
  "store_full",
  "invalid_key",
  "compacted",
  "precondition_failed",
] as const;

export async function nextPage(store: StoreClient, copy: Copy, once: IdempotencyKey | null): Promise<PageOutcome> {
  if (copy.revision > 0) refuseEarlierRights(store);
  const deadline = new Deadline(store.target.timeoutMs);
  const companions = companionsOf(copy);
  const begun = companions.findIndex(
    ({ from }) => copy.after !== null && equalBytes(copy.after.subarray(0, from.length), from),
  );
  if (begun >= 0) {
    const { revision, position } = await store.query(
      "list",
      listQuery({ prefix: copy.from, limit: 1, keysOnly: true }),
    );
    const carried = await carry(store.withTimeout(deadline.timeoutMs), companions.slice(begun), copy.after);
    return { copied: 0, skipped: 0, expired: 0, next: null, revision, position, ...carried };
  }
  const existing = (await movesOntoCopies(store, copy)) ? "replace" : copy.existing;
  const { txn, revision, position } = await copyPage(store, { ...copy, existing }, once);
  const page = { ...tallyOf(txn), revision, position };
  if (companions[0] === undefined || page.next !== null) return page;
  const carried = await carry(store.withTimeout(deadline.timeoutMs), companions, null).catch(returning());
  // The page of keys has taken effect, so an error with the companions is not thrown. The cursor then points at the
  // companions, and the next request tries them again.
  return { ...page, ...(carried instanceof ApiError ? { next: companions[0].from } : carried) };
}

/**
 * Returns the copies that carry the companions of a prefix along. A late call may still use the old name, and the new
 * name may have results of its own. Neither may run its work twice, so even a move deletes and replaces no companion.
 * That also makes a page safe to repeat.
 */
function companionsOf(copy: Copy): Copy[] {
  return companionRoots.flatMap((root) => {
    const [from, to] = [companionPrefix(copy.from, root), companionPrefix(copy.to, root)];
    if (!copy.isPrefix || from === null || to === null || equalBytes(from, to)) return [];
    return { ...copy, from, to, after: null, moves: false, existing: "skip" };
  });
}

/** Copies the next page of the first of these prefixes, and continues with the others if that was its last one. */
async function carry(
  store: StoreClient,
  [companions, ...later]: readonly Copy[],
  after: Uint8Array | null,
): Promise<Partial<PageOutcome>> {
  if (companions === undefined) return {};
  const { from: prefix, revision } = companions;
  // A caller that may not copy the companions should get a warning only if some exist. So they are first looked up with
  // all rights.
  const outcome = await new StoreClient(store.cluster, { ...store.target, access: undefined })
    .query("list", listQuery({ prefix, after, revision, limit: 1, keysOnly: true }))
    .then(({ items }) => (items.length === 0 ? null : copyPage(store, { ...companions, after }, null)))
    .catch(returning(...refusals));
  if (outcome instanceof ApiError) {
    const risk = "Results of once, limits and receipts may be missing under the new prefix.";
    return { warning: (advice) => `${risk} ${outcome.messageIn(advice)}` };
  }
  const page = outcome === null ? { next: null } : { next: tallyOf(outcome.txn).next, position: outcome.position };
  return page.next === null ? { ...page, ...(await carry(store, later, null)) } : page;
}

/**
 * Whether this moves companions onto their own copies. A caller may move a prefix, which copies its companions, and
 * then move the companions explicitly. Their new names are taken by then, which must not make that move fail.
 */
async function movesOntoCopies(store: StoreClient, copy: Copy): Promise<boolean> {
  if (!copy.moves || !copy.isPrefix || copy.existing !== "refuse" || !isCompanionPrefix(copy.from)) return false;
  const plan = await planPage(() => store, { ...copy, moves: false }, maxCopiedKeys).catch(returning());
  return !(plan instanceof ApiError);
}
