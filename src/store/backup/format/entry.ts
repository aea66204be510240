/**
 * The keys of a backup: one line of JSON each.
 *
 * An `Entry` is one key on its way into or out of a group. It has the time that its lease had left instead of a
 * deadline, because it may be imported much later. The files in the bucket, called the archive, also have the times of
 * changes and the "terms" of leases, so that a restore can compute the remaining time for any moment.
 */

import { Fields } from "../../http/body/json-fields.ts";
import type { Refuse } from "../../http/parse.ts";
import { encodeBase64 } from "../../../support/bytes/base64.ts";
import { ByteWriter, utf8Bytes } from "../../../support/bytes/records.ts";
import { parseForJson, writeExactJson } from "../../../support/json/exact-json.ts";
import { repeatedName } from "../../../support/json/repeated-name.ts";
import { keyJson, parseMetadata, valueJson } from "../../model/item-json.ts";
import {
  isHeaderText,
  maxContentTypeLength,
  maxKeyBytes,
  maxMetadataBytes,
  maxTtlMs,
  maxValueBytes,
} from "../../model/limits.ts";
import { type Item, type LeaseId, noLease, type Revisions } from "../../model/model.ts";
import type { LeaseTerms } from "../../model/query-model.ts";
import { Checksum } from "../../../support/bytes/checksum.ts";

/** The TTL that a lease was granted with, and its expiry. */
export type Terms = Omit<LeaseTerms, "isOwn">;

/** The remaining lifetime of a key. */
export interface Lifetime {
  /** 0 if it has ended. Null if the dump does not say. */
  readonly leftMs: number | null;
  /** The lease that the key shares with others. Null for a lifetime of its own. */
  readonly lease: LeaseId | null;
  /**
   * The time that the first key of this lease has left in the same export. A file may join several exports, and between
   * two of them a lease may have been renewed, or granted again with the same id. This number distinguishes those
   * versions of the lease. It is missing for a state from an archive, which describes a single moment.
   */
  readonly leaseLeftMs?: number;
  /** The terms that give the remaining lifetime at another time. Only an archive stores them. */
  readonly terms?: Terms;
}

export interface Entry {
  readonly key: Uint8Array;
  /** Null for a deletion. */
  readonly value: Uint8Array | null;
  /**
   * True if `value` is empty only because the dump has no value for the key. Such an entry must not overwrite a stored
   * value that is not empty.
   */
  readonly lacksValue?: boolean;
  /** Empty for none. */
  readonly contentType: string;
  /** JSON text. Empty for none. */
  readonly metadata: string;
  /** Null for a key that never expires. */
  readonly lifetime: Lifetime | null;
  /** The revision of the key's last change. Missing if the dump does not have it. */
  readonly revision?: number;
  /** The time of that change. Only the changes in an archive have it. */
  readonly timeMs?: number;
  /** The terms of the lease that the key had until that change. Only the changes in an archive have them. */
  readonly replacedTerms?: Terms;
}

/** Whether the lifetime of a key is over, or unknown. */
export function hasEnded({ lifetime }: Entry): boolean {
  return lifetime !== null && (lifetime.leftMs ?? 0) <= 0;
}

export function entryOf({ key, value, contentType, metadata }: Item, lifetime: Lifetime | null): Entry {
  return { key, value, contentType, metadata: exportedMetadata(metadata), lifetime };
}

const stringsAndNumbers = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/**
 * Returns metadata in its normal form, as parsed and serialized again, if that changes only blanks, escapes and the
 * order of members. If it would change a number or drop a repeated name, returns the stored text.
 */
function exportedMetadata(stored: string): string {
  const normal = normalMetadata(stored);
  if (normal === stored || normal === "") return normal;
  const isChanged = (token: string): boolean => !token.startsWith('"') && JSON.stringify(parseForJson(token)) !== token;
  const loses = repeatedName(stored) !== undefined || (stored.match(stringsAndNumbers) ?? []).some(isChanged);
  return loses ? stored : (normal ?? stored);
}

/**
 * Parses stored metadata and serializes it again. Returns undefined if that form exceeds the limit, as with many
 * numbers like `1e20`.
 */
function normalMetadata(stored: string): string | undefined {
  return metadataText(parseMetadata(stored, parseForJson));
}

const beyondAscii = /[\u007f-\uffff]/g;

/**
 * Serializes metadata with escapes for non-ASCII characters, as the API stores it. If that exceeds the limit, it is
 * serialized without them, as `KvNamespace` does. Returns undefined if neither form fits.
 */
function metadataText(value: unknown): string | undefined {
  if (value === undefined || value === null) return "";
  const plain = writeExactJson(value);
  if (plain === undefined || plain.length > maxMetadataBytes) return undefined;
  const escaped = plain.replaceAll(beyondAscii, (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, "0")}`);
  return [escaped, plain].find((text) => utf8Bytes(text) <= maxMetadataBytes);
}

/** The text to store for the metadata in a dump. */
export function dumpedMetadata(value: unknown, refuse: Refuse): string {
  return metadataText(value) ?? refuse("metadata", `must be at most ${maxMetadataBytes} bytes of JSON`);
}

/**
 * Returns the line of an entry, without a line break.
 *
 * @param lagMs if it is given, the line also gets the times that only an archive has. It is added to each of them, to
 * convert cluster time to the wall clock
 */
export function entryLine(entry: Entry, revisions: Partial<Revisions>, lagMs?: number): string {
  const { key, value, contentType, metadata, lifetime } = entry;
  const times = lagMs === undefined ? {} : timesJson(entry, lagMs);
  if (value === null) {
    return JSON.stringify({ ...keyJson(key), deleted: true, mod_revision: revisions.modRevision, ...times });
  }
  // With escapes, the text of a larger value could exceed the longest line of an import.
  const { value: text, encoding } =
    value.length > maxValueBytes ? { value: encodeBase64(value), encoding: "base64" as const } : valueJson(value);
  const line = JSON.stringify({
    ...keyJson(key),
    value: text,
    ...(encoding === "base64" && { encoding }),
    ...(entry.lacksValue === true && { lacks_value: true }),
    ...(contentType !== "" && { content_type: contentType }),
    ...(typeof lifetime?.leftMs === "number" && { ttl_ms: lifetime.leftMs }),
    ...(typeof lifetime?.lease === "string" && { lease: lifetime.lease }),
    create_revision: revisions.createRevision,
    mod_revision: revisions.modRevision,
    version: revisions.version,
    ...times,
  });
  if (metadata === "") return line;
  const normal = normalMetadata(metadata);
  const usual = normal === undefined ? "" : `,"metadata":${normal}`;
  const exact = normal === metadata ? "" : `,"metadata_text":${JSON.stringify(metadata)}`;
  return `${line.slice(0, -1)}${usual}${exact}}`;
}

function timesJson({ timeMs, lifetime, replacedTerms: replaced }: Entry, lagMs: number): object {
  const terms = lifetime?.terms;
  return {
    ...(timeMs !== undefined && { time_ms: timeMs + lagMs }),
    ...(terms !== undefined && { granted_ms: terms.ttlMs, expires_at_ms: terms.expiresAtMs + lagMs }),
    ...(replaced && { replaced_granted_ms: replaced.ttlMs, replaced_expires_at_ms: replaced.expiresAtMs + lagMs }),
  };
}

const entryFields = [
  ...(["key", "key_encoding", "value", "encoding", "content_type", "metadata", "ttl_ms", "lease"] as const),
  ...(["deleted", "lacks_value", "create_revision", "mod_revision", "version"] as const),
  ...(["metadata_text", "time_ms", "granted_ms", "expires_at_ms"] as const),
  ...(["replaced_granted_ms", "replaced_expires_at_ms"] as const),
];

/** Throws an `ApiError` that names the position and the cause. */
export function readEntry(json: unknown, path: string): Entry {
  const fields = new Fields(json, path, entryFields);
  const isDeleted = fields.flag("deleted");
  if (fields.has("value") === isDeleted) fields.refuse("value", isDeleted ? "must be omitted" : "is required");
  return checkedEntry(fields, {
    key: fields.bytes("key", "key_encoding") ?? fields.refuse("key", "is required"),
    value: fields.bytes("value", "encoding") ?? null,
    contentType: fields.text("content_type") ?? "",
    metadata: readMetadata(fields),
    lifetime: readLifetime(fields),
    ...(fields.flag("lacks_value") && { lacksValue: true }),
    ...(fields.has("mod_revision") && { revision: fields.number("mod_revision") }),
    ...(fields.has("time_ms") && { timeMs: fields.number("time_ms") }),
    ...(fields.has("replaced_granted_ms") && { replacedTerms: readTerms(fields, "replaced_") }),
  });
}

function readMetadata(fields: Fields): string {
  const text = fields.text("metadata_text");
  if (text === undefined) return dumpedMetadata(fields.value("metadata"), fields.refuse);
  const isValid = utf8Bytes(text) <= maxMetadataBytes && parseMetadata(text) !== undefined;
  if (!isValid) fields.refuse("metadata_text", `must be at most ${maxMetadataBytes} bytes of JSON`);
  // A line can have its metadata twice, as `metadata` and as `metadata_text`. If a user has edited only one of them,
  // that edit must not be ignored.
  if (fields.has("metadata") && metadataText(fields.value("metadata")) !== normalMetadata(text)) {
    fields.refuse("metadata_text", "must have the value of metadata, or be omitted");
  }
  return exportedMetadata(text);
}

function readLifetime(fields: Fields): Lifetime | null {
  const id = fields.int64("lease") ?? noLease;
  const lease = id === noLease ? null : id;
  if (!fields.has("ttl_ms")) return lease === null ? null : { leftMs: null, lease };
  const leftMs = checkedTtlMs(fields, "ttl_ms", fields.number("ttl_ms"));
  if (!fields.has("granted_ms")) return { leftMs, lease };
  return { leftMs, lease, terms: readTerms(fields, "") };
}

function readTerms(fields: Fields, start: "" | "replaced_"): Terms {
  return { ttlMs: fields.number(`${start}granted_ms`), expiresAtMs: fields.number(`${start}expires_at_ms`) };
}

/** Refuses a lifetime that the store would refuse. */
export function checkedTtlMs(fields: Pick<Fields, "refuse">, name: string, ttlMs: number): number {
  if (ttlMs <= maxTtlMs) return ttlMs;
  const unit = name === "ttl_ms" ? "milliseconds" : "seconds";
  return fields.refuse(name, `must be in ${unit}, and give a TTL of at most ${maxTtlMs / 1000} seconds`);
}

/** Refuses what the store would refuse, except a large value: `DumpReader` names those together. */
export function checkedEntry(fields: Pick<Fields, "refuse">, entry: Entry): Entry {
  const { key, contentType } = entry;
  if (key.length < 1 || key.length > maxKeyBytes) fields.refuse("key", `must be 1 to ${maxKeyBytes} bytes long`);
  if (isHeaderText(contentType, maxContentTypeLength)) return entry;
  return fields.refuse("content_type", `must be at most ${maxContentTypeLength} ASCII characters`);
}

/**
 * A checksum of the content of keys: each key without its prefix, its value, its content type and its metadata. It
 * ignores revisions and lifetimes, so a copy of the keys has the same checksum.
 */
export class ContentChecksum {
  private readonly checksum: Checksum;
  private readonly prefixBytes: number;

  /** @param before the checksum of earlier keys, as `text` */
  constructor(prefixBytes: number, before = "0") {
    this.prefixBytes = prefixBytes;
    this.checksum = new Checksum(Number.parseInt(before, 16));
  }

  add({ key, value, contentType, metadata }: Entry): void {
    const parts = new ByteWriter(key.length + (value?.length ?? 0) + contentType.length + metadata.length + 16);
    parts.bytes(key.subarray(this.prefixBytes)).bytes(value ?? new Uint8Array(0));
    this.checksum.add(parts.text(contentType).text(metadata).finish());
  }

  get text(): string {
    return hexOf(this.checksum);
  }
}

/** Eight hexadecimal digits, as other programs print a CRC-32. */
export function hexOf({ value }: Checksum): string {
  return value.toString(16).padStart(8, "0");
}

/** An import begins to write when it has read so many entries, even if their dump is not yet verified. */
export const firstWriteKeys = 500;
