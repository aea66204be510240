/**
 * Finds out whether the keys of a group have changed since a revision.
 *
 * Suppose that `acme/` is restored into another group from a backup at revision 100, while the source has reached
 * revision 140. The operator needs a warning if the copy lacks later changes. The two revisions alone do not show that,
 * because all 40 writes may be another tenant's. Nor is it enough to look for keys that were written after 100, because
 * a key that was deleted at 120 is no longer listed.
 *
 * So the keys at both revisions are listed side by side. A key that was written after 100 is a change. A key that is
 * gone is a change too, unless its TTL has run out: otherwise every group with short-lived keys would always get the
 * warning.
 */

import { equalBytes } from "../../../support/bytes/compare.ts";
import { ignoring } from "../../../group/base/errors.ts";
import { hasEndedEarly } from "../../service/past-lifetimes.ts";
import type { StoreClient } from "../../service/store.ts";
import { companionPrefixes } from "../../model/companions.ts";
import type { Item } from "../../model/model.ts";
import { askLeader } from "../archive/present.ts";
import { pagesOf } from "../export/export.ts";

/** Compares a prefix and its private keys at two revisions. An expiry is no change, because the key's copy expires too. */
export async function hasChanged(store: StoreClient, prefix: Uint8Array, from: number, to: number): Promise<boolean> {
  for (const one of to > from ? [prefix, ...companionPrefixes(prefix)] : []) {
    // Without the history, a deletion can't be ruled out.
    if ((await differs(store, one, from, to).catch(ignoring("compacted"))) !== false) return true;
  }
  return false;
}

async function differs(store: StoreClient, prefix: Uint8Array, from: number, to: number): Promise<boolean> {
  const ask = askLeader(store.cluster, store.target);
  const later = itemsIn(pagesOf(store, prefix, { revision: to, keysOnly: true }));
  let { value: next } = await later.next();
  for await (const items of pagesOf(store, prefix, { revision: from, keysOnly: true })) {
    const gone: Item[] = [];
    for (const item of items) {
      if (next !== undefined && next.modRevision > from) return true;
      if (next !== undefined && equalBytes(next.key, item.key)) ({ value: next } = await later.next());
      else gone.push(item);
    }
    if (await hasEndedEarly(ask, gone, from)) return true;
  }
  return next !== undefined;
}

async function* itemsIn(pages: AsyncIterable<readonly Item[]>): AsyncGenerator<Item, undefined> {
  for await (const items of pages) yield* items;
}
