/**
 * Stores the lease of each row of the history that a later row has replaced.
 *
 * A backup or a copy of a past revision must give each key the TTL that it had then. The terms of a lease are its TTL
 * and its end.
 */

import type { Sql, SqlRow } from "../../../support/sql/sql.ts";
import { type LeaseId, noLease } from "../../model/model.ts";
import type { LeaseTerms } from "../../model/query-model.ts";
import type { History } from "../mvcc/history.ts";
import type { KeyState } from "../mvcc/key-state.ts";
import type { Lease } from "./lease.ts";
import type { Leases } from "./leases.ts";
import { pastLeasesVersion } from "../schema.ts";

interface TermsRow extends SqlRow {
  ttl_ms: number;
  expires_at_ms: number;
  is_own: number;
}

/**
 * A lease can end before a pending deletion has written the rows of its keys. Its terms are stored under this position
 * until then.
 */
const pendingPosition = 0;

/**
 * A row of the history names its lease, but the lease may end with the key, and its id may be used again. So the store
 * keeps its terms when the row is replaced, and until a compaction deletes the row. A renewal has no revision, so these are
 * the terms after the last renewal that the row has seen.
 *
 * Most leases in runs are never renewed. Their rows have the terms from the start (`textOf`), so nothing is kept later.
 */
export class PastLeases {
  /** Whether the rules of the present command keep leases. Earlier rules must write the same rows as releases before 0.3.0. */
  isKeeping = false;
  private readonly sql: Sql;
  private readonly leases: Leases;
  private readonly history: History;
  private hasRows: boolean;

  constructor(sql: Sql, leases: Leases, history: History) {
    this.history = history;
    this.sql = sql;
    this.leases = leases;
    this.hasRows = this.findsRows();
  }

  /**
   * Returns the terms of the lease of a row in the history. Returns null if the row has no lease, or if it was replaced
   * under earlier rules, which did not keep leases.
   */
  of({ position, lease }: KeyState, isReplaced: boolean): LeaseTerms | null {
    return isReplaced ? (this.stored(position, lease) ?? this.inRow(position)) : termsOf(this.leases.find(lease));
  }

  /** What a new row of the history stores as its lease: the id, and possibly the TTL, the age, and 1 for a single key. */
  textOf(id: LeaseId, timeMs: number): string {
    const lease = this.leases.unrenewed(id);
    if (lease === undefined) return id;
    return `${id} ${lease.ttlMs} ${timeMs + lease.ttlMs - lease.expiresAtMs} ${Number(lease.ownKey !== null)}`;
  }

  /**
   * Returns the terms of the lease of a row that a pending deletion has replaced, but whose delete row is not written
   * yet.
   */
  ofUnwritten({ lease }: Pick<KeyState, "lease">): LeaseTerms | null {
    return this.stored(pendingPosition, lease) ?? termsOf(this.leases.stored(lease));
  }

  /** Stores the terms of a row's lease. Call it before the row is replaced, while the lease still exists. */
  keep(state: KeyState): void {
    if (this.isKeeping && this.mustKeep(state.lease)) this.insert([state.position], state.lease, this.of(state, false));
  }

  /**
   * Stores the terms of the leases of several rows. Call it before a pending deletion writes the delete rows that
   * replace them.
   */
  keepUnwritten(states: readonly KeyState[]): void {
    if (!this.isKeeping) return;
    for (const [lease, sharing] of Map.groupBy(states, (state) => state.lease)) {
      const positions = sharing.map(({ position }) => position);
      if (this.mustKeep(lease)) this.insert(positions, lease, this.ofUnwritten({ lease }));
    }
  }

  /** Keeps a lease that ends during pending deletions, until `releaseEnded`. */
  keepEnded(lease: Lease): void {
    if (this.isKeeping) this.insert([pendingPosition], lease.id, termsOf(lease));
  }

  /** Deletes the terms that `keepEnded` has stored. Call it when no deletion is pending. */
  releaseEnded(): void {
    this.delete([pendingPosition]);
  }

  /** Deletes the leases of rows that are deleted. */
  delete(positions: readonly number[]): void {
    if (!this.hasRows || positions.length === 0) return;
    const statement = "DELETE FROM kv_past_leases WHERE position IN (SELECT value FROM json_each(?))";
    this.sql.exec(statement, JSON.stringify(positions));
    this.setHasRows(this.findsRows());
  }

  private mustKeep(id: LeaseId): boolean {
    return id !== noLease && this.leases.unrenewed(id) === undefined;
  }

  private inRow(position: number): LeaseTerms | null {
    const { lease = "", time_ms: timeMs = 0 } = this.history.leaseAt(position) ?? {};
    const [, ttlMs, ageMs = 0, isOwn] = lease.split(" ").map(Number);
    return ttlMs === undefined ? null : { ttlMs, expiresAtMs: timeMs - ageMs + ttlMs, isOwn: isOwn === 1 };
  }

  private insert(positions: readonly number[], lease: LeaseId, terms: LeaseTerms | null): void {
    if (terms === null) return;
    const statement = `INSERT OR REPLACE INTO kv_past_leases (position, lease, ttl_ms, expires_at_ms, is_own)
      SELECT value, ?, ?, ?, ? FROM json_each(?)`;
    this.sql.exec(statement, lease, terms.ttlMs, terms.expiresAtMs, Number(terms.isOwn), JSON.stringify(positions));
    this.setHasRows(true);
  }

  private stored(position: number, lease: LeaseId): LeaseTerms | null {
    if (!this.hasRows) return null;
    const statement = "SELECT ttl_ms, expires_at_ms, is_own FROM kv_past_leases WHERE position = ? AND lease = ?";
    const [row] = this.sql.exec<TermsRow>(statement, position, lease).toArray();
    return row === undefined ? null : { ttlMs: row.ttl_ms, expiresAtMs: row.expires_at_ms, isOwn: row.is_own === 1 };
  }

  private findsRows(): boolean {
    return this.sql.exec("SELECT 1 FROM kv_past_leases LIMIT 1").toArray().length > 0;
  }

  private setHasRows(hasRows: boolean): void {
    if (hasRows === this.hasRows) return;
    this.hasRows = hasRows;
    this.sql.exec("UPDATE kv_meta SET schema_version = schema_version + ?", (hasRows ? 1 : -1) * pastLeasesVersion);
  }
}

function termsOf(lease: Lease | undefined): LeaseTerms | null {
  if (lease === undefined) return null;
  return { ttlMs: lease.ttlMs, expiresAtMs: lease.expiresAtMs, isOwn: lease.ownKey !== null };
}
