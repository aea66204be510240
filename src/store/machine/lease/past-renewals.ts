/**
 * Remembers when leases would have ended before they were renewed, so that an export of a past revision has its TTLs.
 *
 * A renewal has no revision, so the history does not show it. These rows are the node's own: no command reads them, and no
 * snapshot or digest has them. Without its row a lease seems to end later than it would have, and never earlier.
 */

import { hasTable } from "../../../support/sql/definitions.ts";
import type { Sql } from "../../../support/sql/sql.ts";
import type { LeaseId } from "../../model/model.ts";
import type { LeaseTerms } from "../../model/query-model.ts";
import type { Meta } from "../schema.ts";
import type { Lease } from "./lease.ts";

/** A renewal that adds less gets no row, so frequent ones cost nothing. A past TTL can be this much too long. */
const minGainMs = 10_000;
const keptRows = { least: 1000, perKey: 4 } as const;
/** How many of the oldest rows each renewal may delete. */
const prunedRows = 8;

export class PastRenewals {
  private readonly sql: Sql;
  private readonly meta: Meta;
  private readonly hasSpace: () => boolean;
  /** The table is created with its first row, because most groups renew no lease. */
  private exists: boolean | undefined;

  constructor(sql: Sql, meta: Meta, hasSpace: () => boolean) {
    this.sql = sql;
    this.meta = meta;
    this.hasSpace = hasSpace;
  }

  /** Call it with the lease as it was. Only its first renewal after each revision matters. */
  keep({ id, ttlMs, expiresAtMs }: Lease, nowMs: number): void {
    if (nowMs + ttlMs - expiresAtMs < minGainMs) return;
    const { sql, meta } = this;
    const hasSpace = this.hasSpace();
    if (hasSpace) {
      if (!this.hasTable()) this.create();
      const insert = "INSERT OR IGNORE INTO kv_renewals (lease, revision, ttl_ms, expires_at_ms) VALUES (?, ?, ?, ?)";
      sql.exec(insert, id, meta.revision, ttlMs, expiresAtMs);
    } else if (!this.hasTable()) return;
    const prune = `DELETE FROM kv_renewals WHERE id IN (SELECT id FROM kv_renewals ORDER BY id LIMIT ${prunedRows})
      AND (revision < ? OR id <= (SELECT max(id) FROM kv_renewals) - ?)`;
    sql.exec(prune, meta.compactRevision, hasSpace ? keptRows.least + keptRows.perKey * meta.keys : 0);
  }

  /** Returns the terms of a lease when a revision was committed, given any later ones. */
  at(id: LeaseId, revision: number, later: LeaseTerms): LeaseTerms {
    if (!this.hasTable()) return later;
    const select =
      "SELECT ttl_ms, expires_at_ms FROM kv_renewals WHERE lease = ? AND revision >= ? ORDER BY revision LIMIT 1";
    const [row] = this.sql.exec<{ ttl_ms: number; expires_at_ms: number }>(select, id, revision).toArray();
    // The row may be of a later lease with the same id.
    if (row?.ttl_ms !== later.ttlMs) return later;
    return { ...later, expiresAtMs: Math.min(later.expiresAtMs, row.expires_at_ms) };
  }

  private hasTable(): boolean {
    return (this.exists ??= hasTable(this.sql, "kv_renewals"));
  }

  private create(): void {
    this.sql.exec(`CREATE TABLE kv_renewals (id INTEGER PRIMARY KEY, lease TEXT NOT NULL, revision INTEGER NOT NULL,
      ttl_ms INTEGER NOT NULL, expires_at_ms INTEGER NOT NULL, UNIQUE (lease, revision))`);
    this.exists = true;
  }
}
