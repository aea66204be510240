/** Leaves the hidden private keys out of what a caller gets, while the results that commands store stay whole. */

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

/** Returns the same list if all are shown, because a long one is lazy. A read of a single key always has it. */
function shownItems(items: readonly Item[], span: KeySpan): readonly Item[] {
  if (span.rangeEnd === null) return items;
  const range = keyRange(span);
  const isKept = (item: Item): boolean => isShown(item, range);
  return privateShareOf(range) === "none" || items.every(isKept) ? items : items.filter(isKept);
}
