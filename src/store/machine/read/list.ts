/** Lists pages of keys, grouped by a delimiter. */

import { maxPageItems, maxPageValueBytes } from "../../model/limits.ts";
import type { ListQuery } from "../../model/query-model.ts";
import { isShown } from "../../model/private-keys.ts";
import type { KeyState, KeyView } from "../mvcc/key-state.ts";
import {
  bytesFromLatin1,
  endOfKeys,
  firstKey,
  type KeyRange,
  type KeyText,
  latin1FromBytes,
  prefixEnd,
  successor,
} from "../../model/key-text.ts";
import type { Source } from "./range.ts";
import { slicesWithin } from "./slices.ts";
import type { Steps } from "../steps.ts";

export interface ListPage {
  readonly states: readonly KeyState[];
  readonly commonPrefixes: readonly Uint8Array[];
  readonly next: Uint8Array | null;
}

/**
 * Finds the keys and common prefixes of one page, without reading the values. The page is limited so that all its
 * values fit into an answer.
 */
export function* pageSteps(source: Source, query: ListQuery): Steps<ListPage> {
  const limit = Math.min(query.limit, maxPageItems);
  const states: KeyState[] = [];
  const commonPrefixes: Uint8Array[] = [];
  let [valueBytes, last, count] = [0, "", 0];
  for (const part of entries(source.view, query)) {
    for (const entry of part) {
      const isPrefix = typeof entry === "string";
      if (!isPrefix && !query.keysOnly) valueBytes += entry.valueBytes;
      if (count === limit || (valueBytes > maxPageValueBytes && count > 0)) {
        return { states, commonPrefixes, next: bytesFromLatin1(last) };
      }
      count += 1;
      last = isPrefix ? entry : entry.key;
      if (isPrefix) commonPrefixes.push(bytesFromLatin1(entry));
      else states.push(entry);
    }
    if (source.pace.endsStep()) yield;
  }
  return { states, commonPrefixes, next: null };
}

/**
 * Keys and common prefixes in the order of the list, a few at a time. After a common prefix it skips the keys under it
 * without reading them.
 */
function* entries(view: KeyView, query: ListQuery): Generator<readonly (KeyState | KeyText)[], void> {
  const { reverse } = query;
  const [prefix, delimiter] = [latin1FromBytes(query.prefix), latin1FromBytes(query.delimiter)];
  const whole = rangeOfList({ ...query, after: null });
  for (let rest: KeyRange | null = rangeOfList(query); rest !== null;) {
    const range: KeyRange = rest;
    rest = null;
    for (const slice of slicesWithin(view, range, reverse)) {
      const part: (KeyState | KeyText)[] = [];
      for (const state of slice) {
        if (!isShown(state, whole)) continue;
        const common = commonPrefixOf(state.key, prefix, delimiter);
        part.push(common ?? state);
        if (common === null) continue;
        rest = reverse ? { from: range.from, to: common } : { from: prefixEnd(common), to: range.to };
        break;
      }
      yield part;
      if (rest !== null) break;
    }
  }
}

export function rangeOfList({ prefix, start, end, after, delimiter, reverse }: ListQuery): KeyRange {
  const prefixText = latin1FromBytes(prefix);
  const lower = [prefixText, start === null ? firstKey : latin1FromBytes(start)];
  const upper = [prefixEnd(prefixText), end === null ? endOfKeys : latin1FromBytes(end)];
  if (after !== null) {
    const [last, common] = [
      latin1FromBytes(after),
      commonPrefixOf(latin1FromBytes(after), prefixText, latin1FromBytes(delimiter)),
    ];
    // `after` may be a key under a common prefix. Then the list continues after that prefix.
    if (reverse) upper.push(common === null || common === last ? last : prefixEnd(common));
    else lower.push(common === null ? successor(last) : prefixEnd(common));
  }
  return {
    from: lower.reduce((one, other) => (one > other ? one : other)),
    to: upper.reduce((one, other) => (one < other ? one : other)),
  };
}

/** The key up to and including the first delimiter after the prefix. Null if it has none. */
function commonPrefixOf(key: KeyText, prefix: KeyText, delimiter: KeyText): KeyText | null {
  if (delimiter === "" || !key.startsWith(prefix)) return null;
  const at = key.indexOf(delimiter, prefix.length);
  return at < 0 ? null : key.slice(0, at + delimiter.length);
}
