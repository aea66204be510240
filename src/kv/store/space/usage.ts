/** Counts the keys under prefixes and their bytes, for quotas. */

import type { Sql } from "../../../state-machine.ts";
import { detailBytesAt, detailBytesIn, detailBytesOf } from "../sizes.ts";
import { type Content, exists, type KeyState, valueBytesOf } from "../mvcc/key-state.ts";
import type { KeyIndex } from "../mvcc/key-index.ts";
import { bytesFromLatin1, firstKey, type KeyRange, type KeyText, prefixEnd } from "../../key-text.ts";
import { isDisjoint } from "../mvcc/pending-deletions.ts";

export interface Usage {
  readonly keys: number;
  /** Of keys and values, and of types and metadata that take more than `maxFreeBytes`. */
  readonly bytes: number;
}

export const noUsage: Usage = { keys: 0, bytes: 0 };

/** For more keys, the bytes take much longer to add than the keys to count. */
const maxCounted = 8192;
/** The most prefixes whose usage is in memory. */
const maxKnown = 16_384;
/** No prefix of a token is longer. With longer ones, ranges could fill a quarter of the memory. */
const maxPrefixBytes = 256;

/**
 * The usage of a prefix follows from the stored keys. It is counted once, when a quota first needs it, and then kept up
 * to date in memory. So nodes agree on it, whichever prefixes each of them has in memory.
 */
export class Usages {
  cachedBytes = 0;
  private readonly sql: Sql;
  private readonly index: KeyIndex;
  /** In the order of their use, the latest last. */
  private readonly known = new Map<KeyText, Usage>();
  /** How many known prefixes have each length. */
  private readonly lengths = new Map<number, number>();

  constructor(sql: Sql, index: KeyIndex) {
    this.sql = sql;
    this.index = index;
  }

  /** The usage of all keys that begin with `prefix`. */
  ofPrefix(prefix: KeyText): Usage {
    const usage = this.known.get(prefix) ?? this.ofRange(rangeOf(prefix));
    this.forget(prefix);
    this.remember(prefix, usage);
    const [oldest] = this.known.keys();
    if (this.known.size > maxKnown && oldest !== undefined) this.forget(oldest);
    return usage;
  }

  /** The number of keys in a range. That of a short prefix is known after the first time, unless it takes long to find. */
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

  /** Many keys of this range have changed at once, as in a large deletion. Their prefixes are counted again when next needed. */
  changeMany(range: KeyRange): void {
    for (const prefix of this.known.keys()) if (!isDisjoint(rangeOf(prefix), range)) this.forget(prefix);
  }

  trim(maxBytes: number): void {
    for (const oldest of this.known.keys()) {
      if (this.cachedBytes <= maxBytes) return;
      this.forget(oldest);
    }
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

/** The usage of a key after a put. */
export function usageOfPut(key: KeyText, content: Content): Usage {
  return { keys: 1, bytes: key.length + valueBytesOf(content) + detailBytesOf(content) };
}

/** Adds a usage, or subtracts it with the factor -1. */
export function sum(usage: Usage, other: Usage, factor: 1 | -1 = 1): Usage {
  return { keys: usage.keys + factor * other.keys, bytes: usage.bytes + factor * other.bytes };
}
