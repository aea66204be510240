/** Opens the components of a store, which commands and queries share. */

import { AppendedRows } from "../../support/sql/insert-rows.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { maxReadKeys as defaultReadKeys } from "../model/limits.ts";
import { Authors } from "./mvcc/authors.ts";
import { History, historyColumns } from "./mvcc/history.ts";
import { type IndexLimits, KeyIndex } from "./mvcc/key-index.ts";
import { LeaseOwners } from "./lease/lease-owners.ts";
import { Leases } from "./lease/leases.ts";
import { PastLeases } from "./lease/past-leases.ts";
import { PastRenewals } from "./lease/past-renewals.ts";
import { PendingDeletions } from "./mvcc/pending-deletions.ts";
import { PresentKeys } from "./txn/present-keys.ts";
import { type Meta, openStore } from "./schema.ts";
import { Usages } from "./space/usage.ts";
import { LargeDeletions, StoreWriter } from "./mvcc/writer.ts";

export interface StoreParts {
  /** The connection of all parts that read the history. */
  readonly rows: AppendedRows;
  readonly meta: Meta;
  readonly history: History;
  readonly index: KeyIndex;
  readonly present: PresentKeys;
  readonly leases: Leases;
  readonly leaseOwners: LeaseOwners;
  readonly pastLeases: PastLeases;
  readonly pastRenewals: PastRenewals;
  readonly writer: StoreWriter;
  readonly pending: PendingDeletions;
  readonly largeDeletions: LargeDeletions;
  readonly usages: Usages;
  readonly authors: Authors;
  /** The most rows that one command deletes (`IndexLimits`). */
  readonly deletedRows: number;
  /** The length of an era of the history, in rows. A read of a past revision can skip whole eras (`jumpTarget`). */
  readonly eraRows: number;
  /** The most keys that one command reads (`txn-work.ts`). */
  readonly maxReadKeys: number;
}

/** @param hasSpace whether the node may store rows that it can do without */
export function openParts(
  sql: Sql,
  limits: IndexLimits,
  maxReadKeys = defaultReadKeys,
  hasSpace = () => false,
): StoreParts {
  const meta = openStore(sql);
  const rows = new AppendedRows(sql, "kv_revisions", historyColumns);
  const pending = new PendingDeletions(rows, limits.deletedRows);
  const history = new History(rows, pending);
  const index = new KeyIndex(rows, meta, limits, pending);
  const present = new PresentKeys(rows, index);
  const leaseOwners = new LeaseOwners(sql);
  const leases = new Leases(sql, meta, index, leaseOwners);
  const pastLeases = new PastLeases(sql, leases, history);
  const usages = new Usages(sql, meta, index, limits);
  const authors = new Authors(sql, rows, meta, history, pending);
  const { eraRows, deletedRows } = limits;
  const largeDeletions = new LargeDeletions(meta, history, index, leases, pastLeases, pending, usages, limits);
  const writer = new StoreWriter(meta, history, index, leases, pastLeases, largeDeletions, usages, eraRows);
  return {
    rows,
    meta,
    history,
    index,
    present,
    leases,
    leaseOwners,
    pastLeases,
    pastRenewals: new PastRenewals(sql, meta, hasSpace),
    writer,
    pending,
    largeDeletions,
    usages,
    authors,
    deletedRows,
    eraRows,
    maxReadKeys,
  };
}
