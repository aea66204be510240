/** Shows the results of operations as JSON. */

import { itemJson, keyJson, leaseJson, revisionsJson, shownBytes } from "../model/item-json.ts";
import type { CommandResult, Item, Operation, OperationResult, TxnOperation, TxnResult } from "../model/model.ts";
import { shownTxn } from "../model/shown-results.ts";
import { jsonList, jsonValue } from "./respond.ts";

/** `succeeded` is true if all compares held, so the operations of `then` ran. The results have their order. */
export function txnJson({ succeeded, results }: TxnResult, { success, failure }: TxnOperation): object {
  const operations = succeeded ? success : failure;
  return { succeeded, results: results.map((result, at) => resultJson(result, operations[at])) };
}

/** The result of a line of a batch or of a stream. */
export function lineJson({ txn, revision }: CommandResult & { readonly status: "txn" }, line?: TxnOperation): object {
  const [result] = (line === undefined ? txn : shownTxn(txn, line)).results;
  return { ...(result && resultJson(result, line?.success[0])), revision };
}

/** Takes the key from `operation`, because results of the store do not repeat it. */
function resultJson(result: OperationResult, operation: Operation | undefined): object {
  switch (result.kind) {
    case "put": {
      const previous = result.previous === null ? {} : { previous: previousJson(result.previous) };
      const { created, lease } = result;
      return { put: { ...keyOf(operation), created, ...revisionsJson(result), ...leaseJson(lease), ...previous } };
    }
    case "range":
      return { get: { items: jsonList(result.items, itemJson, shownBytes), count: result.count, more: result.more } };
    case "delete": {
      const asked = operation?.kind === "delete" && operation.previous !== "none";
      const previous = asked ? { previous: jsonList(result.previous, itemJson, shownBytes) } : {};
      return { delete: { deleted: result.deleted, ...previous } };
    }
    case "increment": {
      const { created, value } = result;
      return { increment: { ...keyOf(operation), value, created, ...revisionsJson(result) } };
    }
    case "txn":
      return { txn: operation?.kind === "txn" ? txnJson(result, operation) : { succeeded: result.succeeded } };
  }
}

function previousJson(item: Item): unknown {
  return jsonValue(shownBytes(item), () => itemJson(item));
}

function keyOf(operation: Operation | undefined): object {
  return operation !== undefined && "key" in operation ? keyJson(operation.key) : {};
}
