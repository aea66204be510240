/**
 * Stores what a node knows about the past of a user's tables.
 *
 * The snapshots of 0.9.0 had only the tables that `tables` listed. So a node that has received one can lack the rows of
 * other tables, and a single peer may have the last whole copy. A node with such a past is partial, and so is one that gets
 * its snapshot. It must not erase that copy, by a snapshot or by outvoting the peer, until an operator chooses a node.
 */

import { type Definition, hasTable, storesRows } from "../../support/sql/definitions.ts";
import { keptResultsTable, stateRecordView } from "../../support/sql/reserved-names.ts";
import { literal, type SchemaEntry } from "../../support/sql/table-shape.ts";
import { folded } from "../../support/sql/tokens.ts";
import type { Sql } from "../../support/sql/sql.ts";

/** What a snapshot tells its receiver. All names are in the form in which SQLite compares them. */
export interface Past {
  /** The tables of which a partial state may lack rows. Null if the state is not partial. */
  readonly gaps: readonly string[] | null;
  /** The tables that 0.9.0 has stored, and of which it is unknown whether its snapshots and exports had them. */
  readonly inherited: readonly string[];
  /** Whether a command has altered or dropped a table, so that no start can be expected to give it certain columns. */
  readonly isAltered: boolean;
}

/** What a node knows about its own copy. */
export interface LocalPast extends Past {
  /**
   * The tables that snapshots are known to have carried. Of any other inherited table, this node may have the only whole copy. Null
   * if it has no such copy.
   */
  readonly carried: readonly string[] | null;
}

export interface StateRecord extends LocalPast {
  /** The hashes of the latest statements with which starts have written rows. */
  readonly startWrites: readonly string[];
  /** Whether a snapshot has replaced the state since the last start. It may never have met those statements. */
  readonly isReplaced?: boolean | undefined;
}

/** Returns null if 0.9.0 has stored the tables, or has installed a snapshot since the record was saved. */
export function readStateRecord(sql: Sql): StateRecord | null {
  if (!hasTable(sql, stateRecordView)) return null;
  const [row] = sql.exec<{ record: string; anchor: number | null }>(`SELECT * FROM ${stateRecordView}`).toArray();
  return row?.anchor === anchorOf(sql) ? (JSON.parse(row.record) as StateRecord) : null;
}

/** The record is a view, because a command may save it, and an `UPDATE` would show in that command's `changes()`. */
export function saveStateRecord(sql: Sql, record: StateRecord): void {
  const columns = `${literal(JSON.stringify(record))} AS record, ${anchorOf(sql)} AS anchor`;
  sql.exec(`DROP VIEW IF EXISTS ${stateRecordView}`);
  sql.exec(`CREATE VIEW ${stateRecordView} AS SELECT ${columns}`);
}

/** Each snapshot replaces the table of `exactlyOnce`, and so moves it in the schema. */
function anchorOf(sql: Sql): number | null {
  const select = "SELECT rowid AS position FROM sqlite_schema WHERE name = ?";
  return sql.exec<{ position: number }>(select, keptResultsTable).toArray()[0]?.position ?? null;
}

/**
 * Returns the past of tables that 0.9.0 has stored. It has kept no record of its snapshots, but each table that arrived in
 * one was renamed, which puts its name in quotes. So a name without quotes proves that its table has not arrived. Quotes
 * prove nothing, and `carried` protects the tables that are not found here.
 *
 * @param tables in the order of their creation
 * @param listed the state machine's `tables`, as SQLite compares names
 */
export function inferPast(tables: readonly SchemaEntry[], listed: readonly string[] | undefined): LocalPast {
  const hasArrived = ({ sql }: SchemaEntry): boolean => sql.startsWith('CREATE TABLE "');
  const results = tables.find(({ name }) => name === keptResultsTable);
  const unlisted = tables.filter((table) => table !== results && listed?.includes(folded(table.name)) !== true);
  const lastSnapshotAt = results !== undefined && hasArrived(results) ? tables.indexOf(results) : -1;
  const wasLeftOut = (table: SchemaEntry): boolean =>
    listed !== undefined || storesRows(table) || (!hasArrived(table) && tables.indexOf(table) < lastSnapshotAt);
  const namesOf = (some: readonly SchemaEntry[]): string[] => some.map(({ name }) => folded(name));
  const gaps = tables.some(hasArrived) ? namesOf(unlisted.filter(wasLeftOut)) : null;
  return { gaps, inherited: namesOf(unlisted), carried: unlisted.length > 0 ? (listed ?? []) : null, isAltered: false };
}

/** A statement without effect, so that 0.9.0 can run it with the others of a definition. */
const markStart = "SELECT 'raft_past' WHERE 0 -- ";

export function markOf(past: Past): string {
  return markStart + JSON.stringify(past);
}

/** Returns undefined for the definitions of 0.9.0. */
export function pastIn([first]: readonly Definition[]): Past | undefined {
  const mark = first?.indexes.find((statement) => statement.startsWith(markStart));
  return mark === undefined ? undefined : (JSON.parse(mark.slice(markStart.length)) as Past);
}
