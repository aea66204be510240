/** Stores which author has granted each lease, and at which revision. */

import type { Sql } from "../../../support/sql/sql.ts";
import type { LeaseId } from "../../model/model.ts";
import { noAuthor } from "../mvcc/authors.ts";
import { ownersVersion } from "../schema.ts";

/** A lease has no row if it was granted before `exactRules`. */
export class LeaseOwners {
  private readonly sql: Sql;
  private hasRows: boolean;

  constructor(sql: Sql) {
    this.sql = sql;
    this.hasRows = this.findsRows();
  }

  /** This table's part of the schema version. Each lock changes it twice, so it is written with the counters. */
  get version(): number {
    return this.hasRows ? ownersVersion : 0;
  }

  of(id: LeaseId): string {
    const statement = "SELECT owner FROM kv_lease_owners WHERE lease = ?";
    return this.sql.exec<{ owner: string }>(statement, id).toArray()[0]?.owner ?? noAuthor;
  }

  /**
   * Returns the revision at which a lease was granted, or 0 without a row. Keys are attached to it at later revisions.
   * So a key with an earlier revision had another lease with the same id.
   */
  revisionOf(id: LeaseId): number {
    const statement = "SELECT revision FROM kv_lease_owners WHERE lease = ?";
    return this.sql.exec<{ revision: number }>(statement, id).toArray()[0]?.revision ?? 0;
  }

  count(owner: string): number {
    const statement = "SELECT count(*) AS count FROM kv_lease_owners WHERE owner = ? AND owner <> ''";
    return this.sql.exec<{ count: number }>(statement, owner).toArray()[0]?.count ?? 0;
  }

  add(id: LeaseId, owner: string, revision: number): void {
    this.sql.exec("INSERT INTO kv_lease_owners (lease, owner, revision) VALUES (?, ?, ?)", id, owner, revision);
    this.hasRows = true;
  }

  remove(id: LeaseId): void {
    if (!this.hasRows) return;
    this.sql.exec("DELETE FROM kv_lease_owners WHERE lease = ?", id);
    this.hasRows = this.findsRows();
  }

  private findsRows(): boolean {
    return this.sql.exec("SELECT 1 FROM kv_lease_owners LIMIT 1").toArray().length > 0;
  }
}
