/**
 * Looks up the receipt of a transaction, when `POST /get` asks for its shared key alone.
 *
 * The client begins by reading the "shared key", whose name it derives from the idempotency key. A plain read of that
 * key is not enough. Tokens with different prefixes store their receipts at different keys, called locations, and two
 * tenants may choose the same idempotency key. So `lookUpReceipt` reads all locations that may concern the caller, and
 * lets `ReceiptMatcher` decide whose receipts they are. The response has the caller's receipt if there is one, the
 * "candidates" that only the client can decide on, and the key at which to store a new receipt. See
 * docs/internals/retries.md.
 */

import { covers } from "../../service/access/access.ts";
import {
  authorFolderOf,
  digestLength,
  type ReceiptLocation,
  locationAt,
  storageOf,
} from "../../service/access/receipt-keys.ts";
import { type Candidate, ReceiptMatcher, type StoredReceipt } from "../../service/access/receipts.ts";
import type { Position } from "../../../group/routing/transport/node-call.ts";
import { StoreClient } from "../../service/store.ts";
import { itemJson, keyJson } from "../../model/item-json.ts";
import { bytesFromLatin1, latin1FromBytes } from "../../model/key-text.ts";
import { maxGetKeys, maxKeyBytes, maxPageItems } from "../../model/limits.ts";
import { type Item, noLease } from "../../model/model.ts";
import { keysWithPrefix, oneKey, rangeOperation } from "../../model/operations.ts";
import { isPrivate, privateKindOf } from "../../model/private-keys.ts";
import type { GroupRequest } from "../group-request.ts";
import { jsonResponse } from "../respond.ts";

/** The keys at all locations of an idempotency key, read at one revision and without their values. */
interface Survey {
  /** The receipt at the key where this caller stores its receipts, if there is one. */
  readonly own: Item | undefined;
  /** The item at the shared key of each location, in the order of the locations. */
  readonly shared: readonly (Item | undefined)[];
  readonly receipts: readonly StoredReceipt[];
  readonly revision: number;
  readonly position: Position;
}

/**
 * Returns the location whose shared key is `key`. Returns undefined if it is not a shared key, or if the caller may not
 * read it.
 */
export function receiptLocationOf({ target: { access } }: GroupRequest, key: Uint8Array): ReceiptLocation | undefined {
  const location =
    isPrivate(key) && covers(access?.reads ?? null, oneKey(key)) ? locationAt(latin1FromBytes(key)) : undefined;
  return location && authorFolderOf(location).length + digestLength <= maxKeyBytes ? location : undefined;
}

/**
 * Returns the response with the caller's receipt. It takes one read for a new idempotency key, and two for a repeated
 * call by a token with the same prefixes.
 */
export async function lookUpReceipt({ cluster, target }: GroupRequest, asked: ReceiptLocation): Promise<Response> {
  const { access } = target;
  const store = new StoreClient(cluster, { ...target, access: access && { ...access, reads: null, renew: undefined } });
  const matcher = new ReceiptMatcher(access, asked);
  const [locations, storage] = [matcher.locations(), await storageOf(access, asked)];
  const found = await survey(store, locations, storage.key);
  const { first, candidates } =
    found.own === undefined
      ? await matcher.match(await withAuthors(store, matcher, found.receipts))
      : { first: found.own, candidates: [] };
  const offered = candidates.find(({ isOffered }) => isOffered);
  const [shared, result] = await reread(store, [found.shared[0], first ?? offered?.item], true);
  // In case of doubt the item is empty, because a missing one would mean that the transaction may run again.
  const isInDoubt = candidates.some(({ prefixes }) => prefixes.length > 0);
  const item = first === undefined ? (isInDoubt ? emptyItem(storage.key) : undefined) : result;
  const receipt = {
    ...keyJson(storage.key),
    content_type: storage.contentType,
    ...(storage.authorType !== undefined && { author_type: storage.authorType }),
    item: item === undefined ? null : itemJson(item),
    candidates: candidates.map((candidate) => candidateJson(candidate, candidate === offered ? result : undefined)),
    other_keys: locations
      .map(({ sharedKey }, at) => ({
        ...keyJson(bytesFromLatin1(sharedKey)),
        mod_revision: found.shared[at]?.modRevision ?? 0,
      }))
      .slice(1),
  };
  const items = [shared === undefined ? null : itemJson(shared)];
  return jsonResponse(200, { items, revision: found.revision, receipt }, found.position);
}

async function survey(store: StoreClient, locations: readonly ReceiptLocation[], ownKey: Uint8Array): Promise<Survey> {
  const spans = locations.flatMap((location) => [
    oneKey(bytesFromLatin1(location.sharedKey)),
    keysWithPrefix(bytesFromLatin1(authorFolderOf(location))),
  ]);
  const success = [...spans, oneKey(ownKey)].map((span) =>
    rangeOperation({ ...span, keysOnly: true, limit: maxPageItems }),
  );
  const { txn, revision, position } = await store.txn({ kind: "txn", compares: [], success, failure: [] });
  const lists = txn.results.map((result) => (result.kind === "range" ? result.items : []));
  const isReceipt = (item: Item): boolean => privateKindOf(item) !== "marker";
  const receipts = locations.flatMap((location, at) => {
    // The folder of the idempotency key `a` also has the receipts of `a/b`.
    const length = authorFolderOf(location).length + digestLength;
    const authored = lists[2 * at + 1]?.filter(({ key }) => key.length === length) ?? [];
    return [...(lists[2 * at] ?? []), ...authored].filter(isReceipt).map((item) => ({ location, item }));
  });
  const shared = locations.map((_, at) => lists[2 * at]?.[0]);
  return { own: lists.at(-1)?.find(isReceipt), shared, receipts, revision, position };
}

/** Returns the receipts that may concern the caller, each with its author. */
async function withAuthors(
  store: StoreClient,
  matcher: ReceiptMatcher,
  all: readonly StoredReceipt[],
): Promise<StoredReceipt[]> {
  const areUnrelated = await Promise.all(all.map((receipt) => matcher.isUnrelated(receipt)));
  const receipts = all.filter((_, at) => areUnrelated[at] === false).slice(0, maxGetKeys);
  const items = await reread(
    store,
    receipts.map(({ item }) => item),
    false,
  );
  return receipts.flatMap(({ location }, at) => (items[at] === undefined ? [] : [{ location, item: items[at] }]));
}

/** Reads items again, with their authors. One that has changed since the survey counts as missing, so the commit's compare fails. */
async function reread(
  store: StoreClient,
  surveyed: readonly (Item | undefined)[],
  withValues: boolean,
): Promise<(Item | undefined)[]> {
  const wanted = surveyed.filter((item) => item !== undefined);
  if (wanted.length === 0) return [];
  const keys = wanted.map(({ key }) => key);
  const { items } = await store.query("many", { kind: "getMany", keys, withValues, withUpdates: true });
  return surveyed.map((item) => {
    if (item === undefined) return undefined;
    const present = items[wanted.indexOf(item)];
    return present?.modRevision === item.modRevision ? present : undefined;
  });
}

function candidateJson({ item, prefixes }: Candidate, result: Item | undefined): object {
  return {
    revision: item.modRevision,
    prefixes: prefixes.map((prefix) => new TextDecoder().decode(bytesFromLatin1(prefix))),
    item: result === undefined ? null : itemJson(result),
  };
}

function emptyItem(key: Uint8Array): Item {
  const revisions = { createRevision: 0, modRevision: 0, version: 0 };
  return { key, value: new Uint8Array(0), valueBytes: 0, contentType: "", metadata: "", lease: noLease, ...revisions };
}
