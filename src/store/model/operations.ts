/** Creates spans of keys, and operations with defaults. */

import { maxValueBytes } from "./limits.ts";
import {
  type ClusterMs,
  type Compare,
  type DeleteOperation,
  type KeySpan,
  noLease,
  type Operation,
  type OperationResult,
  type PutOperation,
  type RangeOperation,
  type TxnOperation,
  type Update,
} from "./model.ts";
import type { ListQuery } from "./query-model.ts";
import { bytesFromLatin1, endOfKeys, latin1FromBytes, prefixEnd } from "./key-text.ts";

/** The `rangeEnd` that means no end. */
const endless = new Uint8Array(1);

export const allKeys: KeySpan = { key: new Uint8Array(0), rangeEnd: endless };

export function oneKey(key: Uint8Array): KeySpan {
  return { key, rangeEnd: null };
}

export function keysWithPrefix(prefix: Uint8Array): KeySpan {
  const end = prefixEnd(latin1FromBytes(prefix));
  return { key: prefix, rangeEnd: end === endOfKeys ? endless : bytesFromLatin1(end) };
}

/** Keys from `start` (inclusive) to `end` (exclusive). Null for no bound. */
export function keysBetween(start: Uint8Array | null, end: Uint8Array | null): KeySpan {
  return { key: start ?? new Uint8Array(0), rangeEnd: end ?? endless };
}

type Given<Kind extends Operation, Needed extends keyof Kind> = Pick<Kind, Needed> & Partial<Omit<Kind, "kind">>;

/** By default, returns all present items of a span in the order of their keys. */
export function rangeOperation(given: Given<RangeOperation, "key" | "rangeEnd">): RangeOperation {
  return {
    kind: "range",
    limit: 0,
    revision: 0,
    sortTarget: "key",
    sortOrder: "none",
    keysOnly: false,
    countOnly: false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
    ...given,
  };
}

/** The cheapest read: its success shows that a node answers. */
export const probe = rangeOperation({ ...oneKey(new Uint8Array(1)), countOnly: true });

/** By default, a put without lease, content type and metadata. */
export function putOperation(given: Given<PutOperation, "key" | "value">): PutOperation {
  return {
    kind: "put",
    contentType: "",
    metadata: "",
    lease: noLease,
    ttlMs: 0,
    previous: "none",
    ignoreValue: false,
    ignoreLease: false,
    ...given,
  };
}

export function deleteOperation(span: KeySpan, previous: DeleteOperation["previous"] = "none"): DeleteOperation {
  return { kind: "delete", key: span.key, rangeEnd: span.rangeEnd, previous };
}

/** By default, the first page of the present items under a prefix, with their values. */
export function listQuery(given: Pick<ListQuery, "prefix" | "limit"> & Partial<ListQuery>): ListQuery {
  const all = { start: null, end: null, after: null, delimiter: new Uint8Array(0) };
  return { kind: "list", ...all, reverse: false, keysOnly: false, revision: 0, ...given };
}

/** Holds if the key has this create revision, mod revision or version. All are 0 for a missing key. */
export function keyHas(key: Uint8Array, target: "create" | "mod" | "version", operand: number): Compare {
  return { ...oneKey(key), target, result: "equal", operand };
}

/** A transaction of one operation, which is what the store executes. */
export function single(operation: Operation): TxnOperation {
  return { kind: "txn", compares: [], success: [operation], failure: [] };
}

/** Executes `operation` if `compares` hold. Otherwise returns the revisions of `key`. */
export function conditional(operation: Operation, compares: readonly Compare[], key: Uint8Array): TxnOperation {
  const failure = compares.length === 0 ? [] : [rangeOperation({ ...oneKey(key), keysOnly: true })];
  return { kind: "txn", compares, success: [operation], failure };
}

/** The keys that a transaction names, except the bounds of ranges. */
export function namedKeys({ compares, success, failure }: TxnOperation): Uint8Array[] {
  return [...compares, ...success, ...failure].flatMap((part) => {
    if ("success" in part) return namedKeys(part);
    return "rangeEnd" in part && part.rangeEnd !== null ? [] : [part.key];
  });
}

/** Whether a transaction only reads, whatever the outcome of its compares. */
export function onlyReads({ success, failure }: TxnOperation): boolean {
  const reads = (operation: Operation): boolean =>
    operation.kind === "txn" ? onlyReads(operation) : operation.kind === "range";
  return [...success, ...failure].every(reads);
}

/** Whether a transaction puts or compares a value that only `exactRules` allow. */
export function hasLargeValue({ compares, success, failure }: TxnOperation): boolean {
  const isLarge = (operation: Operation): boolean =>
    operation.kind === "txn"
      ? hasLargeValue(operation)
      : operation.kind === "put" && operation.value.length > maxValueBytes;
  const comparesLarge = compares.some(
    (compare) => compare.target === "value" && compare.operand.length > maxValueBytes,
  );
  return comparesLarge || success.some(isLarge) || failure.some(isLarge);
}

/** Whether a transaction may return more than a few items. */
export function returnsMany(txn: TxnOperation): boolean {
  const operations = innermost(txn);
  return (
    operations.length > fewItems ||
    operations.some((operation) => {
      const returnsSpan = operation.kind === "range" || (operation.kind === "delete" && operation.previous !== "none");
      return returnsSpan && operation.rangeEnd !== null;
    })
  );
}

const fewItems = 4;

/** The operations of all branches, without the transactions around them. */
function innermost(operation: Operation): Operation[] {
  return operation.kind === "txn" ? [...operation.success, ...operation.failure].flatMap(innermost) : [operation];
}

/** The time of an update that was read `inClusterTime`, or by a `history` query without `withUpdates`. */
export function stampOf({ timeMs }: Update): ClusterMs {
  const stampMs: number = timeMs;
  return stampMs;
}

/** Whether the operation has changed the store, and so its revision. */
export function hasWritten(result: OperationResult): boolean {
  if (result.kind === "txn") return result.results.some(hasWritten);
  return result.kind === "delete" ? result.deleted > 0 : result.kind !== "range";
}
