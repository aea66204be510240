/**
 * Compares the keys of a group with the entries that an import or a restore wrote.
 *
 * A restore, or the import of an export, reads the keys back after writing them, and reports `verified` if the group
 * has them all. `Comparison` compares a hash of the content, so that the values need not stay in memory. Lifetimes
 * can't be compared exactly, because they keep running: a key may have expired meanwhile, and a lease counts as
 * different only if it is too short.
 */

import { equalBytes } from "../../../support/bytes/compare.ts";
import { ApiError, ignoring } from "../../../group/base/errors.ts";
import { readLeases } from "../../service/past-lifetimes.ts";
import type { StoreClient } from "../../service/store.ts";
import { maxGetKeys } from "../../model/limits.ts";
import { type Item, noLease } from "../../model/model.ts";
import { isPrivate } from "../../model/private-keys.ts";
import type { LeaseTerms } from "../../model/query-model.ts";
import { RowHash } from "../../../support/sql/row-hash.ts";
import { splitByCount } from "../../../support/split.ts";
import { type Entry, entryOf } from "../format/entry.ts";
import { ReadBack } from "./read-back.ts";
import { term } from "../../model/terms.ts";

/** The parts of an entry that a comparison needs. */
export interface Expected {
  /** A hash of the value, the content type and the metadata. Null for a deleted key. */
  readonly content: string | null;
  /** The time that the key had left. Null if it does not expire, and 0 if its lifetime is unknown. */
  readonly leftMs: number | null;
  readonly valueBytes: number;
  /**
   * Whether the key's new lease may get the remaining time of another key. Keys that share a lease can have different
   * remaining times in one backup.
   */
  readonly sharesLease: boolean;
}

export function expectedOf(entry: Entry): Expected {
  const leftMs = entry.lifetime === null ? null : (entry.lifetime.leftMs ?? 0);
  return {
    content: entry.value && contentOf(entry),
    leftMs,
    sharesLease: (entry.lifetime?.lease ?? null) !== null && entry.lifetime?.leaseLeftMs !== leftMs,
    valueBytes: entry.value?.length ?? 0,
  };
}

/**
 * Returns the hash of an entry's content. It is not a CRC, because values that end with their own CRC all have the same
 * one if their lengths are equal.
 */
export function contentOf({ value, contentType, metadata }: Entry): string {
  const hash = new RowHash();
  for (const part of [new Uint8Array(value ?? []).buffer, contentType, metadata]) hash.add(part);
  return hash.value;
}

/** Whether a key has the value, the content type and the metadata of an entry. */
export function hasContent(item: Item, entry: Entry): boolean {
  const { value, contentType, metadata } = entryOf(item, null);
  if (entry.value === null || value === null) return false;
  return equalBytes(value, entry.value) && contentType === entry.contentType && metadata === entry.metadata;
}

/** This many values of the maximum size fit into one answer of a node. */
const largeKeys = 7;

/** Calls `visit` for each entry with the group's item for that key, or with null. */
export async function visitItems<Kind extends Entry>(
  store: StoreClient,
  entries: readonly Kind[],
  visit: (entry: Kind, item: Item | null) => void,
): Promise<void> {
  const readPart = async (part: readonly Kind[]): Promise<void> => {
    try {
      const keys = part.map(({ key }) => key);
      const { items } = await store.query("many", { kind: "getMany", keys, withValues: true });
      for (const [at, entry] of part.entries()) visit(entry, items[at] ?? null);
    } catch (error) {
      // The answer is too large if the group's values are much larger than the entries. Then fewer keys are read at a
      // time.
      if (!(error instanceof ApiError) || error.code !== "answer_too_large" || part.length === 1) throw error;
      for (const few of splitByCount(part, part.length > largeKeys ? largeKeys : 1)) await readPart(few);
    }
  };
  await Promise.all(splitByCount(entries, maxGetKeys).map(readPart));
}

/**
 * Copies an item without its value, so that it can be retained. The key and the value of the original are views of the
 * node's whole answer, and would keep that in memory.
 */
export function withoutValue(item: Item): Item {
  return { ...item, key: item.key.slice(), value: null };
}

/**
 * Reads the leases of items at the current revision, because the revision that wrote an item may be compacted. The
 * current one can be compacted too after another write, and then the read is repeated.
 */
export async function readPresentLeases(store: StoreClient, items: readonly Item[]): Promise<(LeaseTerms | null)[]> {
  if (items.length === 0) return [];
  const { revision } = await store.query("status", { kind: "status" });
  const leases = await readLeases(store.ask, items, revision).catch(ignoring("compacted"));
  return leases ?? (await readPresentLeases(store, items));
}

/** A key with less time left may expire before its import ends. */
export const lastingMs = 15 * 60_000;

export class Comparison {
  /** The keys that the group has as they were to be written. */
  equal = 0;
  /** The keys that are missing or different. */
  differing = 0;
  /** The keys that exist with another content. Private keys do not count, because they change with those of their users. */
  changed = 0;
  /** The equal keys whose lifetimes are not compared yet, without their values. */
  private readonly leased: { readonly item: Item; readonly leftMs: number; readonly sharesLease: boolean }[] = [];
  private readonly readBack = new ReadBack();
  private readonly startMs: number;

  /** @param startMs when the request began to write. A key may be missing if its lifetime has run out since then */
  constructor(startMs: number) {
    this.startMs = startMs;
  }

  /** @param item null if the key is missing */
  add({ content, leftMs, sharesLease }: Expected, item: Item | null): void {
    if (item === null) {
      const hasExpired = leftMs !== null && leftMs > 0 && leftMs <= Date.now() - this.startMs;
      if (content !== null && !hasExpired) this.differing += 1;
    } else if (content === contentOf(entryOf(item, null)) && (leftMs === null) === (item.lease === noLease)) {
      this.equal += 1;
      if (leftMs !== null) this.leased.push({ item: withoutValue(item), leftMs, sharesLease });
    } else {
      this.differing += 1;
      if (!isPrivate(item.key)) this.changed += 1;
    }
  }

  /** Reads the keys of these entries, and adds them. @param isKept whether `finish` checks them again */
  async read(store: StoreClient, entries: readonly Entry[], isKept: boolean): Promise<void> {
    const found: Item[] = [];
    await visitItems(store, entries, (entry, item) => {
      const { equal } = this;
      this.add(expectedOf(entry), item);
      const lasts = entry.lifetime === null || (entry.lifetime.leftMs ?? 0) >= lastingMs;
      if (item !== null && this.equal > equal && lasts) found.push(withoutValue(item));
    });
    if (isKept) {
      this.readBack.add(
        entries.map(({ key }) => key),
        found,
      );
    }
    await this.compareLifetimes(store);
  }

  /** Call it after the last `read`. */
  async finish(store: StoreClient): Promise<void> {
    this.differing += await this.readBack.countChanged(store);
  }

  /**
   * Compares the lifetimes of the keys that were added since the last call. A key differs if the TTL of its lease is
   * shorter than the time that the key should have left.
   */
  async compareLifetimes(store: StoreClient): Promise<void> {
    const leased = this.leased.splice(0);
    const leases = await readPresentLeases(
      store,
      leased.map(({ item }) => item),
    );
    const { length } = leased.filter(({ leftMs, sharesLease }, at) => {
      const lease = leases[at] ?? null;
      return lease !== null && (lease.isOwn || !sharesLease) && lease.ttlMs < leftMs;
    });
    this.equal -= length;
    this.differing += length;
  }

  /**
   * Call it for a repeated request that has written nothing itself. Throws if none of the keys that the earlier request
   * wrote is still as it was written.
   */
  refuseIfUndone(hasDeleted = false): void {
    if (this.equal > 0 || this.differing === 0) return;
    const cause =
      "An earlier request with this Idempotency-Key has written these keys, but the group no longer has them.";
    throw new ApiError(
      "idempotency_key_reused",
      (door) => `${cause} To write them again, ${term(door, "other_key")}.`,
      {
        isConclusive: !hasDeleted,
      },
    );
  }
}
