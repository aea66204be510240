/**
 * Tells from a group's history whether only a restore has written to it since that restore began.
 *
 * Suppose that a restore of revision 900 begins at revision 902 and crashes, so that it can't record where it stopped.
 * The newest backup has revision 905. If the revisions 903 to 905 have only put keys as they were at 900, then finishing
 * the restore loses nothing, whichever program wrote them. Any other put, and any deletion, may be the application's.
 */

import { compareBytes, equalBytes } from "../../bytes/compare.ts";
import { ignoring } from "../../cluster/base/errors.ts";
import type { StoreClient } from "../../cluster/store/store.ts";
import { openWatch } from "../../cluster/watch/store-watch.ts";
import { companionPrefixes } from "../../kv/companions.ts";
import type { Item } from "../../kv/model.ts";
import { allKeys } from "../../kv/operations.ts";
import { digestOf, hasPrefix, recordsIn, type StoredRecord } from "../../kv/restore-records.ts";
import { pagesOf } from "../export/export.ts";

/** Only a progress message ends the changes if the last revisions have no events. */
const progressMs = 1000;

/** Returns false if the history does not reach back far enough. */
export async function hasOnlyOwnWrites(
  store: StoreClient,
  prefix: Uint8Array,
  restore: StoredRecord<"unfinished">,
  last: number,
): Promise<boolean> {
  const { settings } = (await store.cluster.leaderStatus(store.target)).status;
  // A restore records the revisions that it undoes. Without that record there were none.
  const undone = recordsIn(settings?.marks, "rollback").find(
    (one) => one.prefix === restore.prefix && one.first === restore.revision + 1,
  );
  const first = (undone?.last ?? restore.revision) + 1;
  if (first > last) return true;
  const same = onlyRepeat(store, [prefix, ...companionPrefixes(prefix)].map(digestOf), restore.revision, first, last);
  return (await same.catch(ignoring("compacted", "forbidden"))) === true;
}

/** Whether all changes of the prefixes in `first..last` have put keys as they were at a revision. */
async function onlyRepeat(
  store: StoreClient,
  prefixes: readonly number[],
  revision: number,
  first: number,
  last: number,
): Promise<boolean> {
  const from = { revision: first, events: 0 };
  const watch = await openWatch(store.cluster, store.target, { ...allKeys, from, progressMs });
  try {
    for (let reached = 0; reached < last;) {
      const message = await watch.next();
      if (message === undefined || message.type === "canceled") return false;
      const events = (message.type === "events" ? message.events : []).filter(
        ({ item }) => item.modRevision <= last && prefixes.some((digest) => hasPrefix(item.key, digest)),
      );
      if (events.some(({ type }) => type === "delete")) return false;
      const items = events.map(({ item }) => item);
      if (!(await wereStored(store, items, revision))) return false;
      // The id of an incomplete revision has the number of its events after a dot.
      reached = watch.id.includes(".") ? Number.parseInt(watch.id, 10) - 1 : Number(watch.id);
    }
    return true;
  } finally {
    await watch.close();
  }
}

/** A restore writes in the order of the keys, so one short list covers its items. */
async function wereStored(store: StoreClient, items: readonly Item[], revision: number): Promise<boolean> {
  const open = items.toSorted((one, other) => compareBytes(other.key, one.key));
  const start = open.at(-1)?.key;
  if (start === undefined) return true;
  for await (const page of pagesOf(store, new Uint8Array(0), { revision, start })) {
    for (const stored of page) {
      for (let item = open.at(-1); item && compareBytes(item.key, stored.key) <= 0; item = open.at(-1)) {
        if (!isSame(item, stored)) return false;
        open.pop();
      }
    }
    if (open.length === 0) return true;
  }
  return false;
}

function isSame(one: Item, other: Item): boolean {
  if (one.value === null || other.value === null) return false;
  const hasSameProperties = one.contentType === other.contentType && one.metadata === other.metadata;
  return hasSameProperties && equalBytes(one.key, other.key) && equalBytes(one.value, other.value);
}
