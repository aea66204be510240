/**
 * Copies the rows of a virtual table that stores them itself: an ordinary FTS5 table, or an R*Tree.
 *
 * SQLite allows no triggers on such a table or on the tables in which it is stored, and only its module may write those.
 * So its rows travel as a copy in an ordinary table. The receiver inserts them from there.
 */

import type { Sql } from "./sql.ts";
import { moduleOf, recreating } from "./definitions.ts";
import { readSizes, sizeOfRow } from "./key-ranges.ts";
import { listed, quoted, type SchemaEntry } from "./table-shape.ts";

/** That of a cut's table, so that a copy is dropped with the cut. */
const prefix = "raft_cut_ (rows) ";

export class VirtualRows {
  readonly table: string;
  /** The text after the name in `CREATE TABLE`. */
  readonly definition: string;
  private readonly sql: Sql;
  readonly entry: SchemaEntry;
  private readonly columns: readonly string[];

  constructor(sql: Sql, entry: SchemaEntry) {
    const found = sql.exec<{ name: string }>("SELECT name FROM pragma_table_info(?)", entry.name).toArray();
    this.sql = sql;
    this.entry = entry;
    // The first column of an R*Tree is its rowid.
    this.columns = [...(moduleOf(entry.sql) === "fts5" ? ["rowid"] : []), ...found.map(({ name }) => name)];
    this.table = prefix + entry.name;
    this.definition = ` (${this.columns.map((_, at) => copyColumn(at) + (at === 0 ? " INTEGER PRIMARY KEY" : "")).join(", ")})`;
  }

  /** About how much `fill` stores. */
  get bytes(): number {
    const sizes = `SELECT ${sizeOfRow(this.columns)} FROM ${quoted(this.entry.name)}`;
    return readSizes(this.sql, `SELECT total(raft_bytes) AS raft_bytes FROM (${sizes})`, [])[0] ?? 0;
  }

  fill(): void {
    const { sql, table, definition, columns, entry } = this;
    sql.exec(`CREATE TABLE ${quoted(table)}${definition}`);
    sql.exec(`INSERT INTO ${quoted(table)} SELECT ${listed(columns)} FROM ${quoted(entry.name)}`);
  }

  /** The statements with which the receiver makes the virtual table from the copy. */
  get unloading(): readonly string[] {
    const { sql, table, columns, entry } = this;
    const insert = `INSERT INTO ${quoted(entry.name)} (${listed(columns)}) SELECT * FROM ${quoted(table)}`;
    return [...recreating(sql, entry), insert, `DROP TABLE ${quoted(table)}`];
  }
}

/** Returns the name of the table whose rows this one has: that of a copy's virtual table, or else its own. */
export function originalOf(table: string): string {
  return table.startsWith(prefix) ? table.slice(prefix.length) : table;
}

/** Returns the name that a column of a virtual table has in the copy. */
export function copyColumn(position: number): string {
  return position === 0 ? "id" : `c${position}`;
}
