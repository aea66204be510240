/**
 * Answers a range that is too large for one response of a node: page by page at one revision, as one JSON document.
 *
 * etcd has no paging by size: a client such as Kubernetes may ask for a whole prefix, and expects one response. A node
 * returns at most 8 MiB, so `largeRange` takes over after `answer_too_large`. A first query, the "outline", fixes the
 * revision and the count. For a range in the order of its keys, the pages are then simply listed. For any other order,
 * the outline also has the sorted keys, and their values are read page by page.
 */

import { outOfMemory, RequestMemory } from "../../http/body/request-memory.ts";
import { decodeParts, encodeParts } from "../../../support/bytes/parts.ts";
import type { Found } from "../../service/answers.ts";
import { outcomeIn, type ReadOptions } from "../../service/store.ts";
import { notUnderstood } from "../../../group/base/errors.ts";
import { maxKeyBytes, maxPageItems, maxPageValueBytes, maxResponseBytes } from "../../model/limits.ts";
import type { Item, RangeOperation } from "../../model/model.ts";
import type { ListQuery } from "../../model/query-model.ts";
import { rangeOperation, single } from "../../model/operations.ts";
import { bytesFromLatin1, keyRange, prefixEnd } from "../../model/key-text.ts";
import { isolate, smallBytes } from "../../../support/memory/memory.ts";
import { type Call, header } from "../call.ts";
import { writeMessage } from "../message-json.ts";
import { keyValue, rangeResponse } from "../messages.ts";
import { keyValueOf } from "../operations.ts";

/**
 * Yields the items of a range page by page. The generator's return value is whether the request's `limit` has cut off
 * further items.
 */
type Pages = AsyncGenerator<readonly Item[], boolean>;

const none = new Uint8Array(0);
const encoder = new TextEncoder();

/**
 * Reads the next page when the client has taken the last one. A failure after the first page, such as a compaction beyond
 * the revision, breaks the response off. It is then not valid JSON, so no client takes it for the whole range.
 *
 * @param read answers the first query, which determines the revision
 */
export async function largeRange(
  call: Call,
  operation: RangeOperation,
  read: (operation: RangeOperation) => Promise<Found<"range">>,
  isSerializable: boolean,
): Promise<ReadableStream<Uint8Array>> {
  const isByKey = operation.sortTarget === "key";
  const outline = await read(isByKey ? { ...operation, countOnly: true } : { ...operation, keysOnly: true });
  const pinned = { ...operation, revision: operation.revision || outline.revision };
  // Another node may not have this revision yet.
  const bounds = { minIndex: Number(outline.position.index) };
  const options: ReadOptions = isSerializable ? { consistency: "stale", bounds } : {};
  const pages = isByKey ? listedPages(call, pinned, options) : sortedPages(call, pinned, packed(outline), options);
  const start = writeMessage(rangeResponse, { header: header(call, outline) }).slice(0, -1);
  const parts = documentOf(start, pages, outline.range.count);
  // The first page is read before the response begins. Later pages count against the memory budget only if the request
  // holds a node's answer when its response begins.
  const first = await parts.next();
  return new ReadableStream({
    start: (controller) => controller.enqueue(encoder.encode(first.value ?? "")),
    async pull(controller) {
      const { done, value } = await parts.next();
      if (done === true) controller.close();
      else controller.enqueue(encoder.encode(value));
    },
  });
}

async function* documentOf(start: string, pages: Pages, count: number): AsyncGenerator<string, undefined> {
  let text = `${start},"kvs":[`;
  let separator = "";
  let page = await pages.next();
  for (; page.done !== true; page = await pages.next()) {
    for (const item of page.value) {
      text += separator + writeMessage(keyValue, keyValueOf(item));
      separator = ",";
      if (text.length < smallBytes) continue;
      yield text;
      text = "";
    }
  }
  yield `${text}],${writeMessage(rangeResponse, { more: page.value, count }).slice(1)}\n`;
}

/**
 * Yields the pages of a range that is sorted by key. It uses the query `list`, which ends a page by its size and,
 * unlike a range, does not count the remaining keys for each page.
 */
async function* listedPages(call: Call, operation: RangeOperation, options: ReadOptions): Pages {
  let left = operation.limit || Number.POSITIVE_INFINITY;
  let after: Uint8Array | null = null;
  do {
    const page: Found<"list"> = await call.store.query("list", { ...listOf(operation), after }, options);
    const items = page.items.filter((item) => passes(item, operation));
    yield items.slice(0, left);
    left -= items.length;
    if (left < 0) return true;
    after = page.next;
  } while (after !== null);
  return false;
}

function passes({ modRevision, createRevision }: Item, bounds: RangeOperation): boolean {
  return (
    isBetween(modRevision, bounds.minModRevision, bounds.maxModRevision) &&
    isBetween(createRevision, bounds.minCreateRevision, bounds.maxCreateRevision)
  );
}

function isBetween(revision: number, min: number, max: number): boolean {
  return revision >= min && (max === 0 || revision <= max);
}

function listOf({ key, rangeEnd, sortOrder, keysOnly, revision }: RangeOperation): Omit<ListQuery, "after"> {
  const { to } = keyRange({ key, rangeEnd });
  // The `end` of a list query must not be longer than `maxKeyBytes`. A longer range end is replaced with a shorter one
  // that selects the same keys.
  const end = to.length > maxKeyBytes ? prefixEnd(to.slice(0, maxKeyBytes)) : to;
  const span = {
    prefix: none,
    delimiter: none,
    start: key,
    end: end.length > maxKeyBytes ? null : bytesFromLatin1(end),
  };
  return { kind: "list", ...span, reverse: sortOrder === "descend", limit: maxPageItems, keysOnly, revision };
}

/**
 * The sorted keys of each page, in encoded form. They are retained until the client has the last page, and as objects
 * they would take many times the memory.
 */
interface Outline {
  readonly pages: readonly Uint8Array[];
  readonly more: boolean;
}

function packed({ range: { items, more } }: Found<"range">): Outline {
  return { pages: Array.from(pagesOf(items), (page) => encodeParts(page.map(({ key }) => key))), more };
}

/**
 * How long a refused request still counts as waiting for memory. It is longer than the interval of the checks for slow
 * clients, so that one of those checks notices it.
 */
const wantedMs = 1000;

/** Yields the pages of a range that is not sorted by key. */
async function* sortedPages(
  call: Call,
  { revision }: RangeOperation,
  { pages, more }: Outline,
  options: ReadOptions,
): Pages {
  const share = isolate.memory().share("outlines");
  const outlineBytes = pages.reduce((sum, { length }) => sum + length, 0);
  // The request does not wait for this memory, because it would retain an answer meanwhile whose memory the pages of
  // other requests need. After its refusal, slow clients are cut off.
  if (!share.fits(outlineBytes) && !share.tryTake(outlineBytes, wantedMs)) throw outOfMemory();
  share.hold(outlineBytes);
  if (call.target.memory instanceof RequestMemory) call.target.memory.holdSource(share);
  for (const page of pages) {
    const reads = decodeParts(page).map((key) => ({
      txn: single(rangeOperation({ key, rangeEnd: null })),
      revision,
    }));
    const query = { kind: "reads", reads, maxAnswerBytes: maxResponseBytes } as const;
    const { results, position } = await call.store.query("reads", query, options);
    yield results.flatMap((result) => {
      const [found] = outcomeIn("txn", result, { position, ambiguous: false }).txn.results;
      if (found?.kind !== "range") throw notUnderstood({ position });
      return found.items;
    });
  }
  return more;
}

function* pagesOf(items: readonly Item[]): Generator<Item[]> {
  let page: Item[] = [];
  let bytes = 0;
  for (const item of items) {
    if (page.length === maxPageItems || bytes + item.valueBytes > maxPageValueBytes) {
      yield page;
      [page, bytes] = [[], 0];
    }
    page.push(item);
    bytes += item.valueBytes;
  }
  yield page;
}
