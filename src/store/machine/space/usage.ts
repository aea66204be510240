/**
 * Counts the keys under prefixes and their bytes, for quotas.
 *
 * A quota limits the keys and bytes below a token's prefixes, which is their usage. Every write with a quota needs that
 * number, and to count the keys each time would be too slow. So `Usages` caches it for each prefix, and the writer
 * reports each change of a key.
 */

import type { Sql } from "../../../support/sql/sql.ts";
import { detailBytesAt, detailBytesIn, detailBytesOf } from "../sizes.ts";
import { type Content, exists, type KeyState, valueBytesOf } from "../mvcc/key-state.ts";
import type { IndexLimits, KeyIndex } from "../mvcc/key-index.ts";
import { bytesFromLatin1, firstKey, type KeyRange, type KeyText, prefixEnd } from "../../model/key-text.ts";
import type { Meta } from "../schema.ts";
import { storedBytesOf, StoredUsages, type Usage } from "./stored-usages.ts";
import { type DeletionTarget, isDisjoint } from "../mvcc/pending-deletions.ts";

export const noUsage: Usage = { keys: 0, bytes: 0 };

/**
 * `count` caches the usage of a prefix only if it has fewer keys than this. For more keys, adding up their bytes takes
 * much longer than counting them.
 */
const maxCounted = 8192;
/** The most prefixes whose usage is in memory. */
const maxKnown = 16_384;
/**
 * The longest prefix that `count` caches. No prefix of a token is longer, and with longer ones the cache could fill a
 * quarter of the memory.
 */
const maxPrefixBytes = 256;
/** The usage of a prefix with fewer keys than this is not stored, but counted again after a start. */
const fewKeys = 64;
/**
 * The stored usages are written again when the history has grown by this many rows. A node that starts reads two rows
 * for each row that the history has gained since, and a written row costs as much as a thousand read ones.
 */
const maxLaterRows = 128;
/** The most that the stored usages take, which is enough for about 8,000 prefixes of twenty characters. */
const maxStoredBytes = 512 * 1024;

/**
 * The usage of a prefix follows from the stored keys. It is counted once, when a quota first needs it, and then kept up
 * to date in memory. So nodes agree on it, whichever prefixes each of them has in memory. From `liveRules` on, the usages of large
 * quotas are also stored, and are read from there after a start.
 */
export class Usages {
  cachedBytes = 0;
  private readonly sql: Sql;
  private readonly index: KeyIndex;
  /** The cached usages by prefix, the most recently used last. */
  private readonly known = new Map<KeyText, Usage>();
  /** How many known prefixes have each length. */
  private readonly lengths = new Map<number, number>();

  private readonly row: StoredUsages;
  private readonly minStoredKeys: number;
  /**
   * The cached prefixes whose usages are also stored in `row`, and the bytes that they take there. Null until the row
   * has been read.
   */
  private stored: { readonly prefixes: Set<KeyText>; bytes: number } | null = null;
  /** Whether the row and the history after it no longer give the usages of these prefixes. */
  private isOutdated = false;

  constructor(sql: Sql, meta: Meta, index: KeyIndex, limits: IndexLimits) {
    this.sql = sql;
    this.index = index;
    this.row = new StoredUsages(sql, meta, Math.min(maxLaterRows, limits.maxRecentRows));
    this.minStoredKeys = Math.min(fewKeys, limits.mergedKeys);
  }

  /** Called before the keys change. Reads the stored usages, unless they are in memory. */
  read(): { readonly prefixes: Set<KeyText>; bytes: number } {
    if (this.stored !== null) return this.stored;
    const usages = this.index.tables.isApart ? this.row.read() : new Map<KeyText, Usage>();
    let bytes = 0;
    for (const [prefix, usage] of usages) {
      if (!this.known.has(prefix)) this.remember(prefix, usage);
      bytes += storedBytesOf(prefix);
    }
    return (this.stored = { prefixes: new Set(usages.keys()), bytes });
  }

  /** Called after the keys have changed, in the same transaction. */
  write(): void {
    if (!this.index.tables.isApart || !(this.isOutdated || this.row.isDue)) return;
    const { prefixes } = this.read();
    for (const prefix of prefixes) {
      if ((this.known.get(prefix)?.keys ?? 0) < this.minStoredKeys / 2) this.unstore(prefix);
    }
    this.row.write(Array.from(prefixes, (prefix) => [prefix, this.known.get(prefix) ?? noUsage]));
    this.isOutdated = false;
  }

  /** The usage of all keys that begin with a prefix of a quota. */
  ofQuota(prefix: KeyText): Usage {
    const usage = this.ofPrefix(prefix);
    const stored = this.read();
    if (usage.keys < this.minStoredKeys || stored.prefixes.has(prefix)) return usage;
    if (stored.bytes + storedBytesOf(prefix) > maxStoredBytes) return usage;
    stored.prefixes.add(prefix);
    stored.bytes += storedBytesOf(prefix);
    this.isOutdated = true;
    return usage;
  }

  ofPrefix(prefix: KeyText): Usage {
    this.read();
    const usage = this.known.get(prefix) ?? this.ofRange(rangeOf(prefix));
    this.forget(prefix);
    this.remember(prefix, usage);
    const [oldest] = this.known.keys();
    if (this.known.size > maxKnown && oldest !== undefined) {
      this.forget(oldest);
      this.unstore(oldest);
    }
    return usage;
  }

  /**
   * The number of keys in a range. If the range is a short prefix with fewer than `maxCounted` keys, its usage is
   * cached for later calls.
   */
  count(range: KeyRange): number {
    const isPrefix = range.from > firstKey && range.from.length <= maxPrefixBytes && range.to === prefixEnd(range.from);
    const known = isPrefix ? this.known.get(range.from) : undefined;
    if (known !== undefined) return known.keys;
    const isSmall = isPrefix && this.index.countUpTo(range, maxCounted) < maxCounted;
    return isSmall ? this.ofPrefix(range.from).keys : this.index.count(range);
  }

  /** Counts the keys of a range, without using the cache. */
  ofRange(range: KeyRange): Usage {
    let usage = noUsage;
    for (const { range: part, recent, replaced, existing } of this.index.presentParts(range)) {
      usage = sum(usage, this.inTable(part, existing, replaced));
      for (const state of recent) if (exists(state)) usage = sum(usage, this.ofKey(state));
    }
    return usage;
  }

  /** The usage of an existing key. */
  ofKey({ key, position, valueBytes, detailBytes }: KeyState): Usage {
    return { keys: 1, bytes: key.length + valueBytes + (detailBytes ?? detailBytesAt(this.sql, position)) };
  }

  /** Records a change of a key. Undefined for a missing key. */
  change(key: KeyText, before: KeyState | undefined, content: Content | undefined): void {
    if (this.known.size === 0) return;
    for (const length of this.lengths.keys()) {
      if (length > key.length) continue;
      const prefix = key.slice(0, length);
      let usage = this.known.get(prefix);
      if (usage === undefined) continue;
      if (exists(before)) usage = sum(usage, this.ofKey(before), -1);
      if (content !== undefined) usage = sum(usage, usageOfPut(key, content));
      this.known.set(prefix, usage);
    }
  }

  /**
   * Called before a large deletion of so many keys. If they are a small part of a prefix, it counts them. Otherwise the prefix is
   * counted again when it is next needed.
   */
  deleteMany({ range, lease }: DeletionTarget, count: number): void {
    let deleted: Usage | undefined;
    for (const [prefix, usage] of this.known) {
      const own = rangeOf(prefix);
      if (isDisjoint(own, range)) continue;
      this.isOutdated ||= this.read().prefixes.has(prefix);
      const isSmallPart = lease === null && own.from <= range.from && range.to <= own.to && 2 * count < usage.keys;
      if (isSmallPart) this.known.set(prefix, sum(usage, (deleted ??= this.ofRange(range)), -1));
      else {
        this.forget(prefix);
        this.unstore(prefix);
      }
    }
  }

  trim(maxBytes: number): void {
    for (const oldest of this.known.keys()) {
      if (this.cachedBytes <= maxBytes) return;
      this.forget(oldest);
      if (this.stored?.prefixes.has(oldest) === true) this.stored = null;
    }
  }

  private unstore(prefix: KeyText): void {
    if (this.stored?.prefixes.delete(prefix) !== true) return;
    this.stored.bytes -= storedBytesOf(prefix);
    this.isOutdated = true;
  }

  private remember(prefix: KeyText, usage: Usage): void {
    this.cachedBytes += heapBytesOf(prefix);
    this.known.set(prefix, usage);
    this.lengths.set(prefix.length, (this.lengths.get(prefix.length) ?? 0) + 1);
  }

  private forget(prefix: KeyText): void {
    if (!this.known.delete(prefix)) return;
    this.cachedBytes -= heapBytesOf(prefix);
    const count = (this.lengths.get(prefix.length) ?? 0) - 1;
    if (count > 0) this.lengths.set(prefix.length, count);
    else this.lengths.delete(prefix.length);
  }

  /** @param without the positions in rows that are out of date */
  private inTable(range: KeyRange, existing: string, without: readonly number[]): Usage {
    const isCounted = `${existing} AND k.position NOT IN (SELECT value FROM json_each(?))`;
    const statement = `SELECT count(*) AS keys, ifnull(sum(length(k.key) + k.value_bytes), 0) AS bytes
      FROM kv_keys AS k WHERE k.key >= ? AND k.key < ? AND ${isCounted}`;
    const bindings = [bytesFromLatin1(range.from), bytesFromLatin1(range.to), JSON.stringify(without)] as const;
    const [{ keys, bytes } = noUsage] = this.sql
      .exec<{ keys: number; bytes: number }>(statement, ...bindings)
      .toArray();
    return keys === 0 ? noUsage : { keys, bytes: bytes + detailBytesIn(this.sql, isCounted, bindings, keys) };
  }
}

function heapBytesOf(prefix: KeyText): number {
  return 150 + 2 * prefix.length;
}

function rangeOf(prefix: KeyText): KeyRange {
  return { from: prefix, to: prefixEnd(prefix) };
}

export function usageOfPut(key: KeyText, content: Content): Usage {
  return { keys: 1, bytes: key.length + valueBytesOf(content) + detailBytesOf(content) };
}

/** Adds a usage, or subtracts it with the factor -1. */
export function sum(usage: Usage, other: Usage, factor: 1 | -1 = 1): Usage {
  return { keys: usage.keys + factor * other.keys, bytes: usage.bytes + factor * other.bytes };
}
