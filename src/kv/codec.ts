/** The fields that all binary records of the key-value store share. */

import { ByteReader, MalformedError } from "../bytes/reader.ts";
import type { ByteWriter } from "../bytes/writer.ts";
import { maxKeyBytes } from "./limits.ts";
import { type Item, type KeySpan, type LeaseId, noLease, type Previous, type Revisions } from "./model.ts";

/** The first byte of every record of `model.ts`. */
export const formatVersion = 2;

/**
 * Decodes the whole of `bytes` with `read`. Returns undefined for invalid bytes, because a state machine may not throw.
 * In the store, only this function catches a `MalformedError`.
 */
export function decode<Value>(
  bytes: Uint8Array,
  read: (reader: ByteReader) => Value,
  version: number = formatVersion,
): Value | undefined {
  try {
    const reader = new ByteReader(bytes);
    if (reader.u8() !== version) return undefined;
    const value = read(reader);
    reader.end();
    return value;
  } catch (error) {
    if (error instanceof MalformedError) return undefined;
    throw error;
  }
}

/** Throws a `MalformedError` if a condition of the store does not hold. */
export function validate(condition: boolean, message: string): asserts condition {
  if (!condition) throw new MalformedError(message);
}

/** Encodes any integer, even an impossible revision, so that the store can refuse it precisely. */
export function writeInteger(writer: ByteWriter, value: number): ByteWriter {
  if (!Number.isInteger(value)) throw new RangeError(`not a whole number: ${value}`);
  return writer.f64(value);
}

export function readInteger(reader: ByteReader): number {
  const value = reader.f64();
  validate(Number.isInteger(value), "not a whole number");
  // Turns -0 into 0.
  return value + 0;
}

/** The flags for the fields that follow. Most items have few of them. */
const itemHas = { value: 1, contentType: 2, metadata: 4, lease: 8, update: 16 } as const;
/** The size of an item without its key, value and texts, at most. */
const itemFrameBytes = 72;

export const previousLevels: readonly Previous[] = ["none", "keys", "values"];

/** The approximate size of an item. */
export function itemBytes({ key, value, contentType, metadata, update }: Item): number {
  const texts = contentType.length + metadata.length + (update?.author.length ?? 0);
  return itemFrameBytes + key.length + texts + (value?.length ?? 0);
}

export function writeItem(writer: ByteWriter, item: Item): void {
  const { value, contentType, metadata, lease, update } = item;
  const present =
    (value === null ? 0 : itemHas.value) |
    (contentType === "" ? 0 : itemHas.contentType) |
    (metadata === "" ? 0 : itemHas.metadata) |
    (lease === noLease ? 0 : itemHas.lease) |
    (update === undefined ? 0 : itemHas.update);
  writeRevisions(writer.u8(present).bytes(item.key), item);
  if (lease !== noLease) writeLease(writer, lease);
  if (contentType !== "") writer.text(contentType);
  if (metadata !== "") writer.text(metadata);
  if (update !== undefined) writer.u53(update.timeMs).text(update.author);
  if (value === null) writer.u32(item.valueBytes);
  else writer.bytes(value);
}

export function readItem(reader: ByteReader): Item {
  const present = reader.u8();
  validate(present < 32, "unknown part of an item");
  const key = reader.bytes();
  const revisions = readRevisions(reader);
  const lease = (present & itemHas.lease) === 0 ? noLease : readLease(reader);
  const contentType = (present & itemHas.contentType) === 0 ? "" : reader.text();
  const metadata = (present & itemHas.metadata) === 0 ? "" : reader.text();
  const updated = (present & itemHas.update) === 0 ? {} : { update: { timeMs: reader.u53(), author: reader.text() } };
  const value = (present & itemHas.value) === 0 ? null : reader.bytes();
  const valueBytes = value === null ? reader.u32() : value.length;
  return { key, ...revisions, lease, contentType, metadata, valueBytes, value, ...updated };
}

export function writeOptionalItem(writer: ByteWriter, item: Item | null): void {
  writer.flag(item !== null);
  if (item !== null) writeItem(writer, item);
}

export function readOptionalItem(reader: ByteReader): Item | null {
  return reader.flag() ? readItem(reader) : null;
}

export function writeRevisions(writer: ByteWriter, revisions: Revisions): ByteWriter {
  return writer.u53(revisions.createRevision).u53(revisions.modRevision).u53(revisions.version);
}

export function readRevisions(reader: ByteReader): Revisions {
  return { createRevision: reader.u53(), modRevision: reader.u53(), version: reader.u53() };
}

/** Eight bytes. Throws for a text that is not an integer. */
export function writeLease(writer: ByteWriter, lease: LeaseId): ByteWriter {
  return writer.i64(BigInt(lease));
}

export function readLease(reader: ByteReader): LeaseId {
  return reader.i64().toString();
}

export function writeSpan(writer: ByteWriter, { key, rangeEnd }: KeySpan): ByteWriter {
  writer.bytes(key);
  return writeOptionalBytes(writer, rangeEnd);
}

/** The key may be empty, which is the start of all keys. The end may be the successor of a longest key. */
export function readSpan(reader: ByteReader): KeySpan {
  const key = readBound(reader);
  return { key, rangeEnd: readOptionalBytes(reader, maxKeyBytes + 1) };
}

export function writeOptionalBytes(writer: ByteWriter, bytes: Uint8Array | null): ByteWriter {
  writer.flag(bytes !== null);
  return bytes === null ? writer : writer.bytes(bytes);
}

export function readOptionalBytes(reader: ByteReader, maxBytes: number): Uint8Array | null {
  if (!reader.flag()) return null;
  const bytes = reader.bytes();
  validate(bytes.length <= maxBytes, "key length");
  return bytes;
}

/** A key, or a bound between keys, which may be empty. */
export function readBound(reader: ByteReader): Uint8Array {
  const key = reader.bytes();
  validate(key.length <= maxKeyBytes, "key length");
  return key;
}

/** A key that can be stored. */
export function readKey(reader: ByteReader): Uint8Array {
  const key = readBound(reader);
  validate(key.length >= 1, "empty key");
  return key;
}
