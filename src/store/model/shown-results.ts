/**
 * Removes the hidden private keys (`private-keys.ts`) from the results that a caller gets, while the results that the
 * store keeps stay whole.
 */

import type { Item, KeySpan, Operation, OperationResult, RangeResult, TxnOperation, TxnResult } from "./model.ts";
import { isShown, privateShareOf } from "./private-keys.ts";
import { keyRange } from "./key-text.ts";

export function shownTxn(txn: TxnResult, { success, failure }: TxnOperation): TxnResult {
  const operations = txn.succeeded ? success : failure;
  return { ...txn, results: txn.results.map((result, at) => shownResult(result, operations[at])) };
}

export function shownRange(result: RangeResult, span: KeySpan): RangeResult {
  const items = shownItems(result.items, span);
  return items === result.items
    ? result
    : { ...result, items, count: result.count - result.items.length + items.length };
}

function shownResult(result: OperationResult, operation: Operation | undefined): OperationResult {
  if (result.kind === "txn" && operation?.kind === "txn") return shownTxn(result, operation);
  if (result.kind === "range" && operation?.kind === "range") return shownRange(result, operation);
  if (result.kind !== "delete" || operation?.kind !== "delete") return result;
  const previous = shownItems(result.previous, operation);
  return { ...result, previous, deleted: result.deleted - result.previous.length + previous.length };
}

/**
 * Filters the items of a span. If all are shown, it returns the same list, because a long list is lazy and a copy would
 * keep all its items decoded. A read of a single key is never filtered.
 */
function shownItems(items: readonly Item[], span: KeySpan): readonly Item[] {
  if (span.rangeEnd === null) return items;
  const range = keyRange(span);
  const isKept = (item: Item): boolean => isShown(item, range);
  return privateShareOf(range) === "none" || items.every(isKept) ? items : items.filter(isKept);
}
