/** Refuses the copy of a past revision whose own writes would compact that revision before its last page. */

import { readHistoryLimit, retentionOf } from "../../env.ts";
import { maxPageItems } from "../../kv/limits.ts";
import { keysWithPrefix, listQuery, rangeOperation } from "../../kv/operations.ts";
import { shortAt } from "../../protocol/calls.ts";
import { ApiError } from "../errors.ts";
import { reportGroup } from "../routing/node-status.ts";
import { type Copy, maxCopiedKeys, maxPageBytes, pageBytesOf, type TimedStore } from "./plan.ts";

/** The keys after so many count with the mean size of those before, so that the check fits into one request. */
const maxMeasuredKeys = 20 * maxPageItems;
/** The rows of a key in the history, the index, the leases and the remembered result. */
const rowBytes = 200;
/** The state and the log each store a key, in pages of the database that are not full. */
const storedCopies = 2.25;

/** Called before the first of several pages. The history may have the only copy of these keys. */
export async function refuseLossOfSource(store: TimedStore, copy: Copy): Promise<void> {
  const { cluster, target } = store();
  const [{ statuses, newest }, { keys, bytes, revision }] = await Promise.all([
    reportGroup(cluster, target),
    measure(store, copy),
  ]);
  const addedBytes = storedCopies * bytes + rowBytes * keys;
  if (statuses.some(({ store: size }) => size !== undefined && size.bytes + addedBytes >= shortAt * size.limit)) {
    throw refusal(copy, `fill the store beyond ${100 * shortAt}%`, "max_bytes");
  }
  const retention = retentionOf(newest?.status.settings ?? {}) ?? readHistoryLimit(target.env);
  // Any two pages in a row that end by their size have more bytes than one may have.
  const pages = Math.ceil(keys / maxCopiedKeys + (2 * bytes) / maxPageBytes);
  if (retention.kind === "revisions" && revision + pages - copy.revision > retention.revisions) {
    throw refusal(copy, `exceed the history of ${retention.revisions} revisions`, "keep_revisions");
  }
}

/** `revision` is the present one. */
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
  );
}
