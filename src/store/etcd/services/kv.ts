/** etcd's KV service: range, put, delete, transactions and compaction. */

import { type Found, foundIn } from "../../service/answers.ts";
import { encodeQuery } from "../../model/query-codec.ts";
import type { Operation, RangeOperation } from "../../model/model.ts";
import { single } from "../../model/operations.ts";
import { ApiError, hasCode } from "../../../group/base/errors.ts";
import { type Call, header } from "../call.ts";
import type {
  ResponseHeader,
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  ResponseOp,
  TxnRequest,
  TxnResponse,
} from "../messages.ts";
import {
  toLease,
  toNumber,
  readDelete,
  readPut,
  readRange,
  readTxn,
  rangeResponseOf,
  txnResponseOf,
} from "../operations.ts";
import { largeRange } from "./large-range.ts";
import { storeRefusal } from "../../service/refusals.ts";

/**
 * Reads a range of keys. A `serializable` request, in etcd's terms, may be answered from the local state of any node. A
 * range that is too large for one response of a node is returned as a stream of JSON.
 */
export async function range(call: Call, request: RangeRequest): Promise<RangeResponse | ReadableStream<Uint8Array>> {
  const operation = readRange(request);
  const read = (asked: RangeOperation): Promise<Found<"range">> =>
    request.serializable ? rangeAnywhere(call, asked) : call.store.range(asked);
  try {
    const found = await read(operation);
    return rangeResponseOf(found.range, header(call, found));
  } catch (error) {
    if (!(error instanceof ApiError && error.code === "answer_too_large")) throw error;
    return await largeRange(call, operation, read, request.serializable);
  }
}

export async function put(call: Call, request: PutRequest): Promise<PutResponse> {
  const written = write(call, readPut(request)).catch((error: unknown) => refusePut(call, request.lease, error));
  const { response, ...answer } = await written;
  return { ...response.response_put, header: answer.header };
}

/**
 * Throws the error that etcd would report for a failed put. If both the key and its lease are missing, the store
 * reports the missing key, as etcd does within a transaction. For a single put etcd reports the missing lease, and
 * clients rely on that error to renew the lease.
 */
async function refusePut(call: Call, lease: bigint, error: unknown): Promise<never> {
  if (lease === 0n || !(error instanceof ApiError) || error.code !== "key_not_found") throw error;
  const found = await call.store.query("lease", { kind: "lease", id: toLease(lease), withKeys: false });
  throw found.lease === null ? storeRefusal({ reason: "lease_not_found" }) : error;
}

export async function deleteRange(call: Call, request: DeleteRangeRequest): Promise<DeleteRangeResponse> {
  const { response, ...answer } = await write(call, readDelete(request));
  return { ...response.response_delete_range, header: answer.header };
}

export async function txn(call: Call, request: TxnRequest): Promise<TxnResponse> {
  const outcome = await call.store.txn(readTxn(request));
  return txnResponseOf(outcome.txn, header(call, outcome), outcome.revision);
}

export async function compact(
  call: Call,
  request: { readonly revision: bigint },
): Promise<{ readonly header: ResponseHeader }> {
  const outcome = await call.store.command("compacted", { kind: "compact", revision: toNumber(request.revision) });
  return { header: header(call, outcome) };
}

async function rangeAnywhere(call: Call, operation: RangeOperation): Promise<Found<"range">> {
  const { cluster, target } = call;
  const answer = await cluster.queryNodes(target, { query: encodeQuery(operation), consistency: "stale" });
  try {
    return foundIn("range", answer);
  } catch (error) {
    if (!hasCode(error, "future_revision")) throw error;
    // An endpoint of etcd is one node, but this Worker reads from several. The client may have seen this revision at
    // another node, so the leader is asked.
    return await call.store.range(operation);
  }
}

async function write(
  call: Call,
  operation: Operation,
): Promise<{ readonly header: ResponseHeader; readonly response: ResponseOp }> {
  const outcome = await call.store.txn(single(operation));
  const { responses = [] } = txnResponseOf(outcome.txn, {}, outcome.revision);
  return { header: header(call, outcome), response: responses[0] ?? {} };
}
