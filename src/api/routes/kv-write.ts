/** `PUT`, `DELETE` and `POST` of `/kv/{key}`, and `DELETE /kv` for all keys with a prefix. */

import type { Position } from "../../cluster/routing/node-call.ts";
import { revertKeyTo } from "../../cluster/store/revert.ts";
import { readBody, refuseBody, refuseCompression } from "../body/body.ts";
import { type GroupRequest, keyOf, slashWarning } from "../group-request.ts";
import { entityTag, expectedKeyOf, idempotencyOf, metadataOfHeaders, refuseConditions } from "../headers.ts";
import { incrementOf } from "../operations.ts";
import { type Parameters, refuseParameter } from "../parameters.ts";
import { lifetimeOf } from "../parse.ts";
import { jsonResponse } from "../respond.ts";
import { ApiError } from "../../cluster/errors.ts";
import type { KeyConditions, KeyWrite } from "../../cluster/store/store.ts";
import { itemJson, keyJson, leaseJson, revisionsJson } from "../../kv/item-json.ts";
import { isHeaderText, maxContentTypeLength } from "../../kv/limits.ts";
import type { KeySpan, PutOperation } from "../../kv/model.ts";
import { allKeys, deleteOperation, keysWithPrefix, oneKey, putOperation, single } from "../../kv/operations.ts";

/** Validates everything else before it reads the body. */
export async function putKey({ request, headers, parameters, rest, store }: GroupRequest): Promise<Response> {
  const key = keyOf(rest);
  const expected = expectedKeyOf(headers);
  const contentType = contentTypeOf(headers);
  const metadata = metadataOfHeaders(headers);
  const [ttl, expiresAt, lease] = ["ttl", "expires_at", "lease"].map((name) => parameters.text(name));
  const words = { ttl, expires_at: expiresAt, lease, keep_lease: parameters.firmFlag("keep_lease") };
  // A repeated request gets its first result, even if its moment of expiry has passed.
  lifetimeOf(words, headers.has("idempotency-key") ? 0 : Date.now(), refuseParameter);
  const value = await readBody(request);
  const build = (nowMs: number): PutOperation =>
    putOperation({ key, value, contentType, metadata, ...lifetimeOf(words, nowMs, refuseParameter) });
  return putResponse(rest, key, await store.writeKey(build, conditionsOf(headers, expected)));
}

function putResponse(path: string, key: Uint8Array, { result, revision, position }: KeyWrite<"put">): Response {
  const revisions = { revision, ...revisionsJson(result) };
  const body = { ...keyJson(key), ...revisions, ...leaseJson(result.lease), ...slashWarning(path) };
  return jsonResponse(result.created ? 201 : 200, body, position, { etag: entityTag(result.modRevision) });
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
export async function deleteKey(
  key: Uint8Array,
  { headers, parameters, rest, store }: GroupRequest,
): Promise<Response> {
  const withValue = parameters.firmFlag("previous");
  const deletion = deleteOperation(oneKey(key), withValue ? "values" : "keys");
  const { result, revision, position } = await store.writeKey(deletion, conditionsOf(headers));
  const [item] = result.previous;
  if (item === undefined) throw new ApiError("key_not_found", "There is no such key.", { position });
  const previous = withValue ? { previous: itemJson(item) } : {};
  const body = { ...keyJson(key), revision, ...revisionsJson(item), ...previous, ...slashWarning(rest) };
  return jsonResponse(200, body, position);
}

/** `POST /kv/{key}/increment` adds `by`, within the limits of the request. A missing key counts as 0. */
export async function incrementKey({ request, headers, parameters, rest, store }: GroupRequest): Promise<Response> {
  const path = rest.slice(0, -"/increment".length);
  const key = keyOf(path);
  const [by, ttl, min, max] = ["by", "ttl", "min", "max"].map((name) => parameters.text(name));
  const increment = incrementOf(key, { by, ttl, min, max }, refuseParameter);
  const expected = expectedKeyOf(headers);
  await refuseBody(request, "An increment takes no body: use ?by=.");
  const { result, revision, position } = await store.writeKey(increment, conditionsOf(headers, expected));
  const body = { ...keyJson(key), value: result.value, revision, ...revisionsJson(result), ...slashWarning(path) };
  return jsonResponse(result.created ? 201 : 200, body, position, { etag: entityTag(result.modRevision) });
}

/** `POST /kv/{key}?revert=REVISION` restores the value that a key had. */
export async function revertKey({ request, headers, parameters, rest, store }: GroupRequest): Promise<Response> {
  if (!parameters.has("revert")) {
    const message = "POST works with /v1/kv/{key}/increment and /v1/kv/{key}?revert= only. Use PUT to store a value.";
    throw new ApiError("method_not_allowed", message, { headers: { allow: "GET, HEAD, PUT, DELETE" } });
  }
  const [key, revision, conditions] = [keyOf(rest), parameters.revision("revert"), conditionsOf(headers)];
  await refuseBody(request, "A revert takes no body: the value comes from the history.");
  return putResponse(rest, key, await revertKeyTo(store, key, revision, conditions));
}

function conditionsOf(headers: Headers, expected = expectedKeyOf(headers)): KeyConditions {
  return { expected, idempotencyKey: idempotencyOf(headers), mismatch };
}

function mismatch(modRevision: number | null, position: Position): ApiError {
  if (modRevision === null) return new ApiError("precondition_failed", "There is no such key.", { position });
  const etag = entityTag(modRevision);
  return new ApiError("precondition_failed", `The key's ETag is ${etag}.`, { position, headers: { etag } });
}

export async function deleteKeys({ headers, parameters, store }: GroupRequest): Promise<Response> {
  refuseConditions(headers);
  const operation = single(deleteOperation(spanOf(parameters)));
  const { txn, revision, position } = await store.txn(operation, { idempotencyKey: idempotencyOf(headers) });
  const [result] = txn.results;
  return jsonResponse(200, { deleted: result?.kind === "delete" ? result.deleted : 0, revision }, position);
}

/** Refuses an empty prefix, which may come from a variable that was never set. Deleting all keys takes `all=true`. */
function spanOf(parameters: Parameters): KeySpan {
  const prefix = parameters.firmBound("prefix");
  const all = parameters.firmFlag("all");
  if (prefix !== null && !all) return keysWithPrefix(prefix);
  if (prefix === null && all) return allKeys;
  throw new ApiError(
    "invalid_parameter",
    "Select the keys to delete with a prefix that is not empty, or with all=true.",
  );
}
