/**
 * Encodes commands for the log.
 *
 * A command begins with the version of the format, and a byte with its kind and four flags. The flags announce optional
 * fields: the origin (author and quota), an idempotency key, a limit for the result, and the mark of a line. The body
 * follows. Old logs must stay readable, so new kinds are only appended.
 */

import { type ByteReader, ByteWriter } from "../../support/bytes/records.ts";
import { commandIdBytes } from "../../node/contract/versions.ts";
import {
  decode,
  formatVersion,
  operationBytes,
  readBound,
  readInteger,
  readKey,
  readKeyBounds,
  readLease,
  readOperation,
  readSpan,
  readTtl,
  readTxn,
  validate,
  writeInteger,
  writeKeyBounds,
  writeLease,
  writeOperation,
  writeSpan,
  writeTxn,
} from "./codec.ts";
import {
  isHeaderText,
  maxAuthorLength,
  maxIdempotencyKeyLength,
  maxLimitNameBytes,
  maxQuotaPrefixes,
  maxRaisedRevision,
  maxSessionTtlMs,
  maxWindowMs,
} from "./limits.ts";
import {
  type Command,
  type CommandBody,
  fingerprintBytes,
  type Idempotency,
  type LimitCommand,
  type Origin,
  type Quota,
} from "./model.ts";
import { single } from "./operations.ts";

/**
 * The kinds of commands. The index in this list is the number that is encoded. `operation` is the shortest form of a
 * transaction, for one with a single operation, as most commands are.
 */
const kinds = [
  ...(["operation", "txn", "compact", "leaseGrant", "leaseRevoke", "leaseKeepAlive"] as const),
  ...(["timer", "sessionOpen", "trimIdempotency", "trimSessions", "reclaim", "raise"] as const),
  ...(["timerWithGrace", "sparingRevoke", "waiter", "limit", "stopConversion", "expireIdempotency"] as const),
  ...(["checkedRevoke"] as const),
];
const waiterActions = ["leave", "renew", "renewOwn", "addMargin", "dropMargin", "giveUp"] as const;
const limitActions = ["take", "refund"] as const;
/**
 * The second byte of a command has only four bits for the kind. For a kind from this number on, those bits hold this
 * value, and an extra byte before the body holds the difference.
 */
const laterKind = 15;
type Kind = (typeof kinds)[number];

/** Flags in the byte of the kind. */
const hasIdempotency = 128;
const hasAnswerLimit = 64;
const hasOrigin = 32;
const isLineFlag = 16;
/** The format's version and the kind, which begin each command. */
const headBytes = 2;
/** The most idempotency keys of later lines that a command may list. No batch has more lines than this. */
const maxLaterKeys = 1000;

/** An upper bound for the size of a command without its operations and strings. */
const frameBytes = 16;

/** Encodes a command without checking the store's limits. `decodeCommand` checks them. */
export function encodeCommand({ origin, ...command }: Command): Uint8Array<ArrayBuffer> {
  const encoded = encodeUnnamed(command);
  return origin === undefined ? encoded : withOrigin(encoded, origin);
}

/**
 * Adds an origin to an encoded command without one. Until every member knows origins (`originRules`), the store refuses
 * such a command as `malformed`. `withOrigin` does not enforce the limits of an author and a quota. `decodeCommand` does.
 */
export function withOrigin(command: Uint8Array, { author, quota }: Origin): Uint8Array<ArrayBuffer> {
  const [version = 0, kind = 0] = command;
  const writer = new ByteWriter(command.length + originBytes({ author, quota }));
  writer
    .u8(version)
    .u8(kind | hasOrigin)
    .text(author)
    .flag(quota !== null);
  if (quota !== null) {
    writer.list(quota.prefixes, (to, prefix) => to.bytes(prefix));
    writer.u53(quota.maxKeys).u53(quota.maxBytes);
  }
  return writer.raw(command.subarray(headBytes)).finish();
}

function encodeUnnamed({
  body,
  idempotency,
  maxAnswerBytes,
  isLine,
  laterKeys = [],
}: Command): Uint8Array<ArrayBuffer> {
  const number = kinds.indexOf(kindOf(body));
  const writer = new ByteWriter(frameBytes + bodyBytes(body) + idempotencyBytes(idempotency));
  const present = (idempotency === null ? 0 : hasIdempotency) | (maxAnswerBytes === undefined ? 0 : hasAnswerLimit);
  writer.u8(formatVersion).u8(Math.min(number, laterKind) | present | (isLine === true ? isLineFlag : 0));
  if (idempotency !== null) writer.text(idempotency.key).raw(idempotency.fingerprint).text(idempotency.session);
  if (maxAnswerBytes !== undefined) writer.u32(maxAnswerBytes);
  if (isLine === true) writer.list(laterKeys, (to, key) => to.text(key));
  if (number >= laterKind) writer.u8(number - laterKind);
  writeBody(writer, body);
  return writer.finish();
}

/**
 * Decodes a command, whose byte arrays are views of `bytes`. Returns undefined if the bytes are invalid or the command
 * exceeds a limit.
 */
export function decodeCommand(bytes: Uint8Array): Command | undefined {
  return decode(bytes, readCommand);
}

/** `Command.isLine`, without decoding the command. */
export function isEncodedLine(command: Uint8Array): boolean {
  return ((command[1] ?? 0) & isLineFlag) !== 0;
}

function kindOf(body: CommandBody): Kind {
  if (body.kind === "timer" && body.graceMs !== undefined) return "timerWithGrace";
  if (body.kind === "leaseRevoke" && body.holder !== undefined) return "checkedRevoke";
  if (body.kind === "leaseRevoke" && body.spared !== undefined) return "sparingRevoke";
  return body.kind === "txn" && isSingle(body) ? "operation" : body.kind;
}

function isSingle({ compares, success, failure }: CommandBody & { kind: "txn" }): boolean {
  return compares.length === 0 && success.length === 1 && failure.length === 0;
}

function bodyBytes(body: CommandBody): number {
  return body.kind === "txn" ? body.success.reduce((sum, operation) => sum + operationBytes(operation), 16) : 16;
}

function idempotencyBytes(idempotency: Idempotency | null): number {
  return idempotency === null ? 0 : 8 + fingerprintBytes + idempotency.key.length + idempotency.session.length;
}

/** The size of an origin, at least for an author in ASCII. */
function originBytes({ author, quota }: Origin): number {
  return 32 + author.length + (quota?.prefixes.reduce((sum, prefix) => sum + 4 + prefix.length, 0) ?? 0);
}

function writeBody(writer: ByteWriter, body: CommandBody): void {
  switch (body.kind) {
    case "txn": {
      const [first] = body.success;
      if (first !== undefined && isSingle(body)) writeOperation(writer, first);
      else writeTxn(writer, body);
      break;
    }
    case "compact":
    case "raise":
      writeInteger(writer, body.revision);
      break;
    case "leaseGrant":
      writeLease(writer, body.id).u53(body.ttlMs);
      break;
    case "leaseRevoke":
      writeLease(writer, body.id);
      if (body.holder !== undefined) {
        writer
          .bytes(body.holder.key)
          .u53(body.holder.createRevision)
          .flag(body.spared !== undefined);
      }
      if (body.spared !== undefined) writeKeyBounds(writer, body.spared);
      break;
    case "leaseKeepAlive":
      writer.list(body.ids, writeLease);
      break;
    case "waiter":
      writeSpan(writer, body).u53(body.createRevision).u8(waiterActions.indexOf(body.action));
      if (body.action === "giveUp") writer.u53(body.slots ?? 1);
      break;
    case "limit":
      writer.bytes(body.name).u53(body.windowMs).flag(body.sliding);
      writer.u8(limitActions.indexOf(body.action)).u53(body.max).u53(body.cost);
      break;
    case "timer":
      if (body.graceMs !== undefined) writer.u53(body.graceMs);
      break;
    case "trimIdempotency":
    case "reclaim":
    case "stopConversion":
      break;
    case "expireIdempotency":
      writer.u53(body.beforeMs);
      break;
    case "trimSessions":
      writer.list(body.ids, (to, id) => to.text(id)).u53(body.upTo);
      break;
    case "sessionOpen":
      writer.u53(body.ttlMs);
      break;
  }
}

function readCommand(reader: ByteReader): Command {
  const head = reader.u8();
  const number = head & ~(hasIdempotency | hasAnswerLimit | hasOrigin | isLineFlag);
  const named = (head & hasOrigin) === 0 ? {} : { origin: readOrigin(reader) };
  const idempotency = (head & hasIdempotency) === 0 ? null : readIdempotency(reader);
  const limited = (head & hasAnswerLimit) === 0 ? {} : { maxAnswerBytes: reader.u32() };
  const line = (head & isLineFlag) === 0 ? {} : readLine(reader);
  const kind = kinds[number === laterKind ? laterKind + reader.u8() : number];
  validate(kind !== undefined, "unknown command");
  const command = { body: readBody(reader, kind), idempotency, ...named, ...limited, ...line };
  if (reader.remaining === 0) return command;
  reader.raw(commandIdBytes);
  return { ...command, hasId: true };
}

function readLine(reader: ByteReader): Pick<Command, "isLine" | "laterKeys"> {
  const laterKeys = reader.list(() => readIdempotencyKey(reader));
  validate(laterKeys.length <= maxLaterKeys, "number of lines");
  return { isLine: true, ...(laterKeys.length > 0 && { laterKeys }) };
}

function readIdempotencyKey(reader: ByteReader): string {
  const key = reader.text();
  validate(key.length >= 1 && isHeaderText(key, maxIdempotencyKeyLength), "idempotency key");
  return key;
}

function readBody(reader: ByteReader, kind: Kind): CommandBody {
  switch (kind) {
    case "operation":
      return single(readOperation(reader));
    case "txn":
      return readTxn(reader);
    case "compact":
      return { kind, revision: readInteger(reader) };
    case "raise": {
      const revision = readInteger(reader);
      validate(revision <= maxRaisedRevision, "revision");
      return { kind, revision };
    }
    case "leaseGrant":
      return { kind, id: readLease(reader), ttlMs: readTtl(reader) };
    case "leaseRevoke":
      return { kind, id: readLease(reader) };
    case "sparingRevoke":
      return { kind: "leaseRevoke", id: readLease(reader), spared: readKeyBounds(reader) };
    case "checkedRevoke": {
      const [id, holder] = [readLease(reader), { key: readKey(reader), createRevision: reader.u53() }];
      return { kind: "leaseRevoke", id, holder, ...(reader.flag() && { spared: readKeyBounds(reader) }) };
    }
    case "leaseKeepAlive":
      return { kind, ids: reader.list(readLease) };
    case "waiter": {
      const body = { kind, ...readSpan(reader), createRevision: reader.u53(), action: reader.choice(waiterActions) };
      return body.action === "giveUp" ? { ...body, slots: reader.u53() } : body;
    }
    case "timer":
    case "trimIdempotency":
    case "reclaim":
    case "stopConversion":
      return { kind };
    case "limit":
      return readLimit(reader);
    case "expireIdempotency":
      return { kind, beforeMs: reader.u53() };
    case "timerWithGrace":
      return { kind: "timer", graceMs: reader.u53() };
    case "trimSessions":
      return { kind, ids: reader.list(() => reader.text()), upTo: reader.u53() };
    case "sessionOpen": {
      const ttlMs = readTtl(reader);
      validate(ttlMs <= maxSessionTtlMs, "time to live");
      return { kind, ttlMs };
    }
  }
}

function readLimit(reader: ByteReader): LimitCommand {
  const [name, windowMs, sliding] = [reader.bytes(), reader.u53(), reader.flag()];
  const [action, max, cost] = [reader.choice(limitActions), reader.u53(), reader.u53()];
  validate(name.length <= maxLimitNameBytes && windowMs >= 1 && windowMs <= maxWindowMs && cost >= 1, "rate limit");
  return { kind: "limit", name, windowMs, sliding, action, max, cost };
}

function readOrigin(reader: ByteReader): Origin {
  const author = reader.text();
  validate(author.length >= 1 && author.length <= maxAuthorLength, "author");
  return { author, quota: reader.flag() ? readQuota(reader) : null };
}

function readQuota(reader: ByteReader): Quota {
  const prefixes = reader.list(readBound);
  validate(prefixes.length <= maxQuotaPrefixes, "number of prefixes");
  return { prefixes, maxKeys: reader.u53(), maxBytes: reader.u53() };
}

function readIdempotency(reader: ByteReader): Idempotency {
  const key = readIdempotencyKey(reader);
  const fingerprint = reader.raw(fingerprintBytes);
  const session = reader.text();
  validate(isHeaderText(session, maxIdempotencyKeyLength), "session");
  return { key, fingerprint, session };
}
