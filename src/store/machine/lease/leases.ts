/**
 * Stores leases and their keys.
 *
 * There are two kinds. A client grants a lease as in etcd, and attaches any number of keys to it. A put with a TTL
 * instead creates a single-key lease, which ends with its key.
 *
 * The tables here can have rows of keys that a pending deletion has deleted, so most reads check the index too.
 */

import { RowHash } from "../../../support/sql/row-hash.ts";
import type { Sql } from "../../../support/sql/sql.ts";
import { type KeyBounds, type LeaseId, noLease } from "../../model/model.ts";
import type { RenewedLease } from "../../model/query-model.ts";
import { noAuthor } from "../mvcc/authors.ts";
import { bytesPerKey, type KeyIndex } from "../mvcc/key-index.ts";
import {
  bytesFromLatin1,
  endOfKeys,
  isWithin,
  type KeyRange,
  type KeyText,
  latin1FromBytes,
  successor,
  wholeKeyRange,
} from "../../model/key-text.ts";
import type { Meta } from "../schema.ts";
import type { Lease } from "./lease.ts";
import type { LeaseOwners } from "./lease-owners.ts";
import {
  type Grant,
  leaseColumns,
  type LeaseRow,
  LeaseRuns,
  leasesIn,
  maxRunKeyBytes,
  runMarker,
} from "./lease-runs.ts";

/** Shorter leases are extended to this, so that clients can keep them alive. */
export const minTtlMs = 1000;

/**
 * The first id that the store chooses. A number can hold these ids exactly, and clients are unlikely to choose them.
 */
const firstChosenId = 2 ** 52;
/**
 * The store chooses ids by counting up from `firstChosenId` plus a random offset, which is below this number. That
 * leaves more ids below 2^53 than a group can ever use.
 */
const drawnSequences = 4e15;
/** How many keys are read at a time. */
const keySlice = 512;
/** How many lease ids are read at a time. SQLite returns them as one text, which has 2 MB at most. */
const idSlice = 4096;
/** How many leases one page of renewals looks at, and how many it returns. With the longest keys that is 2 MB. */
const renewalPage = { scanned: 16_384, returned: 1024 } as const;
/** Returns the keys in one piece, because a row for each takes much longer. */
const keysStatement = (condition: string): string => `SELECT json_group_array(length(key)) AS lengths,
    CAST(group_concat(key, '') AS BLOB) AS keys
  FROM (SELECT key FROM kv_lease_keys AS l WHERE lease = ? AND key >= ? AND key < ? ${condition} ORDER BY key LIMIT ?)`;
/**
 * An SQL condition that leaves out the keys which a pending deletion has deleted. It reads only `kv_keys`, the table of
 * the index, and not the changes that the index still has in memory. That suffices, because if a deleted key is put
 * again, the row of its deletion is written first.
 */
const isNotDeleted = (existing: string): string =>
  `AND NOT EXISTS (SELECT 1 FROM kv_keys AS k WHERE k.key = l.key AND k.version > 0 AND NOT (${existing}))`;
/** Returns the next ids of granted leases in one piece, as `keysStatement` does for keys. */
const idsIn = (table: string): string => `SELECT json_group_array(id) AS ids
  FROM (SELECT id FROM (${table}) WHERE id > ? ORDER BY id LIMIT ${idSlice})`;

/**
 * Only a revocation or a timer command ends a lease, so all nodes agree on it. The keys of a granted lease are rows of
 * their own. The key of a single-key lease is in the row of the lease. If a pending deletion has deleted a key, these
 * rows remain until the deletion writes the key's row. They count as deleted, and their lease id is free.
 *
 * From `leanRules` on, a lease begins in a run (`LeaseRuns`). A granted lease has its owner and one key there, and gets
 * rows of its own with a second key, or when it is no longer among the newest.
 */
export class Leases {
  /** Whether the rules of the present command let a new lease join a run. */
  isSharing = false;
  private readonly sql: Sql;
  private readonly meta: Meta;
  private readonly index: KeyIndex;
  private readonly owners: LeaseOwners;
  private readonly runs: LeaseRuns;
  /** The cached `nextExpiryMs`. Undefined if it must be read from the table. */
  private earliest: number | null | undefined = undefined;

  constructor(sql: Sql, meta: Meta, index: KeyIndex, owners: LeaseOwners) {
    this.sql = sql;
    this.meta = meta;
    this.index = index;
    this.owners = owners;
    this.runs = new LeaseRuns(sql);
  }

  find(id: LeaseId): Lease | undefined {
    const lease = this.stored(id);
    const ownKey = lease?.ownKey ?? null;
    return ownKey !== null && this.index.isUnwritten(ownKey) ? undefined : lease;
  }

  /** True if a put may attach this key to the lease. A single-key lease accepts no other key. */
  accepts(id: LeaseId, key: KeyText): boolean {
    const lease = this.find(id);
    return lease !== undefined && (lease.ownKey === null || lease.ownKey === key);
  }

  /** The first free id from a position in the sequence, and the next position. */
  nextFreeId(sequence: number): { readonly id: LeaseId; readonly sequence: number } {
    for (let next = sequence; ; next += 1) {
      const id = String(firstChosenId + next);
      if (this.find(id) === undefined) return { id, sequence: next + 1 };
    }
  }

  /** @param granted who has granted the lease and when, if the rules know that */
  add(lease: Lease, granted?: Omit<Grant, "key">): void {
    const { id, expiresAtMs, ownKey } = lease;
    const grant = granted === undefined ? null : { ...granted, key: null };
    const deleted = this.index.hasUnwritten ? this.stored(id) : undefined;
    if (deleted !== undefined) this.remove(deleted);
    // During a pending deletion, `kv_lease_keys` can have rows of an earlier lease with this id.
    const fits = ownKey === null ? grant !== null && !this.index.hasUnwritten : this.runs.takes(id, ownKey);
    if (this.isSharing && fits) {
      if (grant !== null) this.moveToRows(this.runs.surplusGrant?.id);
      this.runs.add(lease, grant);
    } else this.insert(lease, grant);
    if (ownKey === null) this.meta.leases += 1;
    if (typeof this.earliest === "number") this.earliest = Math.min(this.earliest, expiresAtMs);
    else if (this.earliest === null) this.earliest = expiresAtMs;
  }

  /**
   * Restarts the lease's TTL, and adds `marginMs` to it. If no margin is given, the lease is never shortened, because a
   * waiter may rely on the rest of an earlier margin.
   */
  renew(lease: Lease, nowMs: number, marginMs?: number): void {
    const endMs = nowMs + lease.ttlMs;
    const expiresAtMs = marginMs === undefined ? Math.max(endMs, lease.expiresAtMs) : endMs + marginMs;
    if (expiresAtMs === lease.expiresAtMs) return;
    if (!this.runs.change(lease.id, { expiresAtMs, isRenewed: true })) {
      this.sql.exec("UPDATE kv_leases SET expires_at_ms = ? WHERE id = ?", expiresAtMs, lease.id);
    }
    this.moved(lease);
  }

  /** Removes a lease whose keys are deleted. */
  remove(lease: Lease): void {
    if (!this.runs.remove(lease.id)) {
      this.sql.exec("DELETE FROM kv_leases WHERE id = ?", lease.id);
      if (lease.ownKey === null) this.owners.remove(lease.id);
    }
    if (lease.ownKey === null) this.meta.leases -= 1;
    this.moved(lease);
  }

  attach(id: LeaseId, key: KeyText): void {
    const grant = this.grantOf(id);
    if (grant?.key === null && key.length <= maxRunKeyBytes) {
      return void this.runs.change(id, { grant: { ...grant, key } });
    }
    this.moveToRows(id);
    this.sql.exec("INSERT INTO kv_lease_keys (lease, key) VALUES (?, ?)", id, bytesFromLatin1(key));
  }

  /** Detaches a key from its lease. This ends a single-key lease. */
  detach(id: LeaseId, key: KeyText): void {
    if (id === noLease) return;
    const lease = this.find(id);
    if (lease === undefined) throw new Error("a key has a lease that does not exist");
    if (lease.ownKey === null) this.removeKey(id, key);
    else this.remove(lease);
  }

  /** The same for a key that a pending deletion has deleted. Its lease may have ended, and another may have its id. */
  release(id: LeaseId, key: KeyText): void {
    if (id === noLease) return;
    const lease = this.stored(id);
    if (lease?.ownKey === key) this.remove(lease);
    else this.removeKey(id, key);
  }

  /** The author that has granted a lease. */
  ownerOf(id: LeaseId): string {
    return this.grantOf(id)?.owner ?? this.owners.of(id);
  }

  /** See `LeaseOwners.revisionOf`. */
  grantRevisionOf(id: LeaseId): number {
    return this.grantOf(id)?.revision ?? this.owners.revisionOf(id);
  }

  countOwnedBy(owner: string): number {
    const isOwned = (id: LeaseId): boolean => owner !== noAuthor && this.grantOf(id)?.owner === owner;
    return this.owners.count(owner) + this.newestGranted().filter(isOwned).length;
  }

  /** The lease, if it has had the same end ever since it began in a run. */
  unrenewed(id: LeaseId): Lease | undefined {
    const lease = this.runs.find(id);
    return lease?.isRenewed === false ? lease : undefined;
  }

  /** Called at the end of each `apply`. */
  write(): void {
    this.runs.write();
  }

  /** At least the number of keys of a lease, up to a limit. */
  countUpTo({ id, ownKey }: Lease, limit: number): number {
    if (ownKey !== null) return 1;
    const grant = this.grantOf(id);
    if (grant !== null) return grant.key === null ? 0 : 1;
    const statement = "SELECT count(*) AS count FROM (SELECT 1 FROM kv_lease_keys WHERE lease = ? LIMIT ?)";
    return this.sql.exec<{ count: number }>(statement, id, limit).toArray()[0]?.count ?? 0;
  }

  /** Like `KeyIndex.countKnown`, for the first keys of all leases that have had this id and whose deletions are pending. */
  countKnown(id: LeaseId, limit: number): number {
    const statement = `SELECT total(1 + bytes / ${bytesPerKey}) AS count
      FROM (SELECT length(key) AS bytes FROM kv_lease_keys WHERE lease = ? LIMIT ?)`;
    return this.sql.exec<{ count: number }>(statement, id, limit).toArray()[0]?.count ?? 0;
  }

  /** At least the size of the keys of a granted lease. */
  keyBytesOf(id: LeaseId): number {
    const grant = this.grantOf(id);
    if (grant !== null) return grant.key?.length ?? 0;
    const statement = "SELECT ifnull(sum(length(key)), 0) AS bytes FROM kv_lease_keys WHERE lease = ?";
    return this.sql.exec<{ bytes: number }>(statement, id).toArray()[0]?.bytes ?? 0;
  }

  /**
   * The keys of a lease in order. They may be deleted during the iteration. SQLite skips those that pending deletions have deleted,
   * because there can be millions.
   */
  *keysOf({ id, ownKey }: Lease, range = wholeKeyRange, slice = keySlice): Generator<KeyText, void> {
    const only = ownKey ?? this.grantOf(id)?.key;
    if (only !== undefined) {
      if (only !== null && isWithin(only, range) && !this.index.isUnwritten(only)) yield only;
      return;
    }
    const { to } = range;
    for (let part = this.index.firstExisting(range); part !== undefined;) {
      const keys = this.keysIn(id, part.range, slice, this.index.hasUnwritten ? isNotDeleted(part.existing) : "");
      yield* keys;
      const [last, end] = [keys[slice - 1], part.range.to];
      // Parts without a key of the lease take no statement.
      const [from = to] =
        last !== undefined ? [successor(last)] : end < to ? this.keysIn(id, { from: end, to }, 1) : [];
      part = this.index.firstExisting({ from, to });
    }
  }

  hasKeyIn(lease: Lease, range: KeyRange): boolean {
    return this.keysOf(lease, range, 1).next().done !== true;
  }

  hasKeyInAny(lease: Lease, ranges: readonly KeyBounds[]): boolean {
    // Known to have no key of the lease. So a thousand ranges in order take few statements.
    let empty: KeyRange = { from: endOfKeys, to: endOfKeys };
    for (const bounds of ranges) {
      const [from, to] = [latin1FromBytes(bounds[0]), latin1FromBytes(bounds[1])];
      if (from >= empty.from && to <= empty.to) continue;
      const [next = endOfKeys] = lease.ownKey === null ? this.keysIn(lease.id, { from, to: endOfKeys }, 1) : [from];
      if (next < to && this.hasKeyIn(lease, { from, to })) return true;
      empty = { from, to: next };
    }
    return false;
  }

  /** Leases whose time is over, the earliest first. */
  expired(nowMs: number, limit: number): Lease[] {
    this.runs.writeOlder();
    const statement = `SELECT ${leaseColumns} FROM kv_leases WHERE expires_at_ms <= ? AND id <> '${runMarker}'
      ORDER BY expires_at_ms, id LIMIT ?`;
    const found: Lease[] = [];
    for (const row of this.sql.exec<LeaseRow>(statement, nowMs, limit).toArray()) {
      // A run has many leases, so the rows of a backlog have far more than are needed.
      if (found.length >= limit && found.filter((one) => one.expiresAtMs <= row.expires_at_ms).length >= limit) break;
      found.push(...leasesIn(row));
    }
    return [...found, ...this.runs.newest.values()]
      .filter(({ expiresAtMs }) => expiresAtMs <= nowMs)
      .sort((one, other) => one.expiresAtMs - other.expiresAtMs || (one.id < other.id ? -1 : 1))
      .slice(0, limit);
  }

  /** The ids of all granted leases. */
  ids(): LeaseId[] {
    const ids: LeaseId[] = [];
    const newest = this.newestGranted();
    // `kv_leases` also has a row for each key with a TTL, which a scan would have to pass. `kv_lease_owners` has only
    // granted leases, but lacks those from before `exactRules`. So it is used if it has them all.
    const [owned] = this.sql.exec<{ count: number }>("SELECT count(*) AS count FROM kv_lease_owners").toArray();
    const statement = idsIn(
      owned?.count === this.meta.leases - newest.length
        ? "SELECT lease AS id FROM kv_lease_owners"
        : "SELECT id FROM kv_leases WHERE own_key IS NULL",
    );
    for (let slice = idSlice; slice === idSlice;) {
      const [row] = this.sql.exec<{ ids: string }>(statement, ids.at(-1) ?? "").toArray();
      const next = JSON.parse(row?.ids ?? "[]") as LeaseId[];
      for (const id of next) ids.push(id);
      slice = next.length;
    }
    return newest.length === 0 ? ids : [...ids, ...newest].sort();
  }

  /** The leases that were granted or renewed after a time, among the next ones after an id. A later page can repeat some. */
  renewedSince(sinceMs: number, after: LeaseId | null): { leases: RenewedLease[]; next: LeaseId | null } {
    const { scanned, returned } = renewalPage;
    const slice = `SELECT ${leaseColumns} FROM kv_leases WHERE id > ? ORDER BY id LIMIT ${scanned}`;
    const renewed = `SELECT ${leaseColumns} FROM (${slice}) WHERE expires_at_ms - ttl_ms > ? ORDER BY id LIMIT ${returned}`;
    const isRenewed = ({ expiresAtMs, ttlMs }: Lease): boolean => expiresAtMs - ttlMs > sinceMs;
    // No lease returns to the newest ones, so the first page has all of them.
    const found: Lease[] = after === null ? [...this.runs.newest.values()].filter(isRenewed) : [];
    const full = this.sql
      .exec<LeaseRow>(renewed, after ?? runMarker, sinceMs)
      .toArray()
      .find((row) => found.push(...leasesIn(row).filter(isRenewed)) >= returned);
    const end = `SELECT id FROM kv_leases WHERE id > ? ORDER BY id LIMIT 1 OFFSET ${scanned - 1}`;
    const last = full ?? this.sql.exec<{ id: string }>(end, after ?? runMarker).toArray()[0];
    const leases = found.map(({ id, ttlMs, expiresAtMs, ownKey }) => {
      return { id, ttlMs, expiresAtMs, ownKey: ownKey === null ? null : bytesFromLatin1(ownKey) };
    });
    // The id of a run is no lease id, but its beginning is.
    return { leases, next: last?.id.split(runMarker)[0] ?? null };
  }

  /** The time at which the first lease expires. Null if there are none. */
  get nextExpiryMs(): number | null {
    if (this.earliest === undefined) this.earliest = this.expired(Number.MAX_SAFE_INTEGER, 1)[0]?.expiresAtMs ?? null;
    return this.earliest;
  }

  /** Includes a lease whose only key a pending deletion has deleted. */
  stored(id: LeaseId): Lease | undefined {
    const statement = `SELECT ${leaseColumns} FROM kv_leases WHERE id = ?`;
    return this.runs.find(id) ?? this.sql.exec<LeaseRow>(statement, id).toArray().flatMap(leasesIn)[0];
  }

  /** The first keys of a granted lease in a range, with those that a pending deletion has deleted unless a condition excludes them. */
  keysIn(id: LeaseId, { from, to }: KeyRange, limit: number, condition = ""): KeyText[] {
    const only = this.grantOf(id)?.key;
    if (only !== undefined) return only !== null && isWithin(only, { from, to }) ? [only] : [];
    const bounds = [bytesFromLatin1(from), bytesFromLatin1(to)];
    const [row] = this.sql
      .exec<{ lengths: string; keys: ArrayBuffer | null }>(keysStatement(condition), id, ...bounds, limit)
      .toArray();
    const keys = new Uint8Array(row?.keys ?? new ArrayBuffer(0));
    let end = 0;
    return (JSON.parse(row?.lengths ?? "[]") as number[]).map((length) =>
      latin1FromBytes(keys.subarray(end, (end += length))),
    );
  }

  /** Null unless this is a granted lease in a run. */
  private grantOf(id: LeaseId): Grant | null {
    return this.runs.newest.get(id)?.grant ?? null;
  }

  private newestGranted(): LeaseId[] {
    return [...this.runs.newest.values()].flatMap(({ id, grant }) => (grant === null ? [] : id));
  }

  private insert({ id, ttlMs, expiresAtMs, ownKey }: Lease, grant: Grant | null): void {
    const key = ownKey === null ? null : bytesFromLatin1(ownKey);
    this.sql.exec(`INSERT INTO kv_leases (${leaseColumns}) VALUES (?, ?, ?, ?)`, id, ttlMs, expiresAtMs, key);
    if (grant === null) return;
    this.owners.add(id, grant.owner, grant.revision);
    if (grant.key !== null) this.attach(id, grant.key);
  }

  /** Gives a granted lease rows of its own, if it is in a run. */
  private moveToRows(id: LeaseId = noLease): void {
    const lease = this.runs.newest.get(id);
    if (lease === undefined) return;
    this.runs.remove(id);
    this.insert(lease, lease.grant);
  }

  private removeKey(id: LeaseId, key: KeyText): void {
    const grant = this.grantOf(id);
    if (grant?.key === key) this.runs.change(id, { grant: { ...grant, key: null } });
    else this.sql.exec("DELETE FROM kv_lease_keys WHERE lease = ? AND key = ?", id, bytesFromLatin1(key));
  }

  private moved({ expiresAtMs }: Lease): void {
    if (expiresAtMs === this.earliest) this.earliest = undefined;
  }
}

/**
 * Returns a position in the sequence of lease ids that follows from these values, and is as good as random. Groups must
 * not choose the same ids, because clients keep an id when their keys move to another group. If that group had the same
 * id, they would renew or revoke another client's lease.
 */
export function drawLeaseSequence(...values: readonly (number | Uint8Array)[]): number {
  const hash = new RowHash();
  for (const value of values) hash.add(typeof value === "number" ? value : value.slice().buffer);
  return Number(BigInt(`0x${hash.value}`) % BigInt(drawnSequences));
}
