/**
 * Stores the records of tokens in the system group.
 *
 * Each token is one key below `tokens/`, with its rights and the digests of its secrets as JSON.
 *
 * A group's name can be used again after its deletion, and an old token must not open the new group. So a deletion
 * removes the name from the tokens. A token also stores the epoch of each such group.
 */

import { isIdentifier } from "../../../../support/settings/env.ts";
import { encodeJson, isObject, parseJson } from "../../../../support/json/json.ts";
import { type Access, accessTo, type Quotas, type Role, roles } from "../../access/access.ts";
import type { ClusterClient } from "../../../../group/client/cluster-client.ts";
import { ApiError, ignoring, notUnderstood } from "../../../../group/base/errors.ts";
import { directoryKey, epochInEntry } from "../../known-groups.ts";
import type { Position } from "../../../../group/routing/transport/node-call.ts";
import { exactlyOnce, StoreClient } from "../../store.ts";
import { defaultGroup, type Target } from "../../../../group/base/target.ts";
import { maxPageItems } from "../../../model/limits.ts";
import type { Revisions } from "../../../model/model.ts";
import {
  conditional,
  deleteOperation,
  keyHas,
  listQuery,
  oneKey,
  putOperation,
  single,
} from "../../../model/operations.ts";
import { Deadline } from "../../../../support/time/time.ts";
import { isTokenId, matchesSecret } from "../../access/secret.ts";

export const tokenPrefix = "tokens/";
const maxFormerPrefixes = 16;
const maxRecentRecords = 50;
const encoder = new TextEncoder();
const decoder = new TextDecoder();
const nothing = new Uint8Array(0);

/** One of the secrets of a token. Several are valid while it is rotated. */
export interface StoredSecret {
  readonly sha256: string;
  /** When the secret expires, in milliseconds since 1970. Null if it is valid for as long as the token is. */
  readonly untilMs: number | null;
}

export interface TokenRecord {
  /** The token's name, which is recorded as the author of its writes. */
  readonly name: string;
  readonly role: Role;
  readonly groups: readonly string[];
  /** The names that were removed from `groups`, because their groups were deleted. */
  readonly deletedGroups?: readonly string[];
  /** For names that an earlier group had: the first epoch that the token may read. */
  readonly epochs?: readonly (readonly [group: string, epoch: number])[];
  /** Empty for all keys. */
  readonly prefixes: readonly string[];
  /** The prefixes that the token had before, the most recently removed first. See `Access.formerPrefixes`. */
  readonly formerPrefixes?: readonly string[];
  readonly expiresAtMs: number | null;
  readonly quotas: Quotas;
  readonly createdAtMs: number;
  /** The name of the admin that created the token. Missing if it was created with `API_TOKEN`, or by release 0.2.0. */
  readonly createdBy?: string;
  /** The newest first. */
  readonly secrets: readonly StoredSecret[];
}

/** Undefined for a record that this version cannot read. */
export function decodeTokenRecord(bytes: Uint8Array): TokenRecord | undefined {
  const record = parseJson(bytes);
  const isKnown = isObject(record) && roles.includes(record["role"] as Role) && Array.isArray(record["secrets"]);
  return isKnown ? (record as unknown as TokenRecord) : undefined;
}

/** The time until which the secret with this digest is valid. 0 if the token has no such secret. */
export function endOfSecret({ secrets, expiresAtMs }: TokenRecord, digest: string): number {
  const secret = secrets.find(({ sha256 }) => matchesSecret(digest, sha256));
  return secret === undefined ? 0 : Math.min(secret.untilMs ?? Infinity, expiresAtMs ?? Infinity);
}

export function accessOf(id: string, record: TokenRecord): Access {
  const { name, role, groups, prefixes, expiresAtMs, quotas } = record;
  const keys = prefixes.map((prefix) => encoder.encode(prefix));
  const access = accessTo({ name, role, groups, prefixes: keys, expiresAtMs, quotas, scope: id });
  const formerPrefixes = record.formerPrefixes?.map((prefix) => encoder.encode(prefix)) ?? [];
  return { ...access, formerPrefixes, deletedGroups: record.deletedGroups ?? [], epochs: new Map(record.epochs) };
}

export interface StoredToken {
  readonly id: string;
  readonly record: TokenRecord;
}

interface Found extends StoredToken {
  readonly revision: number;
}

export interface TokenPage {
  readonly tokens: readonly (StoredToken & Omit<Revisions, "version">)[];
  /** The `after` of the next page. Null on the last page. */
  readonly next: Uint8Array | null;
  readonly position: Position;
}

export interface Removal {
  /** The key of the most recently changed token that has lost the group, now or earlier. Null for none. */
  readonly lastKey: Uint8Array | null;
}

/** All methods throw an `ApiError` if the group does not respond. */
export class TokenStore {
  private readonly store: StoreClient;

  /** @param target the system group */
  constructor(cluster: ClusterClient, target: Target) {
    this.store = new StoreClient(cluster, target);
  }

  async find(id: string): Promise<Found | undefined> {
    const query = { kind: "getMany", keys: [keyOf(id)], withValues: true } as const;
    const { items, position } = await this.store.query("many", query);
    const item = items[0] ?? null;
    if (item === null) return undefined;
    const record = decodeTokenRecord(item.value ?? nothing);
    if (record === undefined) throw notUnderstood({ position });
    return { id, record, revision: item.modRevision };
  }

  /** Throws `not_found` for an unknown id. */
  async get(id: string): Promise<Found> {
    const found = isTokenId(id) ? await this.find(id) : undefined;
    if (found === undefined) throw unknownToken();
    return found;
  }

  /**
   * The records that a token has had since a time, the present one first. Undefined stands for a deleted token. Returns
   * null if the history does not have them all.
   */
  async recordsSince(id: string, timeMs: number): Promise<readonly (TokenRecord | undefined)[] | null> {
    const query = { kind: "history", key: keyOf(id), before: 0, limit: maxRecentRecords, withValues: true } as const;
    const { items } = await this.store.query("history", { ...query, withUpdates: true });
    const first = items.findIndex(({ update, version }) => version === 1 || (update?.timeMs ?? timeMs) < timeMs);
    return first < 0 ? null : items.slice(0, first + 1).map(({ value }) => decodeTokenRecord(value ?? nothing));
  }

  async list(after: Uint8Array | null, limit: number): Promise<TokenPage> {
    const { items, next, position } = await this.store.query("list", listQuery({ prefix: keyOf(""), after, limit }));
    const tokens = items.flatMap(({ key, value, createRevision, modRevision }) => {
      const record = decodeTokenRecord(value ?? nothing);
      const id = decoder.decode(key).slice(tokenPrefix.length);
      return record === undefined ? [] : [{ id, record, createRevision, modRevision }];
    });
    return { tokens, next, position };
  }

  /**
   * Stores a new token. The write has an idempotency key, because a repeated attempt must not bring back a token that
   * was deleted in between.
   */
  async create(id: string, record: TokenRecord): Promise<Position> {
    const put = putOperation({ key: keyOf(id), value: encodeJson(await this.withEpochs(record, [])) });
    const txn = conditional(put, [keyHas(keyOf(id), "create", 0)], keyOf(id));
    return (await this.store.txn(txn, exactlyOnce())).position;
  }

  /** Throws `not_found` for an unknown id. */
  async change(id: string, edit: (record: TokenRecord) => TokenRecord): Promise<StoredToken & { position: Position }> {
    for (const deadline = new Deadline(this.store.target.timeoutMs); ;) {
      const found = await this.get(id);
      const record = await this.withEpochs(withFormerPrefixes(edit(found.record), found.record), found.record.groups);
      const unchanged = keyHas(keyOf(id), "mod", found.revision);
      const put = putOperation({ key: keyOf(id), value: encodeJson(record) });
      const { txn, position } = await this.store.txn(conditional(put, [unchanged], keyOf(id)));
      if (txn.succeeded) return { id, record, position };
      if (deadline.remainingMs <= 0) throw new ApiError("overloaded", "Other requests keep changing this token.");
    }
  }

  /**
   * Removes the name of a deleted group from the tokens that are older than its deletion, so that they don't open a new group of
   * that name. Does nothing unless the group is deleted.
   *
   * @param changed receives the id of each such token
   * @returns null unless the group is deleted
   */
  async removeGroup(group: string, changed: (id: string, record: TokenRecord) => void): Promise<Removal | null> {
    const query = { kind: "getMany", keys: [directoryKey("deleted", group)], withValues: false } as const;
    const [deletion = null] = (await this.store.query("many", query)).items;
    if (deletion === null) return null;
    let last: { readonly id: string | null; readonly revision: number } = { id: null, revision: 0 };
    let after: Uint8Array | null = null;
    do {
      const page: TokenPage = await this.listNaming(group, after);
      for (const { id, record, createRevision, modRevision } of page.tokens) {
        const hasLost = record.deletedGroups?.includes(group) === true;
        if (hasLost && modRevision > last.revision) last = { id, revision: modRevision };
        if (createRevision > deletion.createRevision || !record.groups.includes(group)) continue;
        await this.change(id, (present) => withoutGroup(present, group)).catch(ignoring("not_found"));
        changed(id, record);
        last = { id, revision: Number.POSITIVE_INFINITY };
      }
      after = page.next;
    } while (after !== null);
    return { lastKey: last.id === null ? null : keyOf(last.id) };
  }

  /** The same for a deletion that only a backup shows. Spares the tokens that were made for a group after that epoch. */
  async removeFormerGroup(group: string, epoch: number): Promise<void> {
    let after: Uint8Array | null = null;
    do {
      const page: TokenPage = await this.listNaming(group, after);
      for (const { id, record } of page.tokens) {
        if (!record.groups.includes(group) || (new Map(record.epochs).get(group) ?? 0) > epoch) continue;
        await this.change(id, (present) => withoutGroup(present, group)).catch(ignoring("not_found"));
      }
      after = page.next;
    } while (after !== null);
  }

  /** Throws `not_found` for an unknown id. */
  async delete(id: string): Promise<Position> {
    const { txn, position } = await this.store.txn(single(deleteOperation(oneKey(keyOf(id)))), exactlyOnce());
    const [result] = txn.results;
    if (result?.kind === "delete" && result.deleted === 0) throw unknownToken();
    return position;
  }

  /** The tokens of a page that name a group, or did until its deletion. The others must not stay in memory while these change. */
  private async listNaming(group: string, after: Uint8Array | null): Promise<TokenPage> {
    const { tokens, next, position } = await this.list(after, maxPageItems);
    const naming = tokens.filter(
      ({ record }) => record.groups.includes(group) || record.deletedGroups?.includes(group),
    );
    return { tokens: naming, next: next?.slice() ?? null, position };
  }

  /** Notes the epochs of the groups that the token gets now. */
  private async withEpochs(record: TokenRecord, before: readonly string[]): Promise<TokenRecord> {
    const added = record.groups.filter((name) => !before.includes(name) && isIdentifier(name) && name !== defaultGroup);
    if (added.length === 0) return record;
    const read = async (folder: "present" | "deleted"): Promise<readonly (number | undefined)[]> => {
      const keys = added.map((group) => directoryKey(folder, group));
      return (await this.store.query("many", { kind: "getMany", keys, withValues: true })).items.map(epochInEntry);
    };
    // In this order, a group that is created again meanwhile is found by one of them.
    const [deleted, present] = [await read("deleted"), await read("present")];
    const found = added.map((group, at) => [group, Math.max((deleted[at] ?? -1) + 1, present[at] ?? 0)] as const);
    const epochs = [...new Map([...(record.epochs ?? []), ...found])].filter(
      ([group, epoch]) => epoch > 0 && record.groups.includes(group),
    );
    return epochs.length === 0 ? record : { ...record, epochs };
  }
}

export function withoutGroup(record: TokenRecord, group: string): TokenRecord {
  const deletedGroups = [...new Set([...(record.deletedGroups ?? []), group])];
  return { ...record, groups: record.groups.filter((name) => name !== group), deletedGroups };
}

function withFormerPrefixes(record: TokenRecord, before: TokenRecord): TokenRecord {
  const all = new Set([...before.prefixes, ...(before.formerPrefixes ?? [])]);
  const former = [...all].filter((prefix) => !record.prefixes.includes(prefix));
  return former.length === 0 ? record : { ...record, formerPrefixes: former.slice(0, maxFormerPrefixes) };
}

function keyOf(id: string): Uint8Array {
  return encoder.encode(`${tokenPrefix}${id}`);
}

export function unknownToken(): ApiError {
  return new ApiError("not_found", "There is no such token.");
}
