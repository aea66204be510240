/** The reads of keys: one key, its history, several keys at one revision, and lists. */

import { smallBytes } from "../../support/memory.ts";
import type { Position } from "../../cluster/routing/node-call.ts";
import { cursorRule, encodeCursor, keyBeforePage, pageLimit } from "../cursor.ts";
import type { GroupRequest } from "../group-request.ts";
import { Fields, readJsonBody } from "../body/json-fields.ts";
import { entityTag, metadataHeaders, readCondition, weakEntityTag } from "../headers.ts";
import { keyFields, readKey } from "../operations.ts";
import { type Parameters, refuseParameter } from "../parameters.ts";
import { read } from "../read.ts";
import { headersWith, jsonResponse, respond } from "../respond.ts";
import { ApiError } from "../../cluster/errors.ts";
import {
  defaultContentType,
  itemJson,
  keyJson,
  leaseJson,
  prefixJson,
  updateJson,
  valueJson,
} from "../../kv/item-json.ts";
import { isHeaderText, maxContentTypeLength, maxGetKeys } from "../../kv/limits.ts";
import type { Item, ListQuery } from "../../kv/model.ts";
import { oneKey, rangeOperation } from "../../kv/operations.ts";

/**
 * Any client may have stored the content, so browsers must not guess its type or run it in this origin. Caches must
 * revalidate, because reads are linearizable. Proxies must not transform it, which would weaken the ETag.
 */
const contentHeaders = new Headers({
  "x-content-type-options": "nosniff",
  "content-security-policy": "default-src 'none'; sandbox",
  "cache-control": "private, no-cache, no-transform",
});

export async function getKey(key: Uint8Array, wanted: GroupRequest): Promise<Response> {
  if (wanted.parameters.flag("history")) return await keyHistory(wanted, key);
  refuseAlone(wanted.parameters);
  const asJson = wanted.parameters.choice("format", ["json"]) === "json";
  const keysOnly = !asJson && wanted.request.method === "HEAD";
  const revision = wanted.parameters.revision();
  const query = { ...rangeOperation({ ...oneKey(key), keysOnly, revision }), withUpdates: asJson };
  const { range, position, revision: storeRevision } = await read(wanted, "range", query);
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
  const name = ["limit", "cursor", "values"].find((one) => parameters.has(one));
  if (name !== undefined) refuseParameter(name, "requires history=true");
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
  // A response to HEAD has no body to take the length from, and a large value is sent as a stream.
  if (value === null || valueBytes > smallBytes) headers["content-length"] = String(valueBytes);
  return respond(200, value, contentHeaders, headers);
}

/** The types of a value whose writer named none: curl's default, and ours. Browsers download both. */
const unnamedTypes: readonly string[] = ["application/x-www-form-urlencoded", defaultContentType];

/** A browser gets text of an unnamed type as text, so that it shows it. */
function typeHeaders({ contentType, value }: Item, wanted: Headers): Record<string, string> {
  const type = contentType !== "" && isHeaderText(contentType, maxContentTypeLength) ? contentType : defaultContentType;
  if (!unnamedTypes.includes(type)) return { "content-type": type };
  const isPage = wanted.get("accept")?.includes("text/html") === true;
  const isText = isPage && value !== null && valueJson(value).encoding === "utf8";
  return { "content-type": isText ? "text/plain; charset=utf-8" : type, vary: "accept" };
}

/**
 * The body is `{"keys": ["a", {"key": "/wA=", "key_encoding": "base64"}], "keys_only": false}`. Returns one item per
 * key in the same order, or null for a missing key.
 */
export async function getKeys(wanted: GroupRequest): Promise<Response> {
  const fields = new Fields(await readJsonBody(wanted.request), "", ["keys", "keys_only"]);
  const keys = keysOf(fields);
  const query = { kind: "getMany", keys, withValues: !fields.flag("keys_only"), withUpdates: true } as const;
  const { items, revision, position } = await read(wanted, "many", query);
  return jsonResponse(200, { items: items.map((item) => (item === null ? null : itemJson(item))), revision }, position);
}

function keysOf(fields: Fields): readonly Uint8Array[] {
  const list = fields.list("keys") ?? fields.refuse("keys", "is required");
  if (list.length < 1 || list.length > maxGetKeys) fields.refuse("keys", `must have 1 to ${maxGetKeys} entries`);
  return list.map((entry, at) => {
    const name = `keys[${at}]`;
    if (typeof entry === "string") return readKey(new Fields({ [name]: entry }, "", [name]), name);
    return readKey(new Fields(entry, name, keyFields));
  });
}

/**
 * Returns `{items, cursor, revision}`. The history begins at the compacted revision. `cursor` leads to earlier revisions
 * and is null on the last page.
 */
async function keyHistory(wanted: GroupRequest, key: Uint8Array): Promise<Response> {
  const { parameters } = wanted;
  for (const name of ["format", "revision"]) {
    if (parameters.has(name)) refuseParameter(name, "cannot be combined with history");
  }
  const withValues = parameters.flag("values");
  const query = { kind: "history", key, before: before(parameters), limit: pageLimit(parameters), withValues } as const;
  const { items, more, revision, position } = await read(wanted, "history", query);
  const cursor = more ? String(items.at(-1)?.modRevision ?? 1) : null;
  return jsonResponse(200, { items: items.map(changeJson), cursor, revision }, position);
}

/** An empty cursor means the first page. */
function before(parameters: Parameters): number {
  return parameters.text("cursor") === "" ? 0 : parameters.revision("cursor", cursorRule);
}

/** The same fields as the event of a watch. */
function changeJson(item: Item): object {
  if (item.version > 0) return { type: "put", ...itemJson(item) };
  return { type: "delete", ...keyJson(item.key), mod_revision: item.modRevision, ...updateJson(item.update) };
}

/**
 * Returns `{items, cursor, revision}`. `cursor` leads to the next page and is null on the last one. Each page shows the
 * latest revision unless `revision` selects one: for a consistent list, request all pages at the revision of the first.
 * Large values make a page shorter than `limit`. With a delimiter, a page also has `common_prefixes`, which count
 * towards `limit`.
 */
export async function listKeys(wanted: GroupRequest): Promise<Response> {
  const { parameters } = wanted;
  const withMetadata = parameters.flag("metadata");
  const query = { ...listQuery(parameters), withUpdates: true };
  const { items, commonPrefixes, next, revision, position } = await read(wanted, "list", query);
  const body = {
    items: items.map((item) => itemJson(item, withMetadata)),
    ...(query.delimiter.length > 0 && { common_prefixes: commonPrefixes.map(prefixJson) }),
    cursor: next === null ? null : encodeCursor(next),
    revision,
  };
  return jsonResponse(200, body, position);
}

function listQuery(parameters: Parameters): ListQuery {
  return {
    kind: "list",
    prefix: parameters.bound("prefix") ?? new Uint8Array(0),
    start: parameters.bound("start"),
    end: parameters.bound("end"),
    after: keyBeforePage(parameters),
    reverse: parameters.flag("reverse"),
    delimiter: parameters.bound("delimiter") ?? new Uint8Array(0),
    limit: pageLimit(parameters),
    keysOnly: parameters.flag("keys_only"),
    revision: parameters.revision(),
  };
}
