/**
 * Checks encoded commands, queries and watches against the rights of their caller.
 *
 * The nodes trust the Worker, so the Worker checks a caller with limited rights. Commands on a WebSocket stream bypass
 * the Worker, so the leader checks those. The checks decode the very bytes that will be proposed or queried, which
 * gives all APIs the same checks.
 *
 * Most checks compare keys with the caller's ranges. Leases are harder: to revoke one deletes all its keys, and some of
 * those may be outside of the ranges. So the check first reads the lease's keys and owner from the group.
 *
 * A line is a command of a batch or stream.
 */

import { equalBytes } from "../../../support/bytes/compare.ts";
import { sha256 } from "../../../support/bytes/digest.ts";
import { lineKey, runKey } from "../../../client/transport/numbered-keys.ts";
import { decodeCommand, encodeCommand } from "../../model/command-codec.ts";
import {
  type Command,
  type Compare,
  type KeyBounds,
  type KeySpan,
  type LeaseId,
  type LimitWindow,
  noLease,
  type Operation,
  type TxnOperation,
} from "../../model/model.ts";
import { keysWithPrefix, oneKey } from "../../model/operations.ts";
import { keysOfWindow } from "../../model/rate-window.ts";
import { isOwnedBy } from "../../model/session-id.ts";
import { decodeAnswer, decodeQuery, encodeQuery } from "../../model/query-codec.ts";
import { isPrivate, rulesOf } from "../../model/private-keys.ts";
import { keyRange, latin1FromBytes } from "../../model/key-text.ts";
import { rangeOfList } from "../../machine/read/list.ts";
import { decodeWatchStart } from "../../model/watch-codec.ts";
import { mapInLanes } from "../../../support/memory/lanes.ts";
import { ApiError, notUnderstood, returning } from "../../../group/base/errors.ts";
import { asFirstLine } from "../idempotency.ts";
import { type Access, covers, forbidden, requireRole, spaceOf } from "./access.ts";
import { boundsOf, coversRange, keysOutside, type Ranges } from "./ranges.ts";
import { isAuthorKey } from "./receipt-keys.ts";
import { sessionOwnerOf } from "./session-owner.ts";
import { storeRefusal } from "../refusals.ts";
import type { ErrorMessage } from "../../../group/base/advice.ts";

/** The leases that a command uses, each with the keys that it attaches. */
type UsedLeases = Map<LeaseId, Uint8Array[]>;

/** Makes a linearizable read with all rights, for the keys and the owner of a lease. */
export type LeaseLookup = (query: Uint8Array) => Promise<Uint8Array>;

/**
 * Commands that arrive together often use the same lease, so `checkEach` keeps the results of its reads for them. It
 * may keep this many bytes for each command, out of the memory that the command has reserved. That suffices if each
 * lease is used by a few commands.
 */
const sharedBytesPerLine = 512;
/** The memory of one shared result, without its query. */
const sharedReadBytes = 256;

const useKey: ErrorMessage = ({ key }) => `use an ${key} without the right to write`;

const beyond = {
  read: "read all of these keys",
  write: "write all of these keys",
  lease: "use this lease, because other keys depend on it",
  owner: "use this lease, because it belongs to another token",
  whole: "do this, because it concerns all keys of the group",
  known: "send a request that this version cannot check",
} as const;

/**
 * Returns the command as the caller may propose it, or throws `forbidden`. The command's "origin", its author and
 * quota, is not added here.
 */
export async function permitCommand(access: Access, bytes: Uint8Array, lookup: LeaseLookup): Promise<Uint8Array> {
  const command = decodeCommand(bytes);
  if (command === undefined) throw forbidden(access, beyond.known);
  const leases: UsedLeases = new Map();
  /** If the author of a receipt has several prefixes, only a caller with those prefixes may use its key. */
  const hasReceipts = access.prefixes.length > 1 && command.body.kind === "txn";
  permitBody(hasReceipts ? await withAuthorKeys(access, command.body) : access, command, leases);
  if (command.body.kind === "trimSessions") await permitClosing(access, command.body.ids);
  // A key can join a lease after this check, and would then end with the lease too. That is acceptable: by attaching
  // the key, its writer has agreed to depend on every caller that may use the lease.
  if (access.writes !== null) {
    const { writes } = access;
    const permit = command.body.kind === "leaseKeepAlive" ? permitRenewal : permitLease;
    await mapInLanes(
      [...leases],
      ([lease, keys]) =>
        Promise.all([permit(access, writes, lease, lookup), permitOwner(access, writes, lease, keys, lookup)]),
      { extraBytes: access.memory?.callBytes },
    );
  }
  const { idempotency } = command;
  if (idempotency === null || access.scope === "") return bytes;
  // A caller may use only its own sessions. Otherwise it could guess the id of another caller's session, and displace
  // the results there. The error is `session_expired`, after which clients open a new session. That also helps a client
  // whose token has a new name.
  const { key, session } = idempotency;
  // The id of a session names its owner, and releases before 0.3.0 have cut a long name there. Such a session stays
  // usable, but only an admin can list it.
  const isOwn =
    session === "" ||
    isOwnedBy(access.origin.author, session) ||
    isOwnedBy(await sessionOwnerOf(access.origin), session);
  if (!isOwn) throw storeRefusal({ reason: "session_expired" });
  // The key is hashed with the caller's scope. So a caller of another scope can't read this result, and can use the
  // same key for a command of its own.
  const laterKeys = await Promise.all(command.laterKeys?.map((later) => scopedName(access, later)) ?? []);
  return encodeCommand({ ...command, idempotency: { ...idempotency, key: await scopedName(access, key) }, laterKeys });
}

/**
 * Returns each command as `permitCommand` does, or its error.
 *
 * @param areLines whether the commands must keep their order in a retry. If the check of such a command fails with
 * another error than `forbidden`, a retry may still propose it. So the later commands get the same error, and do not
 * overtake it
 */
export async function permitCommands(
  access: Access,
  commands: readonly Uint8Array[],
  lookup: LeaseLookup,
  areLines: boolean,
): Promise<readonly (Uint8Array | ApiError)[]> {
  const verdicts = await checkEach(access, commands, lookup, (command, shared) =>
    permitCommand(access, command, shared).catch(returning()),
  );
  const first = verdicts.findIndex((verdict) => verdict instanceof Uint8Array);
  if (areLines && first > 0) {
    verdicts[first] = await permitCommand(access, asFirstLine(commands, first), lookup).catch(returning());
  }
  const unchecked = verdicts.find((verdict) => verdict instanceof ApiError && verdict.code !== "forbidden");
  if (areLines && unchecked !== undefined) verdicts.fill(unchecked, verdicts.indexOf(unchecked));
  return verdicts;
}

/** Checks commands that have arrived together. They share their reads of leases, which only a caller with prefixes needs. */
export function checkEach<Item, Result>(
  access: Access | null,
  items: readonly Item[],
  lookup: LeaseLookup,
  check: (item: Item, lookup: LeaseLookup) => Promise<Result>,
): Promise<Result[]> {
  const isShared = items.length > 1 && (access?.writes ?? null) !== null;
  if (!isShared) return Promise.all(items.map((item) => check(item, lookup)));
  const answers = new Map<string, Promise<Uint8Array>>();
  let bytes = 0;
  const shared: LeaseLookup = (query) => {
    const key = latin1FromBytes(query);
    const known = answers.get(key);
    if (known !== undefined) return known;
    const answer = lookup(query);
    bytes += sharedReadBytes + key.length;
    if (bytes <= sharedBytesPerLine * items.length) answers.set(key, answer);
    return answer;
  };
  return mapInLanes(items, (item) => check(item, shared), { extraBytes: access?.memory?.callBytes });
}

/** Throws `forbidden` if the caller may not send the query. */
export async function permitQuery(access: Access, bytes: Uint8Array, lookup: LeaseLookup): Promise<void> {
  const query = decodeQuery(bytes);
  const { reads } = access;
  switch (query?.kind) {
    case "range":
    case "rank":
      return permitRead(access, query);
    case "list":
      if (reads === null || coversRange(reads, rangeOfList({ ...query, after: null }))) return;
      throw forbidden(access, beyond.read);
    case "getMany":
      for (const key of query.keys) permitRead(access, oneKey(key));
      return;
    case "reads":
      for (const { txn } of query.reads) permitReads(access, txn);
      return;
    case "pastLeases":
    case "leasesThen":
      for (const { key } of query.keys) permitRead(access, oneKey(key));
      return;
    case "history":
      return permitRead(access, oneKey(query.key));
    case "usage":
      for (const prefix of query.prefixes) {
        // The receipts in the caller's quota include those of other authors. It learns only their sum.
        if (!spaceOf(access).some((own) => equalBytes(own, prefix))) permitRead(access, keysWithPrefix(prefix));
      }
      return query.prefixes.length === 0 ? permitWhole(access) : undefined;
    case "lease":
    case "leaseGrant": {
      const permit = query.kind === "lease" && query.withKeys ? permitLease : permitLeaseRead;
      return reads === null ? undefined : permit(access, reads, query.id, lookup);
    }
    case "sessions":
      return query.owner === (await sessionOwnerOf(access.origin)) && query.owner !== ""
        ? undefined
        : permitAllSessions(access);
    case "leaseOwner":
    case "leases":
    case "renewals":
    case "hash":
      return permitWhole(access);
    case "status":
    case "times":
      // Any caller may send these. The answers to its other queries show the revision too.
      return;
    default:
      throw forbidden(access, beyond.known);
  }
}

/** Throws `forbidden` if the caller may not read all that a transaction without writes reads. */
export function permitReads(access: Access, txn: TxnOperation): void {
  permitTxn(access, txn, new Map());
}

/** Throws `forbidden` if the caller may not count calls in this window. */
export function permitLimit(access: Access, window: LimitWindow): void {
  permitRead(access, keysOfWindow(window));
  permitWrite(access, keysOfWindow(window));
}

/**
 * Throws `forbidden` if the caller may not read this queue. A request that waits for a lock begins its response before
 * it reads the queue. So it needs this check first, while the response can still get the status of a refusal.
 */
export function permitWaiting(access: Access | undefined, queue: KeySpan): void {
  if (access !== undefined) permitRead(access, queue);
}

/** Throws `forbidden` if the caller may not see all events of the watch. */
export function permitWatch(access: Access | undefined, bytes: Uint8Array): void {
  if (access === undefined) return;
  const start = decodeWatchStart(bytes);
  if (start === undefined) throw forbidden(access, beyond.known);
  permitRead(access, start.request);
}

/** Throws `forbidden` for a caller that may read only a part of the keys. */
export function permitWhole(access: Access | undefined): void {
  if (access !== undefined && access.reads !== null) throw forbidden(access, beyond.whole);
}

/** The keys that a revocation of this caller must not delete. Undefined if it may write all. */
export function sparedKeys(access: Access | undefined): KeyBounds[] | undefined {
  const writes = access?.writes ?? null;
  return writes === null ? undefined : boundsOf(keysOutside(writes));
}

/** Adds the keys of a transaction that only their author may use, if the caller has the prefixes of that author. */
async function withAuthorKeys(access: Access, txn: TxnOperation): Promise<Access> {
  const keysOf = (part: Operation | Compare): Uint8Array[] =>
    "compares" in part ? [...part.compares, ...part.success, ...part.failure].flatMap(keysOf) : [part.key];
  // A commit has one receipt, so one digest is enough for any request.
  const key = keysOf(txn).find((one) => rulesOf({ key: one }).access === "author");
  if (key === undefined || !(await isAuthorKey(access, latin1FromBytes(key)))) return access;
  const widen = (ranges: Ranges | null): Ranges | null => ranges && [...ranges, keyRange(oneKey(key))];
  return { ...access, reads: widen(access.reads), writes: widen(access.writes) };
}

/**
 * Throws `forbidden` if the caller may not send the command. Collects the leases that it uses in `leases`, for a later
 * check.
 */
function permitBody(access: Access, { body, idempotency }: Command, leases: UsedLeases): void {
  // The store remembers the idempotency key, so even a command that only reads then writes.
  if (idempotency !== null) requireRole(access, "writer", useKey);
  switch (body.kind) {
    case "txn":
      return permitTxn(access, body, leases);
    case "leaseRevoke":
      requireRole(access, "writer", "revoke leases");
      if (body.holder !== undefined) permitRead(access, oneKey(body.holder.key));
      leases.set(body.id, []);
      return;
    case "leaseKeepAlive":
      requireRole(access, "writer", "renew leases");
      for (const id of body.ids) leases.set(id, []);
      return;
    case "waiter":
      if (body.action === "renew" && access.writes !== null) throw forbidden(access, beyond.lease);
      permitRead(access, body);
      return permitWrite(access, body);
    case "limit":
      return permitLimit(access, body);
    case "leaseGrant":
      return requireRole(access, "writer", "grant leases");
    case "sessionOpen":
      return requireRole(access, "writer", "open sessions");
    case "raise":
      requireRole(access, "admin", "raise the revision");
      return permitWhole(access);
    case "trimSessions":
      return requireRole(access, "writer", "close sessions");
    case "compact":
    case "timer":
    case "trimIdempotency":
    case "expireIdempotency":
    case "reclaim":
    case "stopConversion":
      requireRole(access, "admin", "delete history");
      return permitWhole(access);
  }
}

async function permitClosing(access: Access, ids: readonly string[]): Promise<void> {
  const owner = await sessionOwnerOf(access.origin);
  if (!ids.every((id) => isOwnedBy(owner, id))) permitAllSessions(access);
}

function permitAllSessions(access: Access): void {
  requireRole(access, "admin", "use the sessions of others");
  permitWhole(access);
}

function permitTxn(access: Access, { compares, success, failure }: TxnOperation, leases: UsedLeases): void {
  for (const compare of compares) permitRead(access, compare);
  for (const operation of [...success, ...failure]) permitOperation(access, operation, leases);
}

function permitOperation(access: Access, operation: Operation, leases: UsedLeases): void {
  switch (operation.kind) {
    case "txn":
      return permitTxn(access, operation, leases);
    case "range":
      return permitRead(access, operation);
    case "increment":
      // It returns the value.
      permitRead(access, oneKey(operation.key));
      return permitWrite(access, oneKey(operation.key));
    case "put":
      if (operation.lease !== noLease) {
        leases.getOrInsert(operation.lease, []).push(operation.key);
      }
      if (operation.previous !== "none") permitRead(access, oneKey(operation.key));
      return permitWrite(access, oneKey(operation.key));
    case "delete":
      if (operation.previous !== "none") permitRead(access, operation);
      return permitWrite(access, operation);
  }
}

function permitRead(access: Access, span: KeySpan): void {
  if (covers(access.reads, span)) return;
  // The client keeps the result of a transaction below `_raft/`, and learns here which names it may use for that.
  const [prefix] = isPrivate(span.key) ? access.prefixes : [];
  throw forbidden(access, beyond.read, prefix && { name_prefix: new TextDecoder().decode(prefix) });
}

function permitWrite(access: Access, span: KeySpan): void {
  requireRole(access, "writer", "write");
  if (!covers(access.writes, span)) throw forbidden(access, beyond.write);
}

async function permitLease(access: Access, ranges: Ranges, lease: LeaseId, lookup: LeaseLookup): Promise<void> {
  if (await hasKeys(lookup, lease, keysOutside(ranges))) throw forbidden(access, beyond.lease);
}

/**
 * Like `permitLease`, with one exception: the owner may renew a lease that has keys in its own ranges, even if it also
 * has others. Otherwise another caller could attach a key, and so prevent the renewals and end the owner's keys.
 */
async function permitRenewal(access: Access, ranges: Ranges, lease: LeaseId, lookup: LeaseLookup): Promise<void> {
  if (!(await hasKeys(lookup, lease, keysOutside(ranges)))) return;
  const [owner, hasOwn] = await Promise.all([ownerOf(lookup, lease), hasKeys(lookup, lease, ranges)]);
  if (owner === "" || owner !== access.origin.author || !hasOwn) throw forbidden(access, beyond.lease);
}

/**
 * Checks the use of a lease that another author has granted. The caller may use it only for keys in its own ranges that
 * the lease already has. If it could attach a further key, or use a lease that has none, it could take the lease from
 * its owner. The exception is a token with the same prefixes as the owner: both share all keys, and so their leases.
 */
async function permitOwner(
  access: Access,
  ranges: Ranges,
  lease: LeaseId,
  attached: readonly Uint8Array[],
  lookup: LeaseLookup,
): Promise<void> {
  const owner = await ownerOf(lookup, lease);
  if (owner === "" || owner === access.origin.author) return;
  let isPeer: Promise<boolean> | undefined;
  await mapInLanes(
    attached.length === 0 ? [ranges] : attached.map((key) => [keyRange(oneKey(key))]),
    async (needed) => {
      if (await hasKeys(lookup, lease, needed)) return;
      isPeer ??= access.isPeerOf?.(owner);
      if ((await isPeer) !== true) throw forbidden(access, beyond.owner);
    },
  );
}

/** The caller may know how long a key lives that it may read, but not which other keys have the same lease. */
async function permitLeaseRead(access: Access, ranges: Ranges, id: LeaseId, lookup: LeaseLookup): Promise<void> {
  const isOfCaller = (await hasKeys(lookup, id, ranges)) || !(await hasKeys(lookup, id, keysOutside(ranges)));
  if (!isOfCaller) throw forbidden(access, beyond.lease);
}

/** Replaces a name that a caller has chosen by one that callers of other scopes do not use. */
export async function scopedName({ scope }: Access, name: string): Promise<string> {
  if (scope === "") return name;
  const [, hashed = name, number = ""] = runKey.exec(name) ?? lineKey.exec(name) ?? [];
  return (await sha256(`${scope}\n${hashed}`)).toHex() + number;
}

/** Whether a lease has keys in one of the ranges. False for an unknown lease. */
async function hasKeys(lookup: LeaseLookup, id: LeaseId, ranges: Ranges): Promise<boolean> {
  const answer = decodeAnswer(await lookup(encodeQuery({ kind: "leaseKeys", id, ranges: boundsOf(ranges) })));
  if (answer?.status === "leaseKeys") return answer.found;
  throw notUnderstood();
}

/** The author that has granted a lease. Empty if the store knows none. */
async function ownerOf(lookup: LeaseLookup, id: LeaseId): Promise<string> {
  const bytes = await lookup(encodeQuery({ kind: "leaseOwner", id }));
  const answer = decodeAnswer(bytes);
  if (answer?.status === "leaseOwner") return answer.owner;
  throw notUnderstood();
}
