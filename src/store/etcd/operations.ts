/**
 * Converts between messages of etcd's KV service and operations of the store.
 *
 * The store's operations are modelled on etcd's, so most fields map directly. The `read…` functions also make the
 * checks that etcd makes before it reads any key, with etcd's exact error texts, because clients compare those.
 */

import { mapList } from "../../support/bytes/lazy-list.ts";
import { maxReadOperations } from "../model/codec.ts";
import { maxKeyBytes, maxOperations, maxTxnDepth, maxStoredValueBytes } from "../model/limits.ts";
import { deleteOperation, hasWritten, putOperation, rangeOperation } from "../model/operations.ts";
import type {
  Compare,
  DeleteOperation,
  KeySpan,
  Operation,
  PutOperation,
  RangeOperation,
  TxnOperation,
  Item,
  OperationResult,
  RangeResult,
  TxnResult,
  LeaseId,
} from "../model/model.ts";
import type {
  CompareRequest,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
  KeyValue,
  ResponseHeader,
  RangeResponse,
  ResponseOp,
  TxnResponse,
} from "./messages.ts";
import { invalidArgument } from "./status.ts";

const sortTargets = { KEY: "key", VERSION: "version", CREATE: "create", MOD: "mod", VALUE: "value" } as const;
const sortOrders = { NONE: "none", ASCEND: "ascend", DESCEND: "descend" } as const;
const compareResults = { EQUAL: "equal", GREATER: "greater", LESS: "less", NOT_EQUAL: "notEqual" } as const;

export function readRange(request: RangeRequest): RangeOperation {
  // A sort target without an order sorts ascending.
  const order = request.sort_order === "NONE" && request.sort_target !== "KEY" ? "ASCEND" : request.sort_order;
  return rangeOperation({
    ...spanOf(request.key, request.range_end),
    limit: toCount(request.limit),
    revision: toCount(request.revision),
    sortTarget: sortTargets[request.sort_target],
    sortOrder: sortOrders[order],
    keysOnly: request.keys_only,
    countOnly: request.count_only,
    minModRevision: toNumber(request.min_mod_revision),
    maxModRevision: toNumber(request.max_mod_revision),
    minCreateRevision: toNumber(request.min_create_revision),
    maxCreateRevision: toNumber(request.max_create_revision),
  });
}

export function readPut(request: PutRequest): PutOperation {
  const { key, value, lease } = request;
  demandKey(key);
  if (request.ignore_value && value.length > 0) throw invalidArgument("etcdserver: value is provided");
  if (request.ignore_lease && lease !== 0n) throw invalidArgument("etcdserver: lease is provided");
  if (value.length > maxStoredValueBytes) throw tooLarge();
  return putOperation({
    key,
    value,
    lease: toLease(lease),
    previous: request.prev_kv ? "values" : "none",
    ignoreValue: request.ignore_value,
    ignoreLease: request.ignore_lease,
  });
}

export function readDelete(request: DeleteRangeRequest): DeleteOperation {
  return deleteOperation(spanOf(request.key, request.range_end), request.prev_kv ? "values" : "none");
}

/** Throws a `StatusError` for requests that etcd refuses without reading the store. */
export function readTxn(request: TxnRequest): TxnOperation {
  return txnWithin(request, { operations: maxOperations, depth: 1, total: { left: maxReadOperations } });
}

/**
 * The limits that remain for a transaction. A nested transaction may have as many operations as the outer one, minus
 * the length of the outer one's longest list (`compare`, `success` or `failure`).
 */
interface Budget {
  readonly operations: number;
  readonly depth: number;
  /** Shared by the whole request. */
  readonly total: { left: number };
}

function txnWithin({ compare, success, failure }: TxnRequest, budget: Budget): TxnOperation {
  const maxLength = Math.max(compare.length, success.length, failure.length);
  budget.total.left -= compare.length + success.length + failure.length;
  if (maxLength > budget.operations || budget.depth > maxTxnDepth || budget.total.left < 0) {
    throw invalidArgument("etcdserver: too many operations in txn request");
  }
  const within = { ...budget, operations: budget.operations - maxLength, depth: budget.depth + 1 };
  return {
    kind: "txn",
    compares: compare.map(compareOf),
    success: success.map((operation) => operationOf(operation, within)),
    failure: failure.map((operation) => operationOf(operation, within)),
  };
}

function operationOf(operation: RequestOp, budget: Budget): Operation {
  if (operation.request_range !== null) return readRange(operation.request_range);
  if (operation.request_put !== null) return readPut(operation.request_put);
  if (operation.request_delete_range !== null) return readDelete(operation.request_delete_range);
  if (operation.request_txn !== null) return txnWithin(operation.request_txn, budget);
  throw invalidArgument("etcdserver: key not found");
}

/** The target selects the operand. The other operands are ignored, and a missing one has its default. */
function compareOf(compare: CompareRequest): Compare {
  const span = spanOf(compare.key, compare.range_end);
  const result = compareResults[compare.result];
  switch (compare.target) {
    case "VERSION":
      return { ...span, result, target: "version", operand: toNumber(compare.version) };
    case "CREATE":
      return { ...span, result, target: "create", operand: toNumber(compare.create_revision) };
    case "MOD":
      return { ...span, result, target: "mod", operand: toNumber(compare.mod_revision) };
    case "VALUE":
      if (compare.value.length > maxStoredValueBytes) throw tooLarge();
      return { ...span, result, target: "value", operand: compare.value };
    case "LEASE":
      return { ...span, result, target: "lease", operand: toLease(compare.lease) };
  }
}

function spanOf(key: Uint8Array, rangeEnd: Uint8Array): KeySpan {
  demandKey(key);
  // The key after a key of maximum length is one byte longer.
  if (rangeEnd.length > maxKeyBytes + 1) throw tooLarge();
  return { key, rangeEnd: rangeEnd.length === 0 ? null : rangeEnd };
}

function demandKey(key: Uint8Array): void {
  if (key.length === 0) throw invalidArgument("etcdserver: key is not provided");
  if (key.length > maxKeyBytes) throw tooLarge();
}

function tooLarge(): Error {
  return invalidArgument("etcdserver: request is too large");
}

export function keyValueOf(item: Item): KeyValue {
  return {
    key: item.key,
    create_revision: item.createRevision,
    mod_revision: item.modRevision,
    version: item.version,
    value: item.value ?? undefined,
    lease: item.lease,
  };
}

export function rangeResponseOf({ items, more, count }: RangeResult, header: ResponseHeader): RangeResponse {
  return { header, kvs: mapList(items, keyValueOf), more, count };
}

/** `revision` is the store's revision after the transaction. */
export function txnResponseOf(txn: TxnResult, header: ResponseHeader, revision: number): TxnResponse {
  return new TxnAnswer(txn, revision).response(txn, header);
}

/** Builds the responses inside a transaction. Their headers have only the store's revision. */
class TxnAnswer {
  /** The revision after the whole transaction. */
  private readonly last: number;
  /** Grows once, at the first write. */
  private revision: number;

  constructor(txn: TxnResult, revision: number) {
    this.last = revision;
    this.revision = hasWritten(txn) ? revision - 1 : revision;
  }

  response({ succeeded, results }: TxnResult, header: ResponseHeader): TxnResponse {
    return { header, succeeded, responses: results.map((result) => this.responseOp(result)) };
  }

  private responseOp(result: OperationResult): ResponseOp {
    if (result.kind === "txn") return { response_txn: this.response(result, {}) };
    if (hasWritten(result)) this.revision = this.last;
    const header = { revision: this.revision };
    switch (result.kind) {
      case "range":
        return { response_range: rangeResponseOf(result, header) };
      case "put": {
        const { previous } = result;
        return { response_put: { header, ...(previous !== null && { prev_kv: keyValueOf(previous) }) } };
      }
      case "delete": {
        const { deleted, previous } = result;
        return { response_delete_range: { header, deleted, prev_kvs: mapList(previous, keyValueOf) } };
      }
      case "increment":
        // etcd has no increment, so no request of this API contains one.
        return {};
    }
  }
}

const maxSafe = BigInt(Number.MAX_SAFE_INTEGER);

/** Revisions, versions and counts stay far below 2^53, so larger numbers can be read as 2^53 - 1. */
export function toNumber(value: bigint): number {
  if (value > maxSafe) return Number.MAX_SAFE_INTEGER;
  return value < -maxSafe ? Number.MIN_SAFE_INTEGER : Number(value);
}

/** A negative count means no limit, and a negative revision the current one. */
export function toCount(value: bigint): number {
  return Math.max(0, toNumber(value));
}

/** Keeps all 64 bits. */
export function toLease(value: bigint): LeaseId {
  return String(value);
}
