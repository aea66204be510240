/**
 * Encodes the parts that the binary records of the key-value store share: fields, items, operations and transactions.
 *
 * The store's limits are not checked when an operation is written, but when it is read. Commands stay in the log, and
 * nodes of different releases read the same bytes, so an existing encoding must never change.
 */

import { lazyList } from "../../support/bytes/lazy-list.ts";
import { ByteReader, type ByteWriter, MalformedError } from "../../support/bytes/records.ts";
import {
  isHeaderText,
  maxContentTypeLength,
  maxKeyBytes,
  maxLeaseRanges,
  maxMetadataBytes,
  maxTtlMs,
  maxTxnDepth,
  maxStoredValueBytes,
} from "./limits.ts";
import {
  type Compare,
  type DeleteOperation,
  type IncrementLimits,
  type IncrementOperation,
  type Item,
  type KeyBounds,
  type KeySpan,
  type LeaseId,
  noLease,
  type Operation,
  type Previous,
  type PutOperation,
  type RangeOperation,
  type Revisions,
  type SortOrder,
  type SortTarget,
  type TxnOperation,
} from "./model.ts";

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

/**
 * The bits in the first byte of an encoded item. Each marks an optional field as present. Most items have few of these
 * fields.
 */
const itemHas = { value: 1, contentType: 2, metadata: 4, lease: 8, update: 16 } as const;
/** An upper bound for the size of an item without its key, value, content type, metadata and author. */
const itemFrameBytes = 72;

const previousLevels: readonly Previous[] = ["none", "keys", "values"];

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
  const { createRevision, modRevision, version } = readRevisions(reader);
  const lease = (present & itemHas.lease) === 0 ? noLease : readLease(reader);
  const contentType = (present & itemHas.contentType) === 0 ? "" : reader.text();
  const metadata = (present & itemHas.metadata) === 0 ? "" : reader.text();
  const update = (present & itemHas.update) === 0 ? null : { timeMs: reader.u53(), author: reader.text() };
  const value = (present & itemHas.value) === 0 ? null : reader.bytes();
  const valueBytes = value === null ? reader.u32() : value.length;
  // With spreads an item takes longer to build, and more memory.
  return update === null
    ? { key, createRevision, modRevision, version, lease, contentType, metadata, valueBytes, value }
    : { key, createRevision, modRevision, version, lease, contentType, metadata, valueBytes, value, update };
}

/**
 * `readLongList` decodes a list at once only if at most this much of the record remains. Decoded elements can take ten
 * times the memory of their bytes.
 */
const maxEagerBytes = 2048;

/**
 * Like `reader.list`, for lists that can be very long because they are not divided into pages. In a long record it only
 * validates the elements, and decodes them again at each access. Each access then returns a new object, so the elements
 * can't be keys of a map.
 */
export function readLongList<Element>(reader: ByteReader, read: (from: ByteReader) => Element): readonly Element[] {
  const length = reader.u32();
  if (length <= 2 || reader.remaining <= maxEagerBytes) return reader.list(read, length);
  const offsets = reader.list(() => {
    const { position } = reader;
    read(reader);
    return position;
  }, length);
  return lazyList(offsets, (offset) => reader.readAt(offset, read));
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

export function writeKeyBounds(writer: ByteWriter, ranges: readonly KeyBounds[]): void {
  writer.list(ranges, (to, bounds) => to.bytes(bounds[0]).bytes(bounds[1]));
}

export function readKeyBounds(reader: ByteReader): readonly KeyBounds[] {
  const ranges = reader.list((from) => [from.bytes(), from.bytes()] as const);
  validate(ranges.length <= maxLeaseRanges, "number of ranges");
  validate(
    ranges.flat().every((bound) => bound.length <= maxKeyBytes + 1),
    "key length",
  );
  return ranges;
}

/** A key that can be stored. */
export function readKey(reader: ByteReader): Uint8Array {
  const key = readBound(reader);
  validate(key.length >= 1, "empty key");
  return key;
}

/**
 * The most operations and compares that `decodeCommand` reads. It is far above the limit of the store, so that the
 * store can say why it refuses them, and low enough for the memory.
 */
export const maxReadOperations = 8192;

/** Positions in this list are on the wire. `limited` is an increment with limits. */
const kinds = ["put", "delete", "range", "increment", "txn", "limited"] as const;
const putHas = { contentType: 1, metadata: 2, lease: 4, ttl: 8, ignoreValue: 64, ignoreLease: 128 } as const;
const previousShift = 4;
const previousMask = 3;
const rangeHas = { keysOnly: 1, countOnly: 2, limit: 4, revision: 8, sort: 16, bounds: 32 } as const;
const sortTargets: readonly SortTarget[] = ["key", "version", "create", "mod", "value"];
const sortOrders: readonly SortOrder[] = ["none", "ascend", "descend"];
const compareResults: readonly Compare["result"][] = ["equal", "notEqual", "less", "greater"];
const compareTargets: readonly Compare["target"][] = ["version", "create", "mod", "value", "lease"];
/** The size of an operation without keys, values and texts, at most. */
const operationFrameBytes = 32;

/** How many operations and compares may still be read. */
interface Budget {
  operations: number;
}

/** The approximate size of an operation. */
export function operationBytes(operation: Operation): number {
  if (operation.kind !== "put") return operationFrameBytes + (operation.kind === "txn" ? 0 : operation.key.length);
  const { key, value, contentType, metadata } = operation;
  return operationFrameBytes + key.length + value.length + contentType.length + metadata.length;
}

export function writeOperation(writer: ByteWriter, operation: Operation): void {
  const isLimited = operation.kind === "increment" && operation.limits !== undefined;
  writer.u8(kinds.indexOf(isLimited ? "limited" : operation.kind));
  switch (operation.kind) {
    case "put":
      writePut(writer, operation);
      break;
    case "delete":
      writeSpan(writer.u8(previousLevels.indexOf(operation.previous)), operation);
      break;
    case "range":
      writeRange(writer, operation);
      break;
    case "increment":
      writeIncrement(writer, operation);
      break;
    case "txn":
      writeTxn(writer, operation);
      break;
  }
}

/** One operation of a transaction, with all nested ones. */
export function readOperation(reader: ByteReader): Operation {
  return readNested(reader, 2, { operations: maxReadOperations });
}

export function readTxn(reader: ByteReader): TxnOperation {
  return readTxnAt(reader, 1, { operations: maxReadOperations });
}

export function writeTxn(writer: ByteWriter, { compares, success, failure }: TxnOperation): void {
  writer.list(compares, writeCompare);
  writer.list(success, writeOperation);
  writer.list(failure, writeOperation);
}

export function writeRange(writer: ByteWriter, range: RangeOperation): void {
  const { sortTarget, sortOrder, limit, revision } = range;
  const bounds = [range.minModRevision, range.maxModRevision, range.minCreateRevision, range.maxCreateRevision];
  const isSorted = sortTarget !== "key" || sortOrder !== "none";
  const isBounded = bounds.some((bound) => bound !== 0);
  const present =
    (range.keysOnly ? rangeHas.keysOnly : 0) |
    (range.countOnly ? rangeHas.countOnly : 0) |
    (limit === 0 ? 0 : rangeHas.limit) |
    (revision === 0 ? 0 : rangeHas.revision) |
    (isSorted ? rangeHas.sort : 0) |
    (isBounded ? rangeHas.bounds : 0);
  writeSpan(writer.u8(present), range);
  if (limit !== 0) writeInteger(writer, limit);
  if (revision !== 0) writeInteger(writer, revision);
  if (isSorted) writer.u8(sortTargets.indexOf(sortTarget)).u8(sortOrders.indexOf(sortOrder));
  if (isBounded) for (const bound of bounds) writeInteger(writer, bound);
}

export function readRange(reader: ByteReader): RangeOperation {
  const present = reader.u8();
  validate(present < 64, "unknown part of a range");
  const span = readSpan(reader);
  const numberIf = (bit: number): number => ((present & bit) === 0 ? 0 : readInteger(reader));
  const limit = numberIf(rangeHas.limit);
  validate(limit >= 0, "limit");
  const revision = numberIf(rangeHas.revision);
  const isSorted = (present & rangeHas.sort) !== 0;
  return {
    kind: "range",
    ...span,
    limit,
    revision,
    sortTarget: isSorted ? reader.choice(sortTargets) : "key",
    sortOrder: isSorted ? reader.choice(sortOrders) : "none",
    keysOnly: (present & rangeHas.keysOnly) !== 0,
    countOnly: (present & rangeHas.countOnly) !== 0,
    minModRevision: numberIf(rangeHas.bounds),
    maxModRevision: numberIf(rangeHas.bounds),
    minCreateRevision: numberIf(rangeHas.bounds),
    maxCreateRevision: numberIf(rangeHas.bounds),
  };
}

function readNested(reader: ByteReader, depth: number, budget: Budget): Operation {
  budget.operations -= 1;
  validate(budget.operations >= 0, "operations");
  const kind = reader.choice(kinds);
  switch (kind) {
    case "put":
      return readPut(reader);
    case "delete":
      return readDelete(reader);
    case "range":
      return readRange(reader);
    case "increment":
      return readIncrement(reader);
    case "limited":
      return { ...readIncrement(reader), limits: readLimits(reader) };
    case "txn":
      return readTxnAt(reader, depth, budget);
  }
}

/** @param depth is 1 for a transaction that is not nested */
function readTxnAt(reader: ByteReader, depth: number, budget: Budget): TxnOperation {
  validate(depth <= maxTxnDepth, "depth of transactions");
  const nested = (): Operation => readNested(reader, depth + 1, budget);
  const compares = reader.list(() => {
    budget.operations -= 1;
    validate(budget.operations >= 0, "compares");
    return readCompare(reader);
  });
  return { kind: "txn", compares, success: reader.list(nested), failure: reader.list(nested) };
}

function writePut(writer: ByteWriter, put: PutOperation): void {
  const { contentType, metadata, lease, ttlMs } = put;
  const present =
    (contentType === "" ? 0 : putHas.contentType) |
    (metadata === "" ? 0 : putHas.metadata) |
    (lease === noLease ? 0 : putHas.lease) |
    (ttlMs === 0 ? 0 : putHas.ttl) |
    (put.ignoreValue ? putHas.ignoreValue : 0) |
    (put.ignoreLease ? putHas.ignoreLease : 0) |
    (previousLevels.indexOf(put.previous) << previousShift);
  writer.u8(present).bytes(put.key).bytes(put.value);
  if (contentType !== "") writer.text(contentType);
  if (metadata !== "") writer.text(metadata);
  if (lease !== noLease) writeLease(writer, lease);
  if (ttlMs !== 0) writer.u53(ttlMs);
}

function readPut(reader: ByteReader): PutOperation {
  const present = reader.u8();
  const previous = previousLevels[(present >> previousShift) & previousMask];
  validate(previous !== undefined, "unknown level");
  const key = readKey(reader);
  const value = reader.bytes();
  validate(value.length <= maxStoredValueBytes, "value length");
  const put: PutOperation = {
    kind: "put",
    key,
    value,
    contentType: (present & putHas.contentType) === 0 ? "" : readContentType(reader),
    metadata: (present & putHas.metadata) === 0 ? "" : readMetadata(reader),
    lease: (present & putHas.lease) === 0 ? noLease : readLease(reader),
    ttlMs: (present & putHas.ttl) === 0 ? 0 : readTtl(reader),
    previous,
    ignoreValue: (present & putHas.ignoreValue) !== 0,
    ignoreLease: (present & putHas.ignoreLease) !== 0,
  };
  validate(isConsistent(put), "a put both sets and keeps a field");
  return put;
}

/** A put may have only one source for its lease, and only one for its content. */
function isConsistent({ value, contentType, metadata, lease, ttlMs, ignoreValue, ignoreLease }: PutOperation): boolean {
  const leases = (lease === noLease ? 0 : 1) + (ttlMs === 0 ? 0 : 1) + (ignoreLease ? 1 : 0);
  const hasContent = value.length > 0 || contentType !== "" || metadata !== "";
  return leases <= 1 && !(ignoreValue && hasContent);
}

function readContentType(reader: ByteReader): string {
  const contentType = reader.text();
  validate(isHeaderText(contentType, maxContentTypeLength), "content type");
  return contentType;
}

function readMetadata(reader: ByteReader): string {
  const before = reader.remaining;
  const metadata = reader.text();
  validate(before - reader.remaining <= maxMetadataBytes + 4, "length of metadata");
  return metadata;
}

/** At least one millisecond. */
export function readTtl(reader: ByteReader): number {
  const ttlMs = reader.u53();
  validate(ttlMs >= 1 && ttlMs <= maxTtlMs, "time to live");
  return ttlMs;
}

function readDelete(reader: ByteReader): DeleteOperation {
  const previous = reader.choice(previousLevels);
  return { kind: "delete", ...readSpan(reader), previous };
}

function writeIncrement(writer: ByteWriter, { key, delta, limits }: IncrementOperation): void {
  writer.bytes(key).i64(BigInt(delta));
  if (limits !== undefined) writer.u53(limits.ttlMs).i64(BigInt(limits.min)).i64(BigInt(limits.max));
}

function readIncrement(reader: ByteReader): IncrementOperation {
  return { kind: "increment", key: readKey(reader), delta: reader.i64().toString() };
}

function readLimits(reader: ByteReader): IncrementLimits {
  const ttlMs = reader.u53();
  validate(ttlMs <= maxTtlMs, "time to live");
  return { ttlMs, min: reader.i64().toString(), max: reader.i64().toString() };
}

function writeCompare(writer: ByteWriter, compare: Compare): void {
  writer.u8(compareResults.indexOf(compare.result)).u8(compareTargets.indexOf(compare.target));
  writeSpan(writer, compare);
  switch (compare.target) {
    case "value":
      writer.bytes(compare.operand);
      break;
    case "lease":
      writeLease(writer, compare.operand);
      break;
    case "version":
    case "create":
    case "mod":
      writeInteger(writer, compare.operand);
      break;
  }
}

function readCompare(reader: ByteReader): Compare {
  const result = reader.choice(compareResults);
  const target = reader.choice(compareTargets);
  const span = readSpan(reader);
  switch (target) {
    case "value": {
      const operand = reader.bytes();
      validate(operand.length <= maxStoredValueBytes, "value length");
      return { ...span, result, target, operand };
    }
    case "lease":
      return { ...span, result, target, operand: readLease(reader) };
    case "version":
    case "create":
    case "mod":
      return { ...span, result, target, operand: readInteger(reader) };
  }
}
