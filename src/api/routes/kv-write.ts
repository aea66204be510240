/** `PUT`, `DELETE` and `POST` of `/kv/{key}`, and `DELETE /kv` for all keys with a prefix. */

import { readBody, refuseBody, refuseCompression } from "../body/body.ts";
import { entityTag, refuseConditions, writeCompares } from "../conditions.ts";
import { type ApiContext, type GroupRequest, groupRequest } from "../group-request.ts";
import { incrementNames, incrementOf } from "../increment.ts";
import { incrementedPath, keyOf, pathKeyOf, slashWarning } from "../key-path.ts";
import { lifetimeNames, lifetimeOf } from "../lifetime.ts";
import { metadataOfHeaders } from "../metadata.ts";
import type { Parameters } from "../parameters.ts";
import { refuseWith } from "../parse.ts";
import { jsonResponse } from "../respond.ts";
import { checkedBound } from "./kv-list.ts";
import { idempotencyOf } from "../idempotency.ts";
import type { ClusterClient } from "../../cluster/cluster-client.ts";
import { ApiError } from "../../cluster/errors.ts";
import { type BuildCommand, StoreClient, type StoreOutcome } from "../../cluster/store/store.ts";
import { itemJson, keyJson, leaseJson, revisionsJson } from "../../kv/item-json.ts";
import { isHeaderText, maxContentTypeLength } from "../../kv/limits.ts";
import type { CommandBody, KeySpan, OperationResult } from "../../kv/model.ts";
import { allKeys, conditional, deleteOperation, keysWithPrefix, oneKey, putOperation } from "../../kv/operations.ts";

type Kind = Exclude<OperationResult["kind"], "txn" | "range">;
type ResultOf<Wanted extends Kind> = Extract<OperationResult, { readonly kind: Wanted }>;
type Written<Wanted extends Kind> = StoreOutcome<"txn"> & { readonly result: ResultOf<Wanted> };

export async function putKey(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const request = groupRequest(c, lifetimeNames);
  const key = keyOf(request.rest);
  return putResponse(request, key, await send(cluster, request, "put", await readPut(request, key)));
}

export function putResponse(request: GroupRequest, key: Uint8Array, written: Written<"put">): Response {
  const { result, revision, position } = written;
  const revisions = { revision, ...revisionsJson(result) };
  const body = { ...keyJson(key), ...revisions, ...leaseJson(result.lease), ...slashWarning(request.rest) };
  const headers = { etag: entityTag(result.modRevision) };
  return jsonResponse(result.created ? 201 : 200, body, position, headers);
}

/** Validates everything else before it reads the body. */
async function readPut({ request, headers, parameters }: GroupRequest, key: Uint8Array): Promise<BuildCommand> {
  const compares = writeCompares(headers, key);
  const contentType = contentTypeOf(headers);
  const metadata = metadataOfHeaders(headers);
  const words = {
    ttl: parameters.text("ttl"),
    expires_at: parameters.text("expires_at"),
    lease: parameters.text("lease"),
    keep_lease: parameters.firmFlag("keep_lease"),
  };
  const refuse = refuseWith("invalid_parameter");
  // A repeated request gets its first result, even if its moment of expiry has passed.
  lifetimeOf(words, headers.has("idempotency-key") ? 0 : Date.now(), refuse);
  const value = await readBody(request);
  return (nowMs) => {
    const put = putOperation({ key, value, contentType, metadata, ...lifetimeOf(words, nowMs, refuse) });
    return conditional(put, compares, key);
  };
}

function contentTypeOf(headers: Headers): string {
  const contentType = headers.get("content-type") ?? "";
  if (!isHeaderText(contentType, maxContentTypeLength)) {
    throw new ApiError("invalid_header", `Content-Type must be at most ${maxContentTypeLength} ASCII characters.`);
  }
  refuseCompression(headers);
  if (headers.has("content-range")) throw new ApiError("invalid_header", "Content-Range is not supported.");
  return contentType;
}

/**
 * In the response, `revision` is the store's after the deletion. The other revisions are the key's last ones.
 * `previous=true` adds the deleted item.
 */
export async function deleteKey(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const key = pathKeyOf(c);
  const request = groupRequest(c, ["previous"]);
  const withValue = request.parameters.firmFlag("previous");
  const deletion = deleteOperation(oneKey(key), withValue ? "values" : "keys");
  const operation = conditional(deletion, writeCompares(request.headers, key), key);
  const { result, revision, position } = await send(cluster, request, "delete", operation);
  const [item] = result.previous;
  if (item === undefined) throw new ApiError("key_not_found", "There is no such key.", { position });
  const previous = withValue ? { previous: itemJson(item) } : {};
  const body = { ...keyJson(key), revision, ...revisionsJson(item), ...previous, ...slashWarning(request.rest) };
  return jsonResponse(200, body, position);
}

/** `POST /kv/{key}/increment` adds `by`, within the limits of the request. A missing key counts as 0. */
export async function incrementKey(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const request = groupRequest(c, incrementNames);
  const path = incrementedPath(request.rest);
  const key = keyOf(path);
  const { parameters } = request;
  const words = {
    by: parameters.text("by"),
    ttl: parameters.text("ttl"),
    min: parameters.text("min"),
    max: parameters.text("max"),
  };
  const increment = incrementOf(key, words, refuseWith("invalid_parameter"));
  const compares = writeCompares(request.headers, key);
  await refuseBody(request.request, "An increment takes no body: use ?by=.");
  const operation = conditional(increment, compares, key);
  const { result, revision, position } = await send(cluster, request, "increment", operation);
  const revisions = { revision, ...revisionsJson(result) };
  const body = { ...keyJson(key), value: result.value, ...revisions, ...slashWarning(path) };
  return jsonResponse(result.created ? 201 : 200, body, position, { etag: entityTag(result.modRevision) });
}

/**
 * Replicates a write to one key. Throws the store's refusal, or `precondition_failed` if the conditions do not hold.
 */
async function send<Wanted extends Kind>(
  cluster: ClusterClient,
  { target, headers }: GroupRequest,
  kind: Wanted,
  command: CommandBody | BuildCommand,
): Promise<Written<Wanted>> {
  const store = new StoreClient(cluster, target);
  const written = await store.command("txn", command, { idempotencyKey: idempotencyOf(headers) });
  const [result] = written.txn.results;
  if (!written.txn.succeeded) throw preconditionFailed(result, written);
  if (result?.kind !== kind) throw new Error(`a ${kind} was answered as a ${result?.kind}`);
  return { ...written, result: result as ResultOf<Wanted> };
}

export function preconditionFailed(result: OperationResult | undefined, { position }: StoreOutcome<"txn">): ApiError {
  const [item] = result?.kind === "range" ? result.items : [];
  if (item === undefined) return new ApiError("precondition_failed", "There is no such key.", { position });
  const etag = entityTag(item.modRevision);
  return new ApiError("precondition_failed", `The key's ETag is ${etag}.`, { position, headers: { etag } });
}

export async function deleteKeys(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { parameters, headers, target } = groupRequest(c, ["prefix", "all"]);
  refuseConditions(headers);
  const span = spanOf(parameters);
  const operation = conditional(deleteOperation(span), [], span.key);
  const store = new StoreClient(cluster, target);
  const { txn, revision, position } = await store.txn(operation, { idempotencyKey: idempotencyOf(headers) });
  const [result] = txn.results;
  const deleted = result?.kind === "delete" ? result.deleted : 0;
  return jsonResponse(200, { deleted, revision }, position);
}

/** Refuses an empty prefix, which may come from a variable that was never set. Deleting all keys takes `all=true`. */
function spanOf(parameters: Parameters): KeySpan {
  const prefix = checkedBound("prefix", parameters.unambiguousBytes("prefix"));
  const all = parameters.firmFlag("all");
  if (prefix !== null && !all) return keysWithPrefix(prefix);
  if (prefix === null && all) return allKeys;
  throw new ApiError(
    "invalid_parameter",
    "Select the keys to delete with a prefix that is not empty, or with all=true.",
  );
}
