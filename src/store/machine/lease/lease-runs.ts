/**
 * Lets leases share rows of `kv_leases`, which are called runs.
 *
 * Each new lease joins the first run, the newest leases. Most locks and many TTLs end there. When the TTLs of that run
 * would no longer fit into a page, they become a run of their own, which then only shrinks. The runs depend on the log
 * alone, and a node writes each changed one once for all commands that it applies together.
 */

import { equalBytes } from "../../../support/bytes/compare.ts";
import { ByteReader, ByteWriter } from "../../../support/bytes/records.ts";
import type { Sql, SqlRow } from "../../../support/sql/sql.ts";
import { readLease, writeLease } from "../../model/codec.ts";
import { bytesFromLatin1, type KeyText, latin1FromBytes } from "../../model/key-text.ts";
import type { LeaseId } from "../../model/model.ts";
import { leaseRunsVersion } from "../schema.ts";
import type { Lease } from "./lease.ts";

export interface Grant {
  readonly owner: string;
  readonly revision: number;
  /** The only key that is attached, or null. */
  readonly key: KeyText | null;
}

export interface RunLease extends Lease {
  /** Whether its end has changed since it was created. */
  readonly isRenewed: boolean;
  /** Null for a single-key lease. */
  readonly grant: Grant | null;
}

/** A row of `kv_leases`, with one lease or with a run. */
export interface LeaseRow extends SqlRow {
  id: string;
  ttl_ms: number;
  expires_at_ms: number;
  own_key: ArrayBuffer | null;
}

interface Run {
  readonly id: string;
  /** In the order in which they were created. */
  readonly leases: Map<LeaseId, RunLease>;
  /** What its row has. Null without one. */
  stored: { readonly bytes: Uint8Array; readonly endMs: number } | null;
}

export const leaseColumns = "id, ttl_ms, expires_at_ms, own_key";
/** The id of the newest leases' row. That of each other run is its last lease's id, with this before the last two digits. */
export const runMarker = "+";
/** A lease with a longer key has rows of its own. */
export const maxRunKeyBytes = 200;
/** The most granted leases among the newest. */
const maxGrants = 32;
/** A longer row would take a page of its own (`indexRowBytes`). */
const maxRunBytes = 950;
/** The size of a single-key lease in a run, without its key. */
const frameBytes = 30;
/** The ids that the store chooses have so many digits. */
const chosenDigits = 16;
/** Between two calls of `apply`, reads keep at most so many runs in memory. */
const maxCachedRuns = 64;
/** The newest leases are always in memory. So their row never moves in the index by expiry, which would be billed. */
const never = Number.MAX_SAFE_INTEGER;

export class LeaseRuns {
  private readonly sql: Sql;
  private first: Run | undefined;
  /** The other runs that are in memory, by their own ids and by those of their leases. */
  private readonly cached = new Map<string, Run>();
  private readonly cachedByLease = new Map<LeaseId, Run>();
  private readonly changed = new Set<Run>();

  constructor(sql: Sql) {
    this.sql = sql;
  }

  /** The leases of the first run, which has all granted ones that share a row. */
  get newest(): ReadonlyMap<LeaseId, RunLease> {
    return this.firstRun.leases;
  }

  find(id: LeaseId): RunLease | undefined {
    return this.runOf(id)?.leases.get(id);
  }

  /** Whether a new single-key lease can join a run. */
  takes(id: LeaseId, key: KeyText): boolean {
    return id.length === chosenDigits && key.length <= maxRunKeyBytes;
  }

  /** The oldest granted lease, if it must leave before another one is added. */
  get surplusGrant(): RunLease | undefined {
    const granted = [...this.newest.values()].filter(({ grant }) => grant !== null);
    return granted.length < maxGrants ? undefined : granted[0];
  }

  add(lease: Lease, grant: Grant | null): void {
    if (lease.ownKey !== null) this.splitFirstRun(lease.id, lease.ownKey);
    this.firstRun.leases.set(lease.id, { ...lease, isRenewed: false, grant });
    this.changed.add(this.firstRun);
  }

  /** Returns false if the lease is in no run. */
  change(id: LeaseId, changes: Partial<Pick<RunLease, "expiresAtMs" | "isRenewed" | "grant">>): boolean {
    const run = this.runOf(id);
    const lease = run?.leases.get(id);
    if (run === undefined || lease === undefined) return false;
    run.leases.set(id, { ...lease, ...changes });
    this.changed.add(run);
    return true;
  }

  /** Returns false if the lease is in no run. */
  remove(id: LeaseId): boolean {
    const run = this.runOf(id);
    if (run === undefined) return false;
    run.leases.delete(id);
    this.cachedByLease.delete(id);
    this.changed.add(run);
    return true;
  }

  /** Writes the changed runs but the first. Call it before a statement looks for runs by their times. */
  writeOlder(): void {
    for (const run of this.changed) if (run !== this.first) this.store(run);
    this.forget();
  }

  write(): void {
    this.writeOlder();
    for (const run of this.changed) this.store(run);
  }

  private get firstRun(): Run {
    return (this.first ??= this.read(runMarker));
  }

  private runOf(id: LeaseId): Run | undefined {
    const { firstRun } = this;
    if (firstRun.leases.has(id)) return firstRun;
    const known = this.cachedByLease.get(id);
    if (known !== undefined || id.length !== chosenDigits || !this.isUsed) return known;
    if (this.changed.size === 0 && this.cached.size >= maxCachedRuns) this.forget();
    // The first of these has the lease, unless a recovery has drawn ids that the group had before.
    const statement = `SELECT ${leaseColumns} FROM kv_leases WHERE id >= ? AND id < ? ORDER BY id LIMIT 1`;
    for (let from = runIdOf(id); ;) {
      const [row] = this.sql.exec<LeaseRow>(statement, from, `${hundredOf(id)}0`).toArray();
      if (row === undefined) return undefined;
      const run = this.cached.get(row.id) ?? this.keep(runIn(row));
      if (run.leases.has(id)) return run;
      from = `${row.id}0`;
    }
  }

  private get isUsed(): boolean {
    return this.firstRun.stored !== null || this.changed.has(this.firstRun);
  }

  /** Moves the single-key leases out of the first run, if this one does not fit to them. */
  private splitFirstRun(id: LeaseId, key: KeyText): void {
    const { leases } = this.firstRun;
    const own = [...leases.values()].filter(({ grant }) => grant === null);
    const last = own.reduce((greatest, lease) => (lease.id > greatest ? lease.id : greatest), "");
    const bytes = own.reduce((sum, { ownKey }) => sum + frameBytes + (ownKey?.length ?? 0), frameBytes + key.length);
    if (last === "" || (bytes <= maxRunBytes && hundredOf(last) === hundredOf(id))) return;
    const runId = runIdOf(last);
    const run = this.cached.get(runId) ?? this.read(runId);
    for (const lease of own) {
      leases.delete(lease.id);
      run.leases.set(lease.id, lease);
    }
    this.changed.add(this.keep(run));
  }

  /** An empty run if there is no such row. */
  private read(id: string): Run {
    const [row] = this.sql.exec<LeaseRow>(`SELECT ${leaseColumns} FROM kv_leases WHERE id = ?`, id).toArray();
    return row === undefined ? { id, leases: new Map(), stored: null } : runIn(row);
  }

  private keep(run: Run): Run {
    this.cached.set(run.id, run);
    for (const id of run.leases.keys()) this.cachedByLease.set(id, run);
    return run;
  }

  private forget(): void {
    this.cached.clear();
    this.cachedByLease.clear();
  }

  /** The row expires with its first lease, and seems to begin with the last one. So statements find it as they would find those. */
  private store(run: Run): void {
    const { sql } = this;
    const { id, stored } = run;
    const [leases, isFirst] = [[...run.leases.values()], run === this.first];
    this.changed.delete(run);
    if (leases.length === 0 && !isFirst) return void sql.exec("DELETE FROM kv_leases WHERE id = ?", id);
    const bytes = new ByteWriter().list(leases, writeRunLease).finish();
    const endMs = isFirst ? never : Math.min(...leases.map(({ expiresAtMs }) => expiresAtMs));
    const ttlMs = endMs - (isFirst ? 0 : Math.max(...leases.map((lease) => lease.expiresAtMs - lease.ttlMs)));
    run.stored = { bytes, endMs };
    if (stored === null) {
      sql.exec(`INSERT INTO kv_leases (${leaseColumns}) VALUES (?, ?, ?, ?)`, id, ttlMs, endMs, bytes);
      if (isFirst) sql.exec("UPDATE kv_meta SET schema_version = schema_version + ?", leaseRunsVersion);
    } else if (endMs !== stored.endMs) {
      sql.exec("UPDATE kv_leases SET ttl_ms = ?, expires_at_ms = ?, own_key = ? WHERE id = ?", ttlMs, endMs, bytes, id);
    } else if (!equalBytes(bytes, stored.bytes)) {
      sql.exec("UPDATE kv_leases SET ttl_ms = ?, own_key = ? WHERE id = ?", ttlMs, bytes, id);
    }
  }
}

/** The leases in a row of `kv_leases`. */
export function leasesIn(row: LeaseRow): Lease[] {
  const { id, ttl_ms: ttlMs, expires_at_ms: expiresAtMs, own_key: ownKey } = row;
  if (id.includes(runMarker)) return [...runIn(row).leases.values()];
  return [{ id, ttlMs, expiresAtMs, ownKey: ownKey === null ? null : latin1FromBytes(ownKey) }];
}

function runIn({ id, expires_at_ms: endMs, own_key: content }: LeaseRow): Run {
  const bytes = new Uint8Array(content ?? new ArrayBuffer(0));
  const leases = new ByteReader(bytes).list(readRunLease);
  return { id, leases: new Map(leases.map((lease) => [lease.id, lease])), stored: { bytes, endMs } };
}

/** The leases of a run have this in common, so a search for a missing one passes few rows. */
function hundredOf(id: LeaseId): string {
  return id.slice(0, -2);
}

function runIdOf(last: LeaseId): string {
  return hundredOf(last) + runMarker + last.slice(-2);
}

function writeRunLease(writer: ByteWriter, { id, ttlMs, expiresAtMs, ownKey, isRenewed, grant }: RunLease): void {
  writeLease(writer, id).f64(ttlMs).f64(expiresAtMs).flag(isRenewed);
  writer.bytes(bytesFromLatin1(ownKey ?? grant?.key ?? "")).flag(grant !== null);
  if (grant !== null) writer.text(grant.owner).u53(grant.revision);
}

function readRunLease(reader: ByteReader): RunLease {
  const terms = { id: readLease(reader), ttlMs: reader.f64(), expiresAtMs: reader.f64(), isRenewed: reader.flag() };
  const key = latin1FromBytes(reader.bytes());
  if (!reader.flag()) return { ...terms, ownKey: key, grant: null };
  return { ...terms, ownKey: null, grant: { owner: reader.text(), revision: reader.u53(), key: key || null } };
}
