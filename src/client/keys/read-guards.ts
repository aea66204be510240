/** Turns the reads that a transaction's function has made through the client into compares for its commit. */

import { endOfKeys, idOf, type KeyId, keyOf, type KeyRange, rangeOf } from "../base/key-id.ts";
import type { Bytes, Compare, Entry, ListOptions, ListResult, Operation, OperationResult } from "../base/types.ts";

/** What one request has shown. */
export interface Read {
  readonly revision: number;
  /** Whether the request has selected the revision. */
  readonly isPinned?: boolean;
  /** Whether the caller has accepted an old state. */
  readonly isStale?: boolean;
  /** The `modRevision` of each key, or 0 for a missing one. */
  readonly keys: ReadonlyMap<KeyId, number>;
  /** The part of a list that the request has covered. */
  readonly range?: KeyRange | undefined;
}

/** `keys`, or else the keys of a list. */
type Asked = Omit<ListOptions, "revision"> & {
  readonly keys?: readonly Bytes[] | undefined;
  readonly revision?: number | undefined;
};
type Found = Partial<Omit<ListResult, "entries">> & {
  readonly revision: number;
  readonly entries: readonly (Entry | null)[];
};

export function readOf(asked: Asked, found: Found): Read {
  const keys = new Map(asked.keys?.map((key) => [idOf(key), 0]));
  for (const entry of found.entries) if (entry !== null) keys.set(idOf(entry.keyBytes), entry.modRevision);
  const pinned = Number(asked.revision) || undefined;
  return {
    revision: pinned ?? found.revision,
    isPinned: pinned !== undefined,
    isStale: asked.consistency === "stale" || asked.maxStalenessMs !== undefined,
    keys,
    range: asked.keys === undefined ? coveredBy(asked, found) : undefined,
  };
}

/** Keys beyond the last one of a full page can't change it. That key has its own compare. */
function coveredBy(asked: Asked, { entries, cursor, commonPrefixes = [] }: Found): KeyRange {
  const [from, to] = rangeOf(asked);
  const last = typeof cursor === "string" && commonPrefixes.length === 0 ? entries.at(-1)?.keyBytes.toHex() : undefined;
  return asked.reverse === true ? [last ?? from, to] : [from, last ?? to];
}

/** The reads of the operations that a `txn` or `batch` has run. */
export function readsOf(
  operations: readonly Operation[],
  results: readonly OperationResult[],
  revision: number,
): Read[] {
  return results.flatMap((result, at) => {
    const operation = operations[at];
    if (operation !== undefined && "txn" in operation && result.kind === "txn") {
      return readsOf(operation.txn[result.succeeded ? "success" : "failure"] ?? [], result.results, revision);
    }
    if (operation === undefined || !("get" in operation) || result.kind !== "get") return [];
    const { key, countOnly } = operation.get;
    // A count does not show the key's revision, so it is guarded as a range.
    const one =
      key === undefined ? {} : countOnly === true ? { start: key, end: keyOf(`${idOf(key)}00`) } : { keys: [key] };
    return readOf({ ...operation.get, ...one }, { entries: result.entries, revision });
  });
}

/** A read of the history needs no guard, unless it continues another read, as the pages of a list do. */
export function ofPresent(reads: readonly Read[]): Read[] {
  const revisions = new Set(reads.filter(({ isPinned }) => isPinned !== true).map(({ revision }) => revision));
  return reads.filter(({ revision }) => revisions.has(revision));
}

/** Returns the compares that hold if this key is still as it was first read. */
export function guardsOfKey(reads: readonly Read[], id: KeyId): Compare[] {
  let first: Read | undefined;
  for (const read of reads) {
    const isInRange = read.range !== undefined && id >= read.range[0] && id < read.range[1];
    const isBetter =
      read.revision < (first?.revision ?? Infinity) || (read.revision === first?.revision && read.keys.has(id));
    if (isBetter && (isInRange || read.keys.has(id))) first = read;
  }
  if (first === undefined) return [];
  const [key, to] = [keyOf(id), first.keys.get(id)];
  // A list that has not returned the key may have begun behind it, so it shows only that the key was not newer.
  return [to === undefined ? unchangedSince({ key }, first.revision) : { key, target: "modRevision", to }];
}

/** Returns the compares that hold if all reads would still return the same. Those of single keys are named by their ids. */
export function guardsOfAll(reads: readonly Read[]): Map<string, Compare> {
  const guards = new Map<string, Compare>();
  // The oldest read of a key comes last, and stays.
  for (const { keys, range: [from, to] = ["", ""], revision } of reads.toSorted(
    (one, other) => other.revision - one.revision,
  )) {
    for (const [id, modRevision] of keys) guards.set(id, { key: keyOf(id), target: "modRevision", to: modRevision });
    if (from < to) guards.set(`${from}-${to}`, unchangedSince(spanOf(from, to), revision));
  }
  return guards;
}

/** It detects new and changed keys. Only a compare of each key detects its deletion. */
export function unchangedSince(span: { readonly key: Bytes } | ReturnType<typeof spanOf>, revision: number): Compare {
  return { ...span, target: "modRevision", op: "<", to: revision + 1 };
}

export function spanOf(from: KeyId, to: KeyId): { readonly start: Bytes; readonly end?: Bytes } {
  return { start: keyOf(from), ...(to !== endOfKeys && { end: keyOf(to) }) };
}
