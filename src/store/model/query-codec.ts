/**
 * Encodes queries and their answers.
 *
 * Each record begins with the version of the format, and a byte with its position in `kinds` or `statuses`. During a
 * deploy the Worker and a node can run different releases, so those lists only grow at their ends. A node refuses a
 * kind that it does not know as `malformed`.
 */

import { type ByteReader, ByteWriter } from "../../support/bytes/records.ts";
import {
  decode,
  formatVersion,
  itemBytes,
  readBound,
  readInteger,
  readItem,
  readKey,
  readKeyBounds,
  readLease,
  readLongList,
  readOptionalBytes,
  readOptionalItem,
  readRange,
  readSpan,
  readTxn,
  validate,
  writeInteger,
  writeItem,
  writeKeyBounds,
  writeLease,
  writeOptionalBytes,
  writeOptionalItem,
  writeRange,
  writeSpan,
  writeTxn,
} from "./codec.ts";
import { maxGetKeys, maxKeyBytes, maxPageItems, maxQuotaPrefixes } from "./limits.ts";
import type { CommandResult, Item, LeaseId } from "./model.ts";
import type {
  LeaseStatus,
  LeaseTerms,
  ListQuery,
  Query,
  QueryAnswer,
  ReadsQuery,
  RenewedLease,
} from "./query-model.ts";
import {
  decodeResult,
  encodeResult,
  readRangeResult,
  readRefusal,
  writeRangeResult,
  writeRefusal,
} from "./result-codec.ts";

const kinds = [
  "range",
  "list",
  "getMany",
  "leases",
  "lease",
  "status",
  "hash",
  "reads",
  "history",
  "usage",
  "leaseKeys",
  "rank",
  "pastLeases",
  "times",
  "leaseOwner",
  "sessions",
  "leaseGrant",
  "renewals",
  "leasesThen",
] as const satisfies readonly Query["kind"][];
/** The flag for `withUpdates`, in the byte of the kind. */
const hasUpdates = 128;
/** The flag for `inClusterTime`, in the same byte. */
const hasClusterTime = 64;

/** Encodes a query without checking the store's limits. `decodeQuery` checks them. */
export function encodeQuery(query: Query): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter()
    .u8(formatVersion)
    .u8(
      kinds.indexOf(query.kind) |
        (query.withUpdates === true ? hasUpdates : 0) |
        (query.inClusterTime === true ? hasClusterTime : 0),
    );
  switch (query.kind) {
    case "range":
      writeRange(writer, query);
      break;
    case "list":
      writeListQuery(writer, query);
      break;
    case "getMany":
      writer.flag(query.withValues).list(query.keys, (to, key) => to.bytes(key));
      break;
    case "lease":
      writeLease(writer, query.id).flag(query.withKeys);
      break;
    case "leaseKeys":
      writeKeyBounds(writeLease(writer, query.id), query.ranges);
      break;
    case "leaseOwner":
    case "leaseGrant":
      writeLease(writer, query.id);
      break;
    case "renewals":
      writeOptionalLease(writer.u53(query.sinceMs), query.after);
      break;
    case "sessions":
      writer.text(query.owner);
      break;
    case "hash":
      writeInteger(writer, query.revision);
      break;
    case "reads":
      writer.u32(query.maxAnswerBytes).list(query.reads, writeRead);
      break;
    case "history":
      writeInteger(writer.bytes(query.key), query.before).u16(query.limit).flag(query.withValues);
      break;
    case "usage":
      writer.list(query.prefixes, writeBytes);
      break;
    case "rank":
      writeInteger(writeSpan(writer, query), query.createRevision);
      break;
    case "pastLeases":
    case "leasesThen":
      writer.list(query.keys, (to, { key, revision }) => to.bytes(key).u53(revision));
      break;
    case "times":
      writer.u53(query.first).u16(query.limit);
      break;
    case "leases":
    case "status":
      break;
  }
  return writer.finish();
}

/** The query, as views of the bytes. Undefined if they are invalid or exceed a limit. */
export function decodeQuery(bytes: Uint8Array): Query | undefined {
  return decode(bytes, readQuery);
}

function readQuery(reader: ByteReader): Query {
  const head = reader.u8();
  const query = readKind(reader, reader.choice(kinds, head & ~(hasUpdates | hasClusterTime)));
  const dated = (head & hasUpdates) === 0 ? query : { ...query, withUpdates: true };
  return (head & hasClusterTime) === 0 ? dated : { ...dated, inClusterTime: true };
}

function readKind(reader: ByteReader, kind: Query["kind"]): Query {
  switch (kind) {
    case "range":
      return readRange(reader);
    case "list":
      return readListQuery(reader);
    case "getMany": {
      const withValues = reader.flag();
      const keys = reader.list(readKey);
      validate(keys.length <= maxGetKeys, "number of keys");
      return { kind, keys, withValues };
    }
    case "lease":
      return { kind, id: readLease(reader), withKeys: reader.flag() };
    case "leaseKeys":
      return { kind, id: readLease(reader), ranges: readKeyBounds(reader) };
    case "leaseOwner":
    case "leaseGrant":
      return { kind, id: readLease(reader) };
    case "renewals":
      return { kind, sinceMs: reader.u53(), after: readOptionalLease(reader) };
    case "sessions":
      return { kind, owner: reader.text() };
    case "hash":
      return { kind, revision: readInteger(reader) };
    case "reads": {
      const maxAnswerBytes = reader.u32();
      return { kind, maxAnswerBytes, reads: reader.list(readRead) };
    }
    case "history": {
      const [key, before, limit] = [readKey(reader), readInteger(reader), reader.u16()];
      validate(limit >= 1 && limit <= maxPageItems, "limit");
      return { kind, key, before, limit, withValues: reader.flag() };
    }
    case "usage": {
      const prefixes = reader.list(readBound);
      validate(prefixes.length <= maxQuotaPrefixes, "number of prefixes");
      return { kind, prefixes };
    }
    case "rank":
      return { kind, ...readSpan(reader), createRevision: readInteger(reader) };
    case "pastLeases":
    case "leasesThen": {
      const keys = reader.list((from) => ({ key: readKey(from), revision: from.u53() }));
      validate(keys.length <= maxPageItems && keys.every(({ revision }) => revision >= 1), "keys at revisions");
      return { kind, keys };
    }
    case "times": {
      const [first, limit] = [reader.u53(), reader.u16()];
      validate(limit <= maxPageItems, "limit");
      return { kind, first, limit };
    }
    case "leases":
    case "status":
      return { kind };
  }
}

function writeRead(writer: ByteWriter, { txn, revision }: ReadsQuery["reads"][number]): void {
  writeTxn(writeInteger(writer, revision), txn);
}

function readRead(reader: ByteReader): ReadsQuery["reads"][number] {
  const revision = readInteger(reader);
  return { revision, txn: readTxn(reader) };
}

function writeListQuery(writer: ByteWriter, list: ListQuery): void {
  const isOfPast = list.revision !== 0;
  writer.u8((list.reverse ? 1 : 0) | (list.keysOnly ? 2 : 0) | (isOfPast ? 4 : 0)).u16(list.limit);
  writer.bytes(list.prefix).bytes(list.delimiter);
  for (const bound of [list.start, list.end, list.after]) writeOptionalBytes(writer, bound);
  if (isOfPast) writeInteger(writer, list.revision);
}

function readListQuery(reader: ByteReader): ListQuery {
  const flags = reader.u8();
  validate(flags < 8, "unknown flag of a list");
  const limit = reader.u16();
  validate(limit >= 1 && limit <= maxPageItems, "limit");
  const prefix = readBound(reader);
  const delimiter = readBound(reader);
  return {
    kind: "list",
    prefix,
    start: readOptionalBytes(reader, maxKeyBytes),
    end: readOptionalBytes(reader, maxKeyBytes),
    after: readOptionalBytes(reader, maxKeyBytes),
    reverse: (flags & 1) !== 0,
    delimiter,
    limit,
    keysOnly: (flags & 2) !== 0,
    revision: (flags & 4) !== 0 ? readInteger(reader) : 0,
  };
}

const statuses = [
  "range",
  "list",
  "many",
  "leases",
  "lease",
  "status",
  "hash",
  "refused",
  "reads",
  "history",
  "usage",
  "leaseKeys",
  "pastLeases",
  "times",
  "leaseOwner",
  "sessions",
  "leaseGrant",
  "renewals",
] as const satisfies readonly QueryAnswer["status"][];
/** The size of an answer without its items, at most. */
const frameBytes = 64;

export function encodeAnswer(answer: QueryAnswer): Uint8Array<ArrayBuffer> {
  const results = answer.status === "reads" ? answer.results.map(encodeResult) : [];
  const itemsCapacity = itemsOf(answer).reduce((sum, item) => sum + (item === null ? 1 : itemBytes(item)), frameBytes);
  const capacity = results.reduce((sum, result) => sum + result.length + 4, itemsCapacity);
  const writer = new ByteWriter(capacity).u8(formatVersion).u8(statuses.indexOf(answer.status)).u53(answer.revision);
  switch (answer.status) {
    case "range":
      writeRangeResult(writer, answer.range);
      break;
    case "list":
      writer.list(answer.items, writeItem);
      writeOptionalBytes(writer.list(answer.commonPrefixes, writeBytes), answer.next);
      break;
    case "many":
      writer.list(answer.items, writeOptionalItem);
      break;
    case "leases":
      writer.list(answer.ids, writeLease);
      break;
    case "lease":
      writeLeaseStatus(writer, answer.lease);
      writer.list(answer.keys, writeBytes);
      break;
    case "leaseKeys":
      writer.flag(answer.found);
      break;
    case "status":
      writer.u53(answer.compactRevision).u53(answer.keys).u53(answer.leases).u53(answer.sizeBytes);
      break;
    case "leaseGrant":
      writer.flag(answer.grantRevision !== null).u53(answer.grantRevision ?? 0);
      break;
    case "leaseOwner":
      writer.text(answer.owner);
      break;
    case "renewals":
      writeOptionalLease(writer.u53(answer.appliedMs).list(answer.leases, writeRenewed), answer.next);
      break;
    case "sessions":
      writer.list(answer.sessions, (to, { id, ttlMs, remainingMs }) => to.text(id).u53(ttlMs).u53(remainingMs));
      break;
    case "hash":
      writer.u53(answer.hash).u53(answer.compactRevision);
      break;
    case "refused":
      writeRefusal(writer, answer.refusal);
      break;
    case "reads":
      writer.list(results, writeBytes);
      break;
    case "history":
      writer.flag(answer.more).list(answer.items, writeItem);
      break;
    case "usage":
      writer.u53(answer.keys).u53(answer.bytes);
      break;
    case "pastLeases":
      writer.list(answer.leases, writeTerms);
      break;
    case "times":
      writer.u53(answer.nowMs).list(answer.times, (to, { revision, timeMs }) => to.u53(revision).u53(timeMs));
      break;
  }
  return writer.finish();
}

/** The answer, as views of the bytes. Undefined if they are invalid. */
export function decodeAnswer(bytes: Uint8Array): QueryAnswer | undefined {
  return decode(bytes, readAnswer);
}

function itemsOf(answer: QueryAnswer): readonly (Item | null)[] {
  if (answer.status === "range") return answer.range.items;
  return "items" in answer ? answer.items : [];
}

function readAnswer(reader: ByteReader): QueryAnswer {
  const status = reader.choice(statuses);
  const revision = reader.u53();
  switch (status) {
    case "range":
      return { status, revision, range: readRangeResult(reader) };
    case "list": {
      const items = reader.list(readItem);
      const commonPrefixes = reader.list(readBytes);
      return { status, revision, items, commonPrefixes, next: readOptionalBytes(reader, maxKeyBytes) };
    }
    case "many":
      return { status, revision, items: reader.list(readOptionalItem) };
    case "leases":
      return { status, revision, ids: readLongList(reader, readLease) };
    case "lease":
      return { status, revision, lease: readLeaseStatus(reader), keys: readLongList(reader, readBytes) };
    case "leaseKeys":
      return { status, revision, found: reader.flag() };
    case "status": {
      const [compactRevision, keys, leases] = [reader.u53(), reader.u53(), reader.u53()];
      return { status, revision, compactRevision, keys, leases, sizeBytes: reader.u53() };
    }
    case "leaseGrant": {
      const [isGranted, grantRevision] = [reader.flag(), reader.u53()];
      return { status, revision, grantRevision: isGranted ? grantRevision : null };
    }
    case "leaseOwner":
      return { status, revision, owner: reader.text() };
    case "renewals":
      return {
        status,
        revision,
        appliedMs: reader.u53(),
        leases: reader.list(readRenewed),
        next: readOptionalLease(reader),
      };
    case "sessions": {
      const sessions = reader.list((from) => ({ id: from.text(), ttlMs: from.u53(), remainingMs: from.u53() }));
      return { status, revision, sessions };
    }
    case "hash":
      return { status, revision, hash: reader.u53(), compactRevision: reader.u53() };
    case "refused":
      return { status, revision, refusal: readRefusal(reader) };
    case "reads":
      return { status, revision, results: reader.list(readEncodedResult) };
    case "history": {
      const more = reader.flag();
      return { status, revision, items: reader.list(readItem), more };
    }
    case "usage":
      return { status, revision, keys: reader.u53(), bytes: reader.u53() };
    case "pastLeases":
      return { status, revision, leases: reader.list(readTerms) };
    case "times": {
      const nowMs = reader.u53();
      return { status, revision, nowMs, times: reader.list((from) => ({ revision: from.u53(), timeMs: from.u53() })) };
    }
  }
}

function writeTerms(writer: ByteWriter, terms: LeaseTerms | null): void {
  writer.flag(terms !== null);
  if (terms !== null) writer.u53(terms.ttlMs).u53(terms.expiresAtMs).flag(terms.isOwn);
}

function readTerms(reader: ByteReader): LeaseTerms | null {
  return reader.flag() ? { ttlMs: reader.u53(), expiresAtMs: reader.u53(), isOwn: reader.flag() } : null;
}

function writeRenewed(writer: ByteWriter, { id, ttlMs, expiresAtMs, ownKey }: RenewedLease): void {
  writeOptionalBytes(writeLease(writer, id).u53(ttlMs).u53(expiresAtMs), ownKey);
}

function readRenewed(reader: ByteReader): RenewedLease {
  const [id, ttlMs, expiresAtMs] = [readLease(reader), reader.u53(), reader.u53()];
  return { id, ttlMs, expiresAtMs, ownKey: readOptionalBytes(reader, maxKeyBytes) };
}

function writeOptionalLease(writer: ByteWriter, id: LeaseId | null): void {
  writer.flag(id !== null);
  if (id !== null) writeLease(writer, id);
}

function readOptionalLease(reader: ByteReader): LeaseId | null {
  return reader.flag() ? readLease(reader) : null;
}

function readEncodedResult(reader: ByteReader): CommandResult {
  const result = decodeResult(reader.bytes());
  validate(result !== undefined, "result of a transaction");
  return result;
}

function writeLeaseStatus(writer: ByteWriter, lease: LeaseStatus | null): void {
  writer.flag(lease !== null);
  if (lease !== null) writeLease(writer, lease.id).u53(lease.grantedTtlMs).u53(lease.remainingMs);
}

function readLeaseStatus(reader: ByteReader): LeaseStatus | null {
  if (!reader.flag()) return null;
  return { id: readLease(reader), grantedTtlMs: reader.u53(), remainingMs: reader.u53() };
}

function writeBytes(writer: ByteWriter, bytes: Uint8Array): void {
  writer.bytes(bytes);
}

function readBytes(reader: ByteReader): Uint8Array {
  return reader.bytes();
}
