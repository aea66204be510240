/**
 * Reads a page of keys, and decides what a copy or a move does with each.
 *
 * A source is a key that is copied, and a holder is an existing key that already has its new name. The sources can be
 * read at a past revision, so the plan also has to find out which lease or remaining TTL each copy gets.
 */

import { equalBytes } from "../../../support/bytes/compare.ts";
import { concatenate } from "../../../support/bytes/records.ts";
import { isCarried } from "../../model/private-keys.ts";
import { keyJson } from "../../model/item-json.ts";
import { maxGetKeys, maxKeyBytes, maxPageItems } from "../../model/limits.ts";
import { type Item, type KeySpan, type LeaseId, noLease, type PutOperation } from "../../model/model.ts";
import { keysWithPrefix, listQuery, oneKey, putOperation, rangeOperation } from "../../model/operations.ts";
import { splitByCount } from "../../../support/split.ts";
import { mapInLanes } from "../../../support/memory/lanes.ts";
import { ApiError } from "../../../group/base/errors.ts";
import type { Ask } from "../answers.ts";
import { readKept } from "../kept-value.ts";
import { leftMsAfter, mayJoin, readLeases, readPeriod } from "../past-lifetimes.ts";
import type { StoreClient } from "../store.ts";

export const existingChoices = ["refuse", "skip", "replace"] as const;

export interface Copy {
  readonly from: Uint8Array;
  readonly to: Uint8Array;
  /** Whether `from` and `to` are the beginnings of keys. */
  readonly isPrefix: boolean;
  /** Whether each source is deleted with the put of its copy. */
  readonly moves: boolean;
  /** The revision at which the sources are read. 0 for the present one. */
  readonly revision: number;
  readonly existing: (typeof existingChoices)[number];
  /** The last source of the previous page. */
  readonly after: Uint8Array | null;
}

export type Step = { readonly source: Item } & (
  | { readonly kind: "put"; readonly put: PutOperation; readonly expiresAtMs?: number }
  | { readonly kind: "skipped" | "expired" }
);

export interface Plan {
  readonly steps: readonly Step[];
  /** The revision at which the sources were read. */
  readonly revision: number;
  readonly more: boolean;
}

/** The store with the time that the request has left. */
export type TimedStore = () => StoreClient;

/** `expiresAtMs` is the end of the source's own lease, from which `ttlMs` follows. */
type Lifetime = Partial<Pick<PutOperation, "lease" | "ttlMs">> & { readonly expiresAtMs?: number };

/**
 * The most keys of one page. A move writes two rows for each key, a put and a deletion. That makes as many rows as the
 * store writes in one command of its timer.
 */
export const maxCopiedKeys = 250;
/**
 * The most bytes of one page. With its operations and the remembered result, such a page still fits into an entry of
 * the log.
 */
export const maxPageBytes = 1_400_000;
/** A transaction names a key and its new name up to three times each. */
const namesPerKey = 3;
const none = new Uint8Array(0);

/** @param limit the most keys */
export async function planPage(store: TimedStore, copy: Copy, limit: number): Promise<Plan> {
  const { items, revision, more } = await readSources(store(), copy, limit);
  const names = items.map(({ key }) => newName(copy, key));
  const [lifetimes, holders] = await Promise.all([
    readLifetimes(store, copy, items, revision),
    copy.existing === "replace" ? [] : readHolders(store(), names),
  ]);
  const taken = items.flatMap((source, at) => {
    const holder = holders[at] ?? null;
    return holder === null || (lifetimes[at] ?? null) === null ? [] : [{ source, holder }];
  });
  if (copy.existing === "refuse") await refuseTaken(store(), copy, taken);
  if (copy.existing === "refuse" && copy.moves && more && copy.after === null) await refuseTakenLater(store, copy);
  const steps = items.map((source, at): Step => {
    const lifetime = lifetimes[at] ?? null;
    if (lifetime === null) return { kind: "expired", source };
    if (copy.isPrefix && !isCarried(source, copy.from.length)) return { kind: "skipped", source };
    if ((holders[at] ?? null) !== null) return { kind: "skipped", source };
    const [{ value, contentType, metadata }, { expiresAtMs, ...terms }] = [source, lifetime];
    const put = putOperation({ key: names[at] ?? none, value: value ?? none, contentType, metadata, ...terms });
    return { kind: "put", source, put, ...(expiresAtMs !== undefined && { expiresAtMs }) };
  });
  if (!copy.isPrefix && steps[0]?.kind === "expired") {
    throw new ApiError("key_not_found", "The key's lease has ended, and the store no longer knows its TTL.");
  }
  return { steps, revision, more };
}

async function readSources(
  store: StoreClient,
  { from, to, isPrefix, revision, after }: Copy,
  limit: number,
): Promise<Omit<Plan, "steps"> & { readonly items: readonly Item[] }> {
  if (!isPrefix) {
    const { range, position, revision: newest } = await readKept(store, rangeOperation({ ...oneKey(from), revision }));
    if (range.items.length > 0) return { items: range.items, revision: revision || newest, more: false };
    const message = revision === 0 ? "There is no such key." : `The key did not exist at revision ${revision}.`;
    throw new ApiError("key_not_found", message, { position });
  }
  const page = await store.query("list", listQuery({ prefix: from, after, limit, revision }));
  let bytes = 0;
  const items = page.items.filter((item, at) => {
    bytes += pageBytesOf(item, to);
    return at === 0 || bytes <= maxPageBytes;
  });
  return { items, revision: revision || page.revision, more: page.next !== null || items.length < page.items.length };
}

/** Estimates the bytes that a key takes in the transaction that copies it to the prefix `to`. */
export function pageBytesOf({ key, valueBytes, contentType, metadata }: Item, to: Uint8Array): number {
  return namesPerKey * (2 * key.length + to.length) + valueBytes + contentType.length + metadata.length;
}

function newName({ from, to, isPrefix, revision }: Copy, key: Uint8Array): Uint8Array {
  const name = withPrefix(key, from, to);
  const refuse = (reason: string): never => {
    const facts = { ...keyJson(key) };
    throw new ApiError("invalid_key", `The new name of ${JSON.stringify(facts.key)} would ${reason}.`, { facts });
  };
  if (name.length > maxKeyBytes) refuse(`be longer than ${maxKeyBytes} bytes`);
  // A later page or a repetition would take the copy for a source.
  const isSource = isPrefix && revision === 0 && equalBytes(name.subarray(0, from.length), from);
  return isSource ? refuse("have the old prefix. Go through a temporary prefix") : name;
}

function withPrefix(key: Uint8Array, from: Uint8Array, to: Uint8Array): Uint8Array {
  return concatenate([to, key.subarray(from.length)]);
}

/** In the order of the items. Null for a lease that has ended and that the store has not kept. */
async function readLifetimes(
  store: TimedStore,
  copy: Copy,
  items: readonly Item[],
  revision: number,
): Promise<(Lifetime | null)[]> {
  if (items.every(({ lease }) => lease === noLease)) return items.map(() => ({}));
  const ask: Ask = (query) => store().ask(query);
  const [leases, period] = await Promise.all([readLeases(ask, items, revision), readPeriod(ask, copy.revision)]);
  const joins = new Map<LeaseId, Promise<boolean>>();
  const lifetimeOf = async (item: Item, at: number): Promise<Lifetime | null> => {
    const [{ lease }, terms = null] = [item, leases[at]];
    if (lease === noLease) return {};
    if (terms === null) return null;
    // A present key stays with its lease in any case: with a time to live it would end while the lease is renewed.
    if (!terms.isOwn && copy.revision === 0) return { lease };
    if (terms.isOwn) return { ttlMs: leftMsAfter(terms, period), expiresAtMs: terms.expiresAtMs };
    const joining = joins.getOrInsertComputed(lease, () => mayJoin(store(), item));
    return (await joining) ? { lease } : { ttlMs: leftMsAfter(terms, period) };
  };
  return await mapInLanes(items, lifetimeOf);
}

/** The present keys with these names, in their order. */
async function readHolders(
  store: StoreClient,
  names: readonly Uint8Array[],
  withValues = false,
): Promise<(Item | null)[]> {
  const parts = splitByCount(names, maxGetKeys).map((keys) =>
    store.query("many", { kind: "getMany", keys, withValues }),
  );
  return (await Promise.all(parts)).flatMap(({ items }) => items);
}

/**
 * Throws `precondition_failed` if a new name is taken. The copy of a prefix accepts a key that equals its source,
 * because an earlier run may have made it. So an interrupted copy can be started again.
 */
async function refuseTaken(
  store: StoreClient,
  { isPrefix, moves }: Copy,
  taken: readonly { readonly source: Item; readonly holder: Item }[],
): Promise<void> {
  let other = taken.find(({ source, holder }) => moves || !isPrefix || source.valueBytes !== holder.valueBytes);
  if (other === undefined) {
    const names = taken.map(({ holder }) => holder.key);
    const whole = await readHolders(store, names, true);
    other = taken.find(({ source }, at) => !isCopyOf(source, whole[at] ?? null));
  }
  if (other !== undefined) throw takenError(other.holder.key);
}

/** Looks ahead as far as one page of the new prefix, so that a move rarely stops with half of its keys renamed. */
async function refuseTakenLater(store: TimedStore, { from, to }: Copy): Promise<void> {
  const { items } = await store().query("list", listQuery({ prefix: to, limit: maxPageItems, keysOnly: true }));
  const names = items.map(({ key }) => withPrefix(key, to, from)).filter(({ length }) => length <= maxKeyBytes);
  const source = (await readHolders(store(), names)).find((item) => item !== null);
  if (source !== undefined) throw takenError(withPrefix(source.key, from, to));
}

function takenError(key: Uint8Array): ApiError {
  const facts = { ...keyJson(key) };
  return new ApiError("precondition_failed", `The key ${JSON.stringify(facts.key)} already exists.`, { facts });
}

function isCopyOf(source: Item, other: Item | null): boolean {
  if (other === null || (source.lease === noLease) !== (other.lease === noLease)) return false;
  const hasDetails = source.contentType === other.contentType && source.metadata === other.metadata;
  return hasDetails && equalBytes(source.value ?? none, other.value ?? none);
}

export function spanOf({ isPrefix }: Copy, name: Uint8Array): KeySpan {
  return isPrefix ? keysWithPrefix(name) : oneKey(name);
}
