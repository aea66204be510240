/**
 * Translates between the client's types and etcd's JSON.
 *
 * In etcd's JSON, keys and values are base64, and 64-bit numbers are strings. `Only` checks that a request has no
 * further field, which would be dropped.
 */

import {
  type Bytes,
  type Compare,
  type Entry,
  type Operation,
  type OperationResult,
  type PutOperation,
  RaftError,
  type Span,
  type Txn,
} from "../../../client/index.ts";
import type { Only } from "../../../client/base/option-names.ts";
import { afterPrefix, textOf } from "../bytes.ts";

/** A key with its value. etcd leaves out fields that are 0 or empty. */
export interface KeyValue {
  readonly key: string;
  readonly value?: string;
  readonly create_revision?: string;
  readonly mod_revision?: string;
  readonly version?: string;
  readonly lease?: string;
}

export interface Header {
  readonly revision?: string;
  readonly member_id?: string;
}

export interface RangeResponse {
  readonly header?: Header;
  readonly kvs?: readonly KeyValue[];
  readonly count?: string;
  readonly more?: boolean;
}

export interface TxnResponse {
  readonly header?: Header;
  readonly succeeded?: boolean;
  readonly responses?: readonly OperationResponse[];
}

interface OperationResponse {
  readonly response_txn?: TxnResponse;
  readonly response_range?: RangeResponse;
  readonly response_put?: { readonly prev_kv?: KeyValue };
  readonly response_delete_range?: { readonly deleted?: string; readonly prev_kvs?: readonly KeyValue[] };
}

/** etcd reads a zero byte as the start or the end of all keys, depending on which bound of a range it is. */
const everything = Uint8Array.of(0);

export function bytesOf(given: Bytes): Uint8Array {
  if (typeof given === "string") return Buffer.from(given, "utf8");
  if (given instanceof ArrayBuffer) return new Uint8Array(given);
  return new Uint8Array(given.buffer, given.byteOffset, given.byteLength);
}

export function encode(given: Bytes): string {
  return Buffer.from(bytesOf(given)).toString("base64");
}

export function decode(text = ""): Uint8Array {
  return Uint8Array.from(Buffer.from(text, "base64"));
}

/** The fields that `boundsOf` translates. It needs no `all`, which is the span without bounds. */
type Bound = "key" | "prefix" | "start" | "end" | "all";

/** The bounds of a span. A zero byte as `range_end` means the end of all keys. */
export function boundsOf({ key, prefix, start, end }: Span): { readonly key: string; readonly range_end?: string } {
  if (key !== undefined) return { key: encode(key) };
  if (prefix !== undefined && bytesOf(prefix).length > 0) {
    return { key: encode(prefix), range_end: encode(afterPrefix(bytesOf(prefix)) ?? everything) };
  }
  return {
    key: encode(start === undefined || bytesOf(start).length === 0 ? everything : start),
    range_end: encode(end ?? everything),
  };
}

export function entryOf(given: KeyValue, keysOnly = false): Entry {
  const keyBytes = decode(given.key);
  const value = decode(given.value);
  return {
    key: textOf(keyBytes) ?? new TextDecoder().decode(keyBytes),
    keyBytes,
    value: keysOnly ? null : value,
    valueBytes: value.length,
    contentType: "",
    metadata: null,
    createRevision: Number(given.create_revision ?? 0),
    modRevision: Number(given.mod_revision ?? 0),
    version: Number(given.version ?? 0),
    lease: given.lease ?? null,
  };
}

const operators = { "=": "EQUAL", "!=": "NOT_EQUAL", "<": "LESS", ">": "GREATER" } as const;
const targets = {
  value: { target: "VALUE", operand: "value" },
  version: { target: "VERSION", operand: "version" },
  createRevision: { target: "CREATE", operand: "create_revision" },
  modRevision: { target: "MOD", operand: "mod_revision" },
  lease: { target: "LEASE", operand: "lease" },
} as const;

function compareJson(compare: Compare): Readonly<Record<string, unknown>> {
  const bounds = boundsOf(compare satisfies Only<Compare, Bound | "exists" | "target" | "op" | "to">);
  if ("exists" in compare) {
    return { ...bounds, target: "CREATE", result: compare.exists ? "NOT_EQUAL" : "EQUAL", create_revision: "0" };
  }
  const { target, operand } = targets[compare.target];
  return { ...bounds, target, result: operators[compare.op ?? "="], [operand]: operandOf(compare.to, compare.target) };
}

function operandOf(to: Bytes | number, target: string): string {
  if (typeof to === "number") return String(to);
  return target === "value" ? encode(to) : (textOf(bytesOf(to)) ?? "");
}

export function txnJson(txn: Txn): Readonly<Record<string, unknown>> {
  const { if: compares = [], success = [], failure = [] } = txn satisfies Only<Txn, "if" | "success" | "failure">;
  return {
    compare: compares.map(compareJson),
    success: success.map(operationJson),
    failure: failure.map(operationJson),
  };
}

const sortTargets = {
  key: "KEY",
  version: "VERSION",
  createRevision: "CREATE",
  modRevision: "MOD",
  value: "VALUE",
} as const;

/** The options of a put that etcd does not have. */
type Refused = "ttlMs" | "expiresAt" | "contentType" | "metadata" | "idempotencyKey";

function operationJson(operation: Operation): Readonly<Record<string, unknown>> {
  if ("put" in operation) {
    const put: Partial<PutOperation["put"]> & { readonly keepValue?: boolean } = operation.put;
    const { key = "", value = "", lease, keepLease = false, keepValue = false, previous = false, ...rest } = put;
    const [extra] = Object.keys(rest satisfies Only<typeof rest, Refused>);
    if (extra !== undefined) throw new RaftError("unsupported", `etcd has no ${extra}.`);
    const options = { lease: lease ?? "0", ignore_lease: keepLease, ignore_value: keepValue, prev_kv: previous };
    return { request_put: { key: encode(key), value: encode(value), ...options } };
  }
  if ("get" in operation) {
    const {
      limit = 0,
      revision = 0,
      keysOnly = false,
      countOnly = false,
      order,
      sort = "key",
      ...span
    } = operation.get;
    const options = { limit, revision, keys_only: keysOnly, count_only: countOnly };
    const sorting = { sort_order: order === "descending" ? "DESCEND" : "ASCEND", sort_target: sortTargets[sort] };
    return { request_range: { ...boundsOf(span satisfies Only<typeof span, Bound>), ...options, ...sorting } };
  }
  if ("delete" in operation) {
    const { previous = false, ...span } = operation.delete;
    return { request_delete_range: { ...boundsOf(span satisfies Only<typeof span, Bound>), prev_kv: previous } };
  }
  if ("txn" in operation) return { request_txn: txnJson(operation.txn) };
  throw new RaftError("unsupported", `etcd has no operation ${Object.keys(operation).join()}.`);
}

export function resultOf(response: OperationResponse): OperationResult {
  const { response_range: range, response_delete_range: deletion, response_put: put, response_txn: txn } = response;
  if (txn !== undefined) {
    return { kind: "txn", succeeded: txn.succeeded ?? false, results: (txn.responses ?? []).map(resultOf) };
  }
  if (range !== undefined) {
    const entries = (range.kvs ?? []).map((one) => entryOf(one));
    return { kind: "get", entries, count: Number(range.count ?? 0), more: range.more ?? false };
  }
  if (deletion !== undefined) {
    const previous = (deletion.prev_kvs ?? []).map((one) => entryOf(one));
    return { kind: "delete", deleted: Number(deletion.deleted ?? 0), previous };
  }
  const previous = put?.prev_kv === undefined ? null : entryOf(put.prev_kv);
  const unknown = { createRevision: 0, modRevision: 0, version: 0 };
  return { kind: "put", created: false, lease: null, previous, ...unknown };
}
