/**
 * Selects the waiting changes that a use of the key-value API can see.
 *
 * When the code of a class from `replicate()` resumes without the library seeing it, each use of the storage gets a
 * transaction that is undone (`LazySegment`). `Journal` begins each of those by repeating the changes that are not
 * applied yet, so a loop would take quadratic time. But a `get`, `put` or `delete` needs only the last change of its
 * keys. With this selection, a loop of these takes linear time.
 */

import { decodeValue } from "../codec/values.ts";
import type { Change } from "../tables/write-set-recorder.ts";
import { valuesTable, valueStatements } from "../tables/stored-values.ts";

/** The positions in a list of changes that only grows. */
interface Index {
  length: number;
  readonly lastOfKey: Map<string, number>;
  /** Those that create or empty the table. Null if another statement may change it. */
  ofAllKeys: number[] | null;
}

const indexes = new WeakMap<readonly Change[], Index>();

/** @param keys missing for a use that can see anything */
export function visibleChanges(changes: readonly Change[], keys?: readonly string[]): readonly Change[] {
  // Different strings that are not valid Unicode can be the same key for SQLite.
  if (keys?.every((key) => key.isWellFormed()) !== true) return changes;
  const { lastOfKey, ofAllKeys } = indexOf(changes);
  if (ofAllKeys === null) return changes;
  const positions = new Set([...ofAllKeys, ...keys.flatMap((key) => lastOfKey.get(key) ?? [])]);
  return [...positions].toSorted((one, other) => one - other).map((at) => changes[at] as Change);
}

function indexOf(changes: readonly Change[]): Index {
  const index = indexes.getOrInsertComputed(changes, () => ({ length: 0, lastOfKey: new Map(), ofAllKeys: [] }));
  const { put, remove, create, removeAll } = valueStatements;
  for (; index.length < changes.length; index.length += 1) {
    const { statement, bindings } = changes[index.length] as Change;
    if (statement === put || statement === remove) {
      const [key] = decodeValue(bindings) as [string];
      if (key.isWellFormed()) index.lastOfKey.set(key, index.length);
      else index.ofAllKeys = null;
    } else if (statement === create || statement === removeAll) index.ofAllKeys?.push(index.length);
    else if (statement.includes(valuesTable)) index.ofAllKeys = null;
  }
  return index;
}
