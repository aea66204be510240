/**
 * Refuses to write the keys of a past revision if that would compact the revision before all of them are stored.
 *
 * Suppose that a prefix was deleted by accident, and an operator copies it back from an earlier revision. The history
 * has the only copy of those keys. The copy itself adds bytes and revisions, and a store that gets short of space, or
 * exceeds its retention, compacts its history. The later pages would then be lost. So copies and reverts first estimate
 * their growth here.
 */

import { minStoreBytes } from "../../../support/settings/env.ts";
import { readHistoryLimit, retentionOf } from "../../model/retention.ts";
import { maxPageItems } from "../../model/limits.ts";
import { keysWithPrefix, listQuery, rangeOperation } from "../../model/operations.ts";
import { fullAt, shortAt } from "../../../node/protocol/calls.ts";
import { foundIn } from "../answers.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { reportGroup } from "../../../group/administration/node-status.ts";
import type { StoreClient } from "../store.ts";
import { type Copy, maxCopiedKeys, maxPageBytes, pageBytesOf, type TimedStore } from "./plan.ts";

/**
 * The most keys whose sizes are read, so that the check fits into one request. Further keys count with the mean size of
 * these.
 */
const maxMeasuredKeys = 20 * maxPageItems;
/**
 * A restore can make the revisions skip numbers, which must not count as history. This is the most revisions that are
 * read to find such gaps. Beyond them, each number counts as a revision.
 */
const maxCountedRevisions = 20 * maxPageItems;
/** The bytes that a copied key adds in the rows of the history, the index, the leases and the remembered result. */
const rowBytes = 200;
/**
 * The factor by which the database grows for each byte written. The state and the log each store the key, in pages that
 * are not full.
 */
const storedCopies = 2.25;

/**
 * A smaller write needs no check. It can't take even the smallest store from `shortAt`, where the store is short of
 * space and compacts its history, to `fullAt`, where it refuses writes.
 */
const minFillingBytes = ((fullAt - shortAt) * minStoreBytes) / storedCopies;

/**
 * Throws `store_full` if a single write of past keys may not fit. The leader would compact the history for such a
 * write, and might then refuse it all the same. A store that is already short of space loses its history in any case,
 * so its writes are let through.
 */
export async function refuseFillingWrite({ cluster, target }: StoreClient, keys: number, bytes: number): Promise<void> {
  if (bytes + rowBytes * keys < minFillingBytes) return;
  const { statuses } = await reportGroup(cluster, target);
  const sizes = statuses.map(({ store }) => store);
  const reaches = (share: number, moreBytes: number): boolean =>
    sizes.some((size) => size.bytes + moreBytes >= share * size.limit);
  if (reaches(shortAt, 0) || !reaches(fullAt, storedCopies * bytes + rowBytes * keys)) return;
  throw new ApiError(
    "store_full",
    "This write may not fit beside the history, which may have the only copy of its keys. " +
      "Read them at their revision and write them again, or raise the group's max_bytes.",
  );
}

/**
 * Throws if the writes of a copy could make the store compact the revision that the copy reads. It is called before the
 * first of several pages, because the history may have the only copy of those keys.
 */
export async function refuseLossOfSource(store: TimedStore, copy: Copy): Promise<void> {
  const { cluster, target } = store();
  const [{ statuses, newest }, { keys, bytes, revision }] = await Promise.all([
    reportGroup(cluster, target),
    measure(store, copy),
  ]);
  const addedBytes = storedCopies * bytes + rowBytes * keys;
  if (statuses.some(({ store: size }) => size.bytes + addedBytes >= shortAt * size.limit)) {
    throw refusal(copy, `fill the store beyond ${100 * shortAt}%`, "max_bytes");
  }
  const retention = retentionOf(newest?.status.settings ?? {}, readHistoryLimit(target.env));
  // An upper bound for the number of pages. A page that ends because of its size has, together with the next page, more
  // than `maxPageBytes`.
  const pages = Math.ceil(keys / maxCopiedKeys + (2 * bytes) / maxPageBytes);
  if (retention.kind === "revisions" && (await exceeds(store, [copy.revision, revision], pages, retention.revisions))) {
    throw refusal(copy, `exceed the history of ${retention.revisions} revisions`, "keep_revisions");
  }
}

/**
 * Whether the revisions after `first`, with those of the pages, are more than the history keeps. A restore from another group
 * skips to a number of 16 digits. The compaction never counts a skip that is longer than the history, so this does not either.
 */
async function exceeds(
  store: TimedStore,
  [first, present]: readonly [number, number],
  pages: number,
  kept: number,
): Promise<boolean> {
  let count = present - first + pages;
  for (let [last, read] = [first, 0]; count > kept && last < present && read < maxCountedRevisions;) {
    const found = foundIn("times", await store().ask({ kind: "times", first: last + 1, limit: maxPageItems }));
    for (const { revision } of found.times.length > 0 ? found.times : [{ revision: present + 1 }]) {
      const skipped = Math.min(revision - 1, present) - last;
      if (skipped > kept) count -= skipped;
      [last, read] = [revision, read + 1];
    }
  }
  return count > kept;
}

/** Counts the keys of a copy, and estimates their bytes. The returned `revision` is the store's present one. */
async function measure(store: TimedStore, copy: Copy): Promise<{ keys: number; bytes: number; revision: number }> {
  const { from: prefix, revision } = copy;
  const counted = await store().range(rangeOperation({ ...keysWithPrefix(prefix), countOnly: true, revision }));
  let [measured, bytes] = [0, 0];
  let after: Uint8Array | null = null;
  do {
    const query = listQuery({ prefix, after, limit: maxPageItems, keysOnly: true, revision });
    const { items, next } = await store().query("list", query);
    measured += items.length;
    for (const item of items) bytes += pageBytesOf(item, copy.to);
    after = next;
  } while (after !== null && measured < maxMeasuredKeys);
  const keys = counted.range.count;
  return { keys, bytes: (bytes * keys) / measured, revision: counted.revision };
}

function refusal({ revision }: Copy, effect: string, setting: string): ApiError {
  return new ApiError(
    "precondition_failed",
    `This copy could ${effect}, which would compact revision ${revision} before all keys are read. ` +
      `Back up the prefix at that revision to a file and restore the file, or raise the group's ${setting}.`,
    { facts: { setting } },
  );
}
