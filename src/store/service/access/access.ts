/**
 * The rights of a caller: its role, its groups, and the keys that it may read and write.
 *
 * Authorization converts a token, a JWT, an etcd user or the props of a binding to an `Access`. A caller with
 * `API_TOKEN` has no `Access` at all, so `undefined` means that everything is allowed.
 *
 * A request can wait for longer than its token is valid. So an `Access` can renew itself from the token's record, and
 * long requests check it again.
 */

import { encodeBase64Url } from "../../../support/bytes/base64.ts";
import { systemGroup } from "../../../support/settings/env.ts";
import { companionPrefix } from "../../model/companions.ts";
import { maxQuotaPrefixes } from "../../model/limits.ts";
import type { KeySpan, Origin } from "../../model/model.ts";
import { keysWithPrefix } from "../../model/operations.ts";
import { authorRoot, escapedName, privateRoot } from "../../model/private-keys.ts";
import { bytesFromLatin1, keyRange, latin1FromBytes } from "../../model/key-text.ts";
import { internalPath } from "../../../node/protocol/calls.ts";
import { callerHeader } from "../../../node/protocol/stream.ts";
import type { Slot, Slots } from "../../../support/memory/slots.ts";
import { ApiError, groupDeleted } from "../../../group/base/errors.ts";
import { logAccess } from "../../../group/base/log.ts";
import { coversRange, memoryOfRights, type Ranges, type RightsMemory } from "./ranges.ts";
import { isTokenId } from "./secret.ts";
import { type ErrorMessage, spell, withRemedy } from "../../../group/base/advice.ts";
import type { CallRate } from "../../../group/base/target.ts";

/** A `reader` changes nothing. An `admin` also changes members and deletes history. */
export const roles = ["reader", "writer", "admin"] as const;
export type Role = (typeof roles)[number];

/** How much a caller may use. 0 for no limit. */
export interface Quotas {
  readonly keys: number;
  readonly bytes: number;
  readonly requestsPerSecond: number;
}

export const noQuotas: Quotas = { keys: 0, bytes: 0, requestsPerSecond: 0 };

/** The rights that a token, a claim, or the props of a binding grant. */
export interface Grant {
  /** The author of its writes. */
  readonly name: string;
  readonly role: Role;
  /** Names of groups. A `*` at the end matches any suffix. */
  readonly groups: readonly string[];
  /** The keys begin with one of these. Empty for all keys. */
  readonly prefixes: readonly Uint8Array[];
  /** In milliseconds since 1970. Null for never. */
  readonly expiresAtMs: number | null;
  readonly quotas: Quotas;
  /**
   * Callers with the same scope share their idempotency keys. Those with the empty scope share them with the callers
   * that have all rights.
   */
  readonly scope: string;
}

/** A grant with the ranges of keys that follow from it. */
export interface Access extends Grant {
  /** The keys that it may read and those that it may write. Null for all. */
  readonly reads: Ranges | null;
  readonly writes: Ranges | null;
  /** The memory that these rights take in the isolate. Missing if that is too little to count. */
  readonly memory?: RightsMemory;
  /** The author and the quota that are added to each of the caller's commands. */
  readonly origin: Origin;
  /** The groups that the caller could use until they were deleted. */
  readonly deletedGroups?: readonly string[];
  /**
   * The first epoch that the caller may read, for each group name that a deleted group had before. A node that has
   * missed the deletion has an earlier epoch, and must not show this caller the old data.
   */
  readonly epochs?: ReadonlyMap<string, number>;
  /**
   * Returns the caller's current rights. Throws an `ApiError` if it has none left, or if they can't be determined. If
   * this function is missing, the rights never change.
   *
   * @param maxAgeMs how old the caller's cached record may be
   */
  readonly renew?: ((maxAgeMs?: number) => Promise<Access>) | undefined;
  /**
   * Returns whether the tokens with this name have the same prefixes as the caller. If the function is missing, that
   * can't be determined.
   */
  readonly isPeerOf?: (name: string) => Promise<boolean>;
  /**
   * Returns the distinct lists of prefixes that the tokens with this name have. If the function is missing, they can't
   * be determined.
   */
  readonly prefixesOfName?: (name: string) => Promise<readonly Grant["prefixes"][]>;
  /**
   * The prefixes that its token had before. They grant nothing. But the receipts of its earlier transactions may be
   * below them, and a repeated transaction has to find those.
   */
  readonly formerPrefixes?: readonly Uint8Array[];
}

/** The name of all bindings whose props have no `author`. */
export const bindingName = "binding";

/**
 * How old the cached record of a token may be when a connection opens. It is short, so that a client which was
 * disconnected after a change of its token can't come back with its former rights.
 */
export const openingAgeMs = 1000;

/**
 * How long the watch of a limited client may last. The client must then open another connection, and the Worker
 * authorizes it again.
 */
export const maxWatchMs = 5 * 60_000;

/** The header by which a node can later find the connections of a token. */
export function callerHeaders(access: Access | undefined): Readonly<Record<string, string>> {
  return access !== undefined && isTokenId(access.scope) ? { [callerHeader]: access.scope } : {};
}

/** The caller's current rights in a group. Throws an `ApiError` if it has none. */
export async function presentAccess(access: Access, group: string): Promise<Access> {
  const present = (await access.renew?.()) ?? access;
  const hasExpired = present.expiresAtMs !== null && present.expiresAtMs <= Date.now();
  if (hasExpired) throw new ApiError("unauthorized", "This token has expired.");
  requireGroup(present, group);
  return present;
}

/** Calls `work` with the caller's current rights, or with undefined if the caller may do everything. */
export function authorized<Value>(
  { access, group }: { readonly access?: Access | undefined; readonly group: string },
  work: (access: Access | undefined) => Promise<Value>,
): Promise<Value> {
  return access === undefined ? work(access) : presentAccess(access, group).then(work);
}

/** `laterCheck` does nothing until a request has run for this long. */
const checkedForMs = 1000;

/** Returns a check for a request that may wait. It throws an `ApiError` if the caller may no longer do all that it may now. */
export function laterCheck(access: Access, group: string): () => Promise<void> {
  const checkedAtMs = Date.now();
  return async () => {
    if (Date.now() - checkedAtMs >= checkedForMs) await requireSameRights(access, group);
  };
}

async function requireSameRights(access: Access, group: string): Promise<void> {
  const present = await presentAccess(access, group);
  const isKept = (kind: "reads" | "writes"): boolean => {
    const [before, now] = [access[kind], present[kind]];
    return now === null || now === before || (before?.every((range) => coversRange(now, range)) ?? false);
  };
  if (roles.indexOf(present.role) >= roles.indexOf(access.role) && isKept("reads") && isKept("writes")) return;
  throw new ApiError("unavailable", "The rights of this token were narrowed during the request. Retry it.");
}

/**
 * Whether the grant names this group. No pattern includes the system group, because a caller that could write there
 * could give itself any right.
 */
export function hasGroup({ groups }: Pick<Grant, "groups">, group: string): boolean {
  if (group === systemGroup) return false;
  return groups.some((name) => (name.endsWith("*") ? group.startsWith(name.slice(0, -1)) : group === name));
}

export function requireGroup(access: Access, group: string): void {
  if (hasGroup(access, group)) return;
  if (access.deletedGroups?.includes(group) === true) throw groupDeleted();
  throw forbidden(access, "use this group");
}

/** @param what completes "You may not …" */
export function requireRole(access: Access | undefined, minRole: Role, what: ErrorMessage): void {
  if (access !== undefined && roles.indexOf(access.role) < roles.indexOf(minRole)) throw forbidden(access, what);
}

/** Throws `forbidden` for a caller that does not administer all groups. */
export function requireWholeDeployment(access: Access | undefined): void {
  const what = "administer the whole deployment";
  requireRole(access, "admin", what);
  if (access !== undefined && !access.groups.includes("*")) throw forbidden(access, what);
}

/** @param what completes "You may not …" */
export function forbidden({ name, scope }: Access, what: ErrorMessage, facts = {}): ApiError {
  logAccess({ event: "forbidden", name, token: scope, reason: `may not ${spell(what)}` });
  const message = withRemedy("forbidden", (advice) => `You may not ${spell(what, advice)}.`);
  return new ApiError("forbidden", message, { facts });
}

export function covers(ranges: Ranges | null, span: KeySpan): boolean {
  return ranges === null || coversRange(ranges, keyRange(span));
}

export function accessTo(grant: Grant): Access {
  const { name, quotas } = grant;
  const all = grant.prefixes.flatMap(withCoordination);
  const given = all.map((prefix) => keyRange(keysWithPrefix(prefix)));
  const ranges = all.length === 0 ? null : given;
  const memory = memoryOfRights(given, 2 * [name, grant.scope, ...grant.groups].join().length);
  const hasQuota = quotas.keys > 0 || quotas.bytes > 0;
  const quota = hasQuota ? { prefixes: spaceOf(grant), maxKeys: quotas.keys, maxBytes: quotas.bytes } : null;
  return { ...grant, reads: ranges, writes: ranges, memory, origin: { author: name, quota } };
}

export const noRights = { role: "reader", groups: [], prefixes: [], quotas: noQuotas } as const;

/** For a caller that has not authenticated. */
export const noAccess = accessTo({ ...noRights, name: "", expiresAtMs: null, scope: "" });

/** The beginnings of the keys that count towards a caller's quotas. Empty for all keys. */
export function spaceOf({ prefixes }: Pick<Grant, "prefixes">): readonly Uint8Array[] {
  const receipts = prefixes.length < 2 ? [] : prefixes.flatMap((prefix) => companionPrefix(prefix, authorRoot) ?? []);
  // A command can name only `maxQuotaPrefixes` prefixes, so those of the receipts may not all fit. A receipt below a
  // prefix that is left out then counts only by its empty marker (see `receipt-keys.ts`).
  return [
    ...prefixes.flatMap(withCoordination),
    ...receipts.slice(0, Math.max(0, maxQuotaPrefixes - 4 * prefixes.length)),
  ];
}

/**
 * Returns a prefix together with the prefixes of the locks, elections and private keys whose names begin with it, as in
 * `storedName`. That includes each private key whose `access` is `name`.
 */
function withCoordination(prefix: Uint8Array): readonly Uint8Array[] {
  const name = escapedName(latin1FromBytes(prefix));
  return [prefix, ...["locks/", "elections/", privateRoot].map((root) => bytesFromLatin1(root + name))];
}

const encoder = new TextEncoder();

/** The value of `internalHeader.rate`. Undefined for a caller that may send any number of requests. */
export function rateOf({ quotas, scope }: Pick<Access, "quotas" | "scope">): string | undefined {
  const { requestsPerSecond } = quotas;
  return requestsPerSecond === 0 ? undefined : `${requestsPerSecond} ${encodeBase64Url(encoder.encode(scope))}`;
}

const countedPaths: ReadonlySet<string> = new Set([
  internalPath.propose,
  internalPath.proposeAll,
  internalPath.query,
  internalPath.subscribe,
  internalPath.stream,
]);

/**
 * Passes a token's limit of requests a second to the node that enforces it. A request may take several calls. Only one
 * of them carries the rate, so that the request counts once.
 */
export class RequestRate implements CallRate {
  readonly requestsPerSecond: number;
  private readonly rate: string | undefined;
  private isCounted = false;

  constructor(access: Access) {
    this.requestsPerSecond = access.quotas.requestsPerSecond;
    this.rate = rateOf(access);
  }

  take(path: string): string | undefined {
    if (this.isCounted || !countedPaths.has(path)) return undefined;
    this.isCounted = true;
    return this.rate;
  }

  giveBack(): void {
    this.isCounted = false;
  }
}

/**
 * The memory that the prefixes of a caller's quota add to each command that is under way. They exist three times: in
 * the command, in its call, and in the entry of the log.
 */
export function quotaBytesOf({ quota }: Origin): number {
  return 3 * (quota?.prefixes.reduce((sum, { length }) => sum + length + 4, 0) ?? 0);
}

/** Counts open work with the rights of its caller. Returns null if too much is open. */
export function enterAs(access: Access | undefined, slots: Slots, bytes: number, onRenewal?: () => void): Slot | null {
  return slots.enter(bytes + (access?.memory?.callBytes ?? 0), access?.memory, onRenewal);
}
