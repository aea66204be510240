/**
 * Encodes the results of commands, and refusals.
 *
 * The store keeps these bytes under the command's idempotency key, and returns them to a repetition, so an existing
 * encoding must never change. Each record begins with the version of the format, its position in `statuses`, and the
 * store's revision.
 */

import { type ByteReader, ByteWriter } from "../../support/bytes/records.ts";
import {
  decode,
  validate,
  formatVersion,
  itemBytes,
  readItem,
  readKey,
  readLease,
  readLongList,
  readRevisions,
  writeItem,
  writeLease,
  writeRevisions,
} from "./codec.ts";
import { maxTxnDepth } from "./limits.ts";
import {
  type CommandResult,
  noLease,
  type OperationResult,
  type QuotaUnit,
  type RangeResult,
  type StoreRefusal,
  type TxnResult,
} from "./model.ts";

/** `checked` is a revocation with `wasHeld`. */
const statuses = [
  "txn",
  "compacted",
  "lease",
  "revoked",
  "keptAlive",
  "timer",
  "session",
  "refused",
  "waiter",
  "limit",
  "checked",
] as const satisfies readonly (CommandResult["status"] | "checked")[];
const kinds = ["put", "delete", "range", "increment", "txn"] as const satisfies readonly OperationResult["kind"][];
const putHas = { created: 1, lease: 2, previous: 4 } as const;
/** The size of an operation's result without items, at most. */
const resultFrameBytes = 48;

export function encodeResult(result: CommandResult): Uint8Array<ArrayBuffer> {
  const capacity = result.status === "txn" ? result.txn.results.reduce((sum, one) => sum + resultBytes(one), 16) : 64;
  const status = result.status === "revoked" && result.wasHeld !== undefined ? "checked" : result.status;
  const writer = new ByteWriter(capacity).u8(formatVersion).u8(statuses.indexOf(status)).u53(result.revision);
  switch (result.status) {
    case "txn":
      writeTxnResult(writer, result.txn);
      break;
    case "lease":
      writeLease(writer, result.id).u53(result.ttlMs);
      break;
    case "keptAlive":
      writer.list(result.ttlsMs, writeOptionalTtl);
      break;
    case "waiter":
      writeLease(writer.bytes(result.key), result.lease).u53(result.ahead).u53(result.ttlMs);
      break;
    case "limit":
      writer.flag(result.isCounted).list(result.uses, (to, { cost, leftMs }) => to.u53(cost).u53(leftMs));
      break;
    case "session":
      writer.text(result.id);
      break;
    case "refused":
      writeRefusal(writer, result.refusal);
      break;
    case "revoked":
      if (result.wasHeld !== undefined) writer.flag(result.wasHeld);
      break;
    case "compacted":
    case "timer":
      break;
  }
  return writer.finish();
}

/** Decodes a result, whose byte arrays are views of `bytes`. Returns undefined if the bytes are invalid. */
export function decodeResult(bytes: Uint8Array): CommandResult | undefined {
  return decode(bytes, readResult);
}

export function writeRangeResult(writer: ByteWriter, { items, count, more }: RangeResult): void {
  writer.u53(count).flag(more).list(items, writeItem);
}

export function readRangeResult(reader: ByteReader): RangeResult {
  const count = reader.u53();
  const more = reader.flag();
  return { kind: "range", items: readLongList(reader, readItem), count, more };
}

function readResult(reader: ByteReader): CommandResult {
  const status = reader.choice(statuses);
  const revision = reader.u53();
  switch (status) {
    case "txn":
      return { status, revision, txn: readTxnResult(reader, 1) };
    case "lease":
      return { status, revision, id: readLease(reader), ttlMs: reader.u53() };
    case "keptAlive":
      return { status, revision, ttlsMs: reader.list(readOptionalTtl) };
    case "waiter":
      return {
        status,
        revision,
        key: readKey(reader),
        lease: readLease(reader),
        ahead: reader.u53(),
        ttlMs: reader.u53(),
      };
    case "limit": {
      const isCounted = reader.flag();
      return { status, revision, isCounted, uses: reader.list(() => ({ cost: reader.u53(), leftMs: reader.u53() })) };
    }
    case "session":
      return { status, revision, id: reader.text() };
    case "refused":
      return { status, revision, refusal: readRefusal(reader) };
    case "checked":
      return { status: "revoked", revision, wasHeld: reader.flag() };
    case "compacted":
    case "revoked":
    case "timer":
      return { status, revision };
  }
}

function resultBytes(result: OperationResult): number {
  switch (result.kind) {
    case "put":
      return resultFrameBytes + (result.previous === null ? 0 : itemBytes(result.previous));
    case "delete":
      return result.previous.reduce((sum, item) => sum + itemBytes(item), resultFrameBytes);
    case "range":
      return result.items.reduce((sum, item) => sum + itemBytes(item), resultFrameBytes);
    case "increment":
      return resultFrameBytes;
    case "txn":
      return result.results.reduce((sum, nested) => sum + resultBytes(nested), resultFrameBytes);
  }
}

function writeTxnResult(writer: ByteWriter, { succeeded, results }: TxnResult): void {
  writer.flag(succeeded).list(results, writeOperationResult);
}

/** @param depth is 1 for the result of a transaction that is not nested */
function readTxnResult(reader: ByteReader, depth: number): TxnResult {
  validate(depth <= maxTxnDepth, "depth of transactions");
  const succeeded = reader.flag();
  return { kind: "txn", succeeded, results: reader.list(() => readOperationResult(reader, depth + 1)) };
}

function writeOperationResult(writer: ByteWriter, result: OperationResult): void {
  writer.u8(kinds.indexOf(result.kind));
  switch (result.kind) {
    case "put":
      return writePutResult(writer, result);
    case "delete":
      writer.u53(result.deleted).list(result.previous, writeItem);
      return;
    case "range":
      return writeRangeResult(writer, result);
    case "increment":
      writeRevisions(writer.flag(result.created), result).i64(BigInt(result.value));
      return;
    case "txn":
      return writeTxnResult(writer, result);
  }
}

function readOperationResult(reader: ByteReader, depth: number): OperationResult {
  const kind = reader.choice(kinds);
  switch (kind) {
    case "put":
      return readPutResult(reader);
    case "delete":
      return { kind, deleted: reader.u53(), previous: readLongList(reader, readItem) };
    case "range":
      return readRangeResult(reader);
    case "increment": {
      const created = reader.flag();
      return { kind, created, ...readRevisions(reader), value: reader.i64().toString() };
    }
    case "txn":
      return readTxnResult(reader, depth);
  }
}

type PutResult = OperationResult & { readonly kind: "put" };

function writePutResult(writer: ByteWriter, result: PutResult): void {
  const { created, lease, previous } = result;
  const present =
    (created ? putHas.created : 0) | (lease === noLease ? 0 : putHas.lease) | (previous === null ? 0 : putHas.previous);
  writeRevisions(writer.u8(present), result);
  if (lease !== noLease) writeLease(writer, lease);
  if (previous !== null) writeItem(writer, previous);
}

function readPutResult(reader: ByteReader): PutResult {
  const present = reader.u8();
  validate(present < 8, "unknown part of a result");
  return {
    kind: "put",
    created: (present & putHas.created) !== 0,
    ...readRevisions(reader),
    lease: (present & putHas.lease) === 0 ? noLease : readLease(reader),
    previous: (present & putHas.previous) === 0 ? null : readItem(reader),
  };
}

function writeOptionalTtl(writer: ByteWriter, ttlMs: number | null): void {
  writer.flag(ttlMs !== null);
  if (ttlMs !== null) writer.u53(ttlMs);
}

function readOptionalTtl(reader: ByteReader): number | null {
  return reader.flag() ? reader.u53() : null;
}

/** Positions in this list are on the wire: append new reasons. */
const reasons = [
  "malformed",
  "duplicate_key",
  "too_many_operations",
  "answer_too_large",
  "compacted",
  "future_revision",
  "lease_not_found",
  "lease_exists",
  "too_many_leases",
  "key_not_found",
  "not_a_number",
  "number_overflow",
  "idempotency_key_reused",
  "session_expired",
  "too_many_sessions",
  "result_forgotten",
  "too_many_keys",
  "quota_exceeded",
  "number_below_min",
  "number_above_max",
  "lease_of_others",
] as const satisfies readonly StoreRefusal["reason"][];

const quotaUnits: readonly QuotaUnit[] = ["keys", "bytes", "leases", "sessions"];

export function writeRefusal(writer: ByteWriter, refusal: StoreRefusal): void {
  writer.u8(reasons.indexOf(refusal.reason));
  if (refusal.reason === "compacted") writer.u53(refusal.compactRevision);
  if (refusal.reason === "quota_exceeded") {
    writer.u8(quotaUnits.indexOf(refusal.unit)).u53(refusal.used).u53(refusal.limit);
  }
}

export function readRefusal(reader: ByteReader): StoreRefusal {
  const reason = reader.choice(reasons);
  if (reason === "quota_exceeded") {
    return { reason, unit: reader.choice(quotaUnits), used: reader.u53(), limit: reader.u53() };
  }
  return reason === "compacted" ? { reason, compactRevision: reader.u53() } : { reason };
}
