/** The REST API's JSON of keys, values and items, which watches send over WebSockets too. */

import { encodeBase64 } from "../../support/bytes/base64.ts";
import { parseForJson } from "../../support/json/exact-json.ts";
import { type Item, type LeaseId, noLease, type Revisions, type Update } from "./model.ts";

/** The content type of a value that was stored without one (RFC 9110, section 8.3). */
export const defaultContentType = "application/octet-stream";

export interface KeyJson {
  readonly key: string;
  /** Present when the key is not UTF-8. */
  readonly key_encoding?: "base64";
}

export interface ValueJson {
  readonly value: string;
  /** `utf8` for a value that is valid UTF-8. */
  readonly encoding: "utf8" | "base64";
}

export interface RevisionsJson {
  readonly create_revision: number;
  readonly mod_revision: number;
  readonly version: number;
}

export interface ItemJson extends KeyJson, RevisionsJson, Partial<ValueJson> {
  readonly value_bytes: number;
  readonly content_type: string;
  /** Present if the client stored metadata, and the call returns it. */
  readonly metadata?: unknown;
  /** Present if the key is attached to a lease. */
  readonly lease?: LeaseId;
  /** The time of the last change, in RFC 3339 format. Present if the call returns it. */
  readonly updated_at?: string;
  /** Present if the last change has a named author. */
  readonly updated_by?: string;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: false, ignoreBOM: true });

export function keyJson(key: Uint8Array): KeyJson {
  const text = utf8Of(key);
  return text === undefined ? { key: encodeBase64(key), key_encoding: "base64" } : { key: text };
}

export function prefixJson(prefix: Uint8Array): { prefix: string; prefix_encoding?: "base64" } {
  const text = utf8Of(prefix);
  return text === undefined ? { prefix: encodeBase64(prefix), prefix_encoding: "base64" } : { prefix: text };
}

/** Text if the value is valid UTF-8, otherwise base64. */
export function valueJson(value: Uint8Array): ValueJson {
  const text = utf8Of(value);
  return text === undefined ? { value: encodeBase64(value), encoding: "base64" } : { value: text, encoding: "utf8" };
}

export function revisionsJson({ createRevision, modRevision, version }: Revisions): RevisionsJson {
  return { create_revision: createRevision, mod_revision: modRevision, version };
}

export function leaseJson(lease: LeaseId): { lease?: LeaseId } {
  return lease === noLease ? {} : { lease };
}

/** Lists pass false for `withMetadata`, because they leave out the metadata. */
export function itemJson(item: Item, withMetadata = true): ItemJson {
  const { key, value, valueBytes, contentType, lease } = item;
  const metadata = withMetadata ? parseMetadata(item.metadata, parseForJson) : undefined;
  return {
    ...keyJson(key),
    ...(value && valueJson(value)),
    value_bytes: valueBytes,
    content_type: contentType === "" ? defaultContentType : contentType,
    ...(metadata !== undefined && { metadata }),
    ...leaseJson(lease),
    ...revisionsJson(item),
    ...updateJson(item.update),
  };
}

/** The size of the parts of an item that can be long. */
export function shownBytes(item: Item | null): number {
  return item === null ? 0 : item.key.length + (item.value?.length ?? 0) + item.metadata.length;
}

export function updateJson(update: Update | undefined): Pick<ItemJson, "updated_at" | "updated_by"> {
  if (update === undefined) return {};
  const { timeMs, author } = update;
  return { updated_at: new Date(timeMs).toISOString(), ...(author !== "" && { updated_by: author }) };
}

/**
 * Returns undefined if the metadata is empty or is not valid JSON, which is possible because the store does not
 * validate it.
 */
export function parseMetadata(metadata: string, parse: (text: string) => unknown = JSON.parse): unknown {
  try {
    return metadata === "" ? undefined : parse(metadata);
  } catch {
    return undefined;
  }
}

/** Undefined for bytes that are not UTF-8. */
function utf8Of(bytes: Uint8Array): string | undefined {
  const text = decoder.decode(bytes);
  if (!text.includes("\uFFFD")) return text;
  // A replacement character either marks an invalid sequence or is part of a valid text. Only a valid text encodes back
  // to the same bytes.
  const again = encoder.encode(text);
  return again.length === bytes.length && again.every((byte, at) => byte === bytes[at]) ? text : undefined;
}
