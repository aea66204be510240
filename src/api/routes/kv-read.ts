/** `GET` and `HEAD` of `/kv/{key}`, and `POST /get` for several keys at one revision. */

import { entityTag, readCondition, weakEntityTag } from "../conditions.ts";
import { type ApiContext, groupRequest } from "../group-request.ts";
import { Fields, noSurrogates, readJsonBody } from "../body/json-fields.ts";
import { pathKeyOf } from "../key-path.ts";
import { metadataHeaders } from "../metadata.ts";
import { keyFields, readKey } from "../operations.ts";
import type { Parameters } from "../parameters.ts";
import { historyParameters, keyHistory } from "./kv-history.ts";
import { read, readParameters, revisionOf } from "../read.ts";
import { headersWith, jsonResponse, respond } from "../respond.ts";
import type { ClusterClient } from "../../cluster/cluster-client.ts";
import { ApiError } from "../../cluster/errors.ts";
import type { Position } from "../../cluster/routing/position.ts";
import { defaultContentType, itemJson, leaseJson, valueJson } from "../../kv/item-json.ts";
import { isHeaderText, maxContentTypeLength, maxGetKeys, maxKeyBytes } from "../../kv/limits.ts";
import type { Item } from "../../kv/model.ts";
import { oneKey, rangeOperation } from "../../kv/operations.ts";

const known = [...readParameters, "format", "revision", ...historyParameters];

/**
 * Any client may have stored the content, so browsers must not guess its type or run it in this origin. Caches must
 * revalidate, because reads are linearizable. Proxies must not transform it, which would weaken the ETag.
 */
const contentHeaders = new Headers({
  "x-content-type-options": "nosniff",
  "content-security-policy": "default-src 'none'; sandbox",
  "cache-control": "private, no-cache, no-transform",
});

export async function getKey(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const key = pathKeyOf(c);
  const wanted = groupRequest(c, known);
  if (wanted.parameters.flag("history")) return await keyHistory(cluster, wanted, key);
  refuseAlone(wanted.parameters);
  const asJson = wanted.parameters.choice("format", ["json"]) === "json";
  const keysOnly = !asJson && wanted.request.method === "HEAD";
  const revision = revisionOf(wanted.parameters);
  const query = { ...rangeOperation({ ...oneKey(key), keysOnly, revision }), withUpdates: asJson };
  const { range, position, revision: storeRevision } = await read(cluster, wanted, "range", query);
  const [item] = range.items;
  if (item === undefined) throw new ApiError("key_not_found", "There is no such key.", { position });
  const etag = asJson ? weakEntityTag(item.modRevision) : entityTag(item.modRevision);
  switch (readCondition(wanted.headers, item.modRevision)) {
    case "failed":
      throw new ApiError("precondition_failed", `The key's ETag is ${etag}.`, { position, headers: { etag } });
    case "not_modified":
      return respond(304, null, contentHeaders, headersWith(position, { etag }));
    case "proceed":
      return asJson
        ? jsonResponse(200, { ...itemJson(item), revision: storeRevision }, position, { etag })
        : valueResponse(item, etag, position, wanted.headers);
  }
}

function refuseAlone(parameters: Parameters): void {
  const name = historyParameters.find((one) => one !== "history" && parameters.has(one));
  if (name !== undefined) throw new ApiError("invalid_parameter", `${name} requires history=true.`);
}

function valueResponse(item: Item, etag: string, position: Position, wanted: Headers): Response {
  const { value, valueBytes } = item;
  const { lease } = leaseJson(item.lease);
  const headers = headersWith(position, {
    ...typeHeaders(item, wanted),
    etag,
    ...metadataHeaders(item.metadata),
    ...(lease !== undefined && { "x-raft-lease": lease }),
  });
  // A response to HEAD has no body to take the length from.
  if (value === null) headers["content-length"] = String(valueBytes);
  return respond(200, value, contentHeaders, headers);
}

/** What a program sends that names no type: curl, and nothing at all. Browsers download both. */
const unnamedTypes: readonly string[] = ["application/x-www-form-urlencoded", defaultContentType];

/** A browser gets text of an unnamed type as text, so that it shows it. */
function typeHeaders({ contentType, value }: Item, wanted: Headers): Record<string, string> {
  const type = contentType !== "" && isHeaderText(contentType, maxContentTypeLength) ? contentType : defaultContentType;
  if (!unnamedTypes.includes(type)) return { "content-type": type };
  const isPage = wanted.get("accept")?.includes("text/html") === true;
  const isText = isPage && value !== null && valueJson(value).encoding === "utf8";
  return { "content-type": isText ? "text/plain; charset=utf-8" : type, vary: "accept" };
}

const encoder = new TextEncoder();

/**
 * The body is `{"keys": ["a", {"key": "/wA=", "key_encoding": "base64"}], "keys_only": false}`. Returns one item per
 * key in the same order, or null for a missing key.
 */
export async function getKeys(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const wanted = groupRequest(c, readParameters);
  const fields = new Fields(await readJsonBody(wanted.request), "", ["keys", "keys_only"]);
  const keys = keysOf(fields);
  const withValues = !fields.flag("keys_only");
  const { items, revision, position } = await read(cluster, wanted, "many", {
    kind: "getMany",
    keys,
    withValues,
    withUpdates: true,
  });
  return jsonResponse(200, { items: items.map((item) => (item === null ? null : itemJson(item))), revision }, position);
}

function keysOf(fields: Fields): readonly Uint8Array[] {
  const list = fields.list("keys") ?? fields.refuse("keys", "is required");
  if (list.length < 1 || list.length > maxGetKeys) fields.refuse("keys", `must have 1 to ${maxGetKeys} entries`);
  return list.map((entry, at) => {
    if (typeof entry !== "string") return readKey(new Fields(entry, `keys[${at}]`, keyFields));
    if (!entry.isWellFormed()) return fields.refuse(`keys[${at}]`, noSurrogates);
    const key = encoder.encode(entry);
    const isKey = key.length >= 1 && key.length <= maxKeyBytes;
    return isKey ? key : fields.refuse(`keys[${at}]`, `must be 1 to ${maxKeyBytes} bytes long`);
  });
}
