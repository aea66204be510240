/**
 * Reads and writes the headers of the API: conditions, idempotency keys, metadata and bookmarks.
 *
 * These functions throw `invalid_header` for a header that is malformed or unsupported. Conditions are HTTP's
 * `If-Match` and `If-None-Match`, with a key's revision as its ETag.
 */

import { decodeBase64Url, encodeBase64Url } from "../../support/bytes/base64.ts";
import { writeExactJson } from "../../support/json/exact-json.ts";
import { jsonLossOf, lossOverRpc } from "../../support/json/json-loss.ts";
import { ByteReader, ByteWriter, unlessMalformed } from "../../support/bytes/records.ts";
import type { Position } from "../../group/routing/transport/node-call.ts";
import type { IdempotencyKey } from "../service/idempotency.ts";
import type { ExpectedKey } from "../service/store.ts";
import { parseMetadata } from "../model/item-json.ts";
import { isHeaderText, maxIdempotencyKeyLength, maxMetadataBytes } from "../model/limits.ts";
import { isHuge } from "../../support/memory/size.ts";
import { ApiError } from "../../group/base/errors.ts";
import type { Refuse } from "./parse.ts";

/**
 * Matches an entity tag of this API, which is the key's `mod_revision` in quotes. RFC 9110 rules out weak tags in
 * `If-Match`, because a server may be unable to tell whether the value is the same. Here the revision identifies the
 * value, so a weak tag is accepted too.
 */
const revisionTag = /^(?:W\/)?"(0|[1-9]\d{0,15})"$/;
/** `If-None-Match` may have several tags, and weak ones: proxies weaken a tag when they compress the response. */
const listedTags = /(?:^|,)\s*(?:W\/)?("[^"]*")(?=\s*(?:,|$))/g;

export function entityTag(modRevision: number): string {
  return `"${modRevision}"`;
}

/**
 * The condition of a write to one key (RFC 9110, section 13). Unsupported forms are refused, because ignoring a condition
 * could lose data: lists, both headers at once, and dates.
 */
export function expectedKeyOf(headers: Headers): ExpectedKey {
  const ifMatch = headers.get("if-match");
  const ifNoneMatch = headers.get("if-none-match");
  if (headers.has("if-unmodified-since") || headers.has("if-modified-since")) {
    throw new ApiError("invalid_header", "Values have no modification dates. Use If-Match with the ETag.");
  }
  if (ifMatch === null) {
    if (ifNoneMatch === null) return null;
    if (ifNoneMatch.trim() === "*") return "absent";
    throw new ApiError("invalid_header", "If-None-Match must be * in a write.");
  }
  if (ifNoneMatch !== null) throw new ApiError("invalid_header", "Use either If-Match or If-None-Match.");
  return ifMatch.trim() === "*" ? "present" : matchedRevision(ifMatch);
}

/** Refuses conditional headers on requests that are not about a single key. */
export function refuseConditions(headers: Headers): void {
  const names = ["if-match", "if-none-match", "if-modified-since", "if-unmodified-since"];
  if (!names.some((name) => headers.has(name))) return;
  throw new ApiError("invalid_header", "Conditional headers work with single keys only. Use POST /v1/txn.");
}

/** Evaluates the conditional headers of a read against the key's revision. */
export function readCondition(headers: Headers, modRevision: number): "proceed" | "not_modified" | "failed" {
  const ifMatch = headers.get("if-match");
  if (ifMatch !== null && ifMatch.trim() !== "*" && matchedRevision(ifMatch) !== modRevision) return "failed";
  const ifNoneMatch = headers.get("if-none-match");
  if (ifNoneMatch === null) return "proceed";
  const tags = Array.from(ifNoneMatch.matchAll(listedTags), ([, tag]) => tag);
  const known = ifNoneMatch.trim() === "*" || tags.includes(entityTag(modRevision));
  return known ? "not_modified" : "proceed";
}

function matchedRevision(ifMatch: string): number {
  const [, digits] = revisionTag.exec(ifMatch.trim()) ?? [];
  const revision = Number(digits);
  if (Number.isSafeInteger(revision)) return revision;
  throw new ApiError("invalid_header", 'If-Match must be * or one ETag as this API sent it, such as "7".');
}

/** Null if the request has no key. */
export function idempotencyOf(headers: Headers, maxKeyLength = maxIdempotencyKeyLength): IdempotencyKey | null {
  const key = headers.get("idempotency-key");
  const session = headers.get("idempotency-session");
  if (key === null) {
    if (session === null) return null;
    throw new ApiError("invalid_header", "Idempotency-Session requires an Idempotency-Key.");
  }
  if (key.length < 1 || !isHeaderText(key, maxKeyLength)) {
    throw new ApiError("invalid_header", `Idempotency-Key must be 1 to ${maxKeyLength} ASCII characters.`);
  }
  if (session === null) return { key, session: "" };
  if (session.length >= 1 && isHeaderText(session, maxIdempotencyKeyLength)) return { key, session };
  throw new ApiError("invalid_header", "Idempotency-Session must be a session id from POST /v1/sessions.");
}

/**
 * Throws if the request has an idempotency header. It is for routes that are retried safely in another way, which
 * `advice` describes.
 */
export function refuseIdempotency(headers: Headers, advice: string): void {
  if (!headers.has("idempotency-key") && !headers.has("idempotency-session")) return;
  throw new ApiError("invalid_header", `Idempotency-Key is not supported here: ${advice}.`);
}

/**
 * Returns the idempotency key, or null, for a route that does not support sessions. Throws if the request names a
 * session.
 */
export function idempotencyKeyOf(headers: Headers): string | null {
  const idempotency = idempotencyOf(headers);
  if (idempotency === null || idempotency.session === "") return idempotency?.key ?? null;
  throw new ApiError("invalid_header", "Idempotency-Session works with keys, transactions and batches only.");
}

const metadataHeader = "x-raft-metadata";
const tooLong = `must be at most ${maxMetadataBytes} bytes long`;
const beyondAscii = /[\u007f-\uffff]/g;

/**
 * Returns the JSON text of `X-Raft-Metadata`, which is stored as the client wrote it. Empty for missing metadata and
 * for `null`.
 */
export function metadataOfHeaders(headers: Headers): string {
  const text = headers.get(metadataHeader)?.trim() ?? "";
  if (text === "" || text === "null") return "";
  if (!isHeaderText(text, maxMetadataBytes)) {
    throw new ApiError("invalid_header", `X-Raft-Metadata ${tooLong}, with non-ASCII characters as \\u escapes.`);
  }
  if (parseMetadata(text) === undefined) throw new ApiError("invalid_header", "X-Raft-Metadata must be JSON.");
  return text;
}

/** The text to store for a value in a JSON body. Empty for undefined and null. */
export function metadataOfJson(value: unknown, refuse: Refuse): string {
  if (value === undefined || value === null) return "";
  if (isHuge(value)) refuse("metadata", tooLong);
  const loss = lossOverRpc(value, jsonLossOf);
  if (loss !== undefined) refuse("metadata", loss.slice(0, -1));
  const json = writeExactJson(value) ?? refuse("metadata", "must be JSON");
  const text = json.length > maxMetadataBytes ? json : json.replaceAll(beyondAscii, escaped);
  if (text.length <= maxMetadataBytes) return text;
  // Workers KV and `KvNamespace` count UTF-8, which is shorter than the escapes.
  return new TextEncoder().encode(json).length <= maxMetadataBytes ? json : refuse("metadata", tooLong);
}

/** Escapes non-ASCII characters, because headers are ASCII. */
export function metadataHeaders(text: string): Record<string, string> {
  const header = text.replaceAll(beyondAscii, escaped);
  return header !== "" && isHeaderText(header, header.length) ? { [metadataHeader]: header } : {};
}

function escaped(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
}

export const bookmarkHeader = "x-raft-bookmark";
const bookmarkVersion = 1;

/** How much a client has seen of a group. It is opaque to clients, so that its content may change. */
export interface Bookmark {
  /** The number of recoveries by force so far. Indexes of different generations can't be compared. */
  readonly generation: number;
  readonly index: number;
}

export function encodeBookmark({ generation, index }: Bookmark): string {
  return encodeBase64Url(new ByteWriter(17).u8(bookmarkVersion).u32(generation).u53(index).finish());
}

/** Undefined if the text is not a bookmark. */
export function decodeBookmark(text: string): Bookmark | undefined {
  const bytes = decodeBase64Url(text);
  if (bytes === undefined) return undefined;
  return unlessMalformed(() => {
    const reader = new ByteReader(bytes);
    if (reader.u8() !== bookmarkVersion) return undefined;
    const bookmark = { generation: reader.u32(), index: reader.u53() };
    reader.end();
    return bookmark;
  });
}

/** A response's bookmark is never older than the request's, so clients can keep only the latest one. */
export function keepBookmark(request: Request, response: Response): void {
  const text = request.headers.get(bookmarkHeader);
  const sent = text === null ? undefined : decodeBookmark(text);
  if (sent === undefined) return;
  const { headers } = response;
  const given = decodeBookmark(headers.get(bookmarkHeader) ?? "");
  const isBehind = given === undefined || (given.generation - sent.generation || given.index - sent.index) < 0;
  if (isBehind) headers.set(bookmarkHeader, encodeBookmark(sent));
}

/** Undefined if the request has none. */
export function bookmarkOf(headers: Headers): Bookmark | undefined {
  const text = headers.get(bookmarkHeader);
  if (text === null || text === "") return undefined;
  const bookmark = decodeBookmark(text);
  if (bookmark !== undefined) return bookmark;
  throw new ApiError("invalid_header", "X-Raft-Bookmark must come from an earlier response of this group.");
}

/** Refuses a bookmark from before a recovery by force, which may have lost the data that the client saw. */
export function checkGeneration(bookmark: Bookmark | undefined, position: Position | undefined): void {
  if (bookmark === undefined || position === undefined || position.generation <= bookmark.generation) return;
  throw new ApiError(
    "bookmark_lost",
    "This group was recovered by force after the bookmark was issued, so data seen then may be lost. Retry without it.",
    { position },
  );
}
