/**
 * Fills copies of the state machine's tables, and then replaces the originals at once.
 *
 * A snapshot arrives in many pages, and the node must keep its present state until it has them all. So the stores of
 * snapshots write the rows into staging tables with the prefix `raft_staged_`. After the last page, one transaction
 * drops the originals and renames the copies.
 */

import { insertExact, maxValues } from "../../support/sql/exact.ts";
import { folded, tokensOf } from "../../support/sql/tokens.ts";
import type { Sql } from "../../support/sql/sql.ts";
import type { RowBlock } from "../../support/sql/page-codec.ts";
import { ForeignPageError, UnfitRowError } from "./snapshot-store.ts";
import {
  hasRows,
  listed,
  moveIndexes,
  quoted,
  readSchema,
  readShape,
  type TableShape,
} from "../../support/sql/table-shape.ts";

export const stagedPrefix = "raft_staged_";

export class TableStaging {
  private readonly sql: Sql;
  /** The tables that are being filled. */
  private readonly shapes = new Map<string, TableShape>();

  constructor(sql: Sql) {
    this.sql = sql;
  }

  /** Creates an empty copy. @param definition the text after the name in `CREATE TABLE`: by default, that of the original */
  create(table: string, definition = readShape(this.sql, table).definition): void {
    const { sql } = this;
    const name = stagedName(table);
    this.shapes.delete(table);
    sql.exec(`CREATE TABLE ${name} ${withQualifier(definition, table, name)}`);
    if (!hasForeignKeys(definition)) return;
    // The rows of a table with foreign keys can arrive before the rows that they refer to, so they wait in a table
    // without constraints.
    const { columns, hasHiddenKey } = readShape(sql, stagedPrefix + table);
    sql.exec(`DROP TABLE ${name}`);
    sql.exec(`CREATE TABLE ${name} (${listed(columns.slice(Number(hasHiddenKey)))})`);
  }

  /**
   * If the original table is empty, moves its indexes to the copy, because building them at the end would block the
   * node for long. A unique index is not moved, since the original needs it to refuse rows.
   */
  takeIndexes(table: string): void {
    if (!hasRows(this.sql, table)) moveIndexes(this.sql, table, stagedPrefix + table);
  }

  /** Throws an `UnfitRowError` for an invalid row, after rows before it were added. */
  insert({ table, columns, rows }: RowBlock): void {
    const target = { table: stagedName(table), columns: columns.map(quoted), insertion: "INSERT" } as const;
    try {
      insertExact(this.sql, target, rows);
    } catch (error) {
      if (error instanceof Error && refusedBySqlite.test(error.message)) {
        throw new UnfitRowError(`a row that the table ${table} can't hold`);
      }
      throw error;
    }
  }

  /** Replaces the original table. Its indexes are built, which takes time in proportion to the rows. */
  install(table: string): void {
    const { sql } = this;
    const entries = readSchema(sql, table);
    sql.exec(`DROP TABLE ${quoted(table)}`);
    // The original's name can have another case.
    this.rename(entries.find(({ type }) => type === "table")?.name ?? table);
    for (const entry of entries) if (entry.type !== "table") sql.exec(entry.sql);
  }

  /** Makes the copy the table of this name, which must not exist. For a table with foreign keys, call `fill` instead. */
  rename(table: string): void {
    this.sql.exec(`ALTER TABLE ${stagedName(table)} RENAME TO ${quoted(table)}`);
  }

  /** Moves the rows of the copy into the empty table of this name. */
  fill(table: string): void {
    const { sql } = this;
    const [name, staged] = [quoted(table), stagedName(table)];
    const { columns, key } = readShape(sql, table);
    const insert = `INSERT INTO ${name} (${listed(columns)})`;
    // A foreign key that does not fit its parent fails every insert, so such a table is empty.
    if (!hasRows(sql, stagedPrefix + table)) return this.drop(table);
    if (columns.length <= maxValues) sql.exec(`${insert} SELECT ${listed(columns)} FROM ${staged}`);
    else {
      // The result of a `SELECT` can't have this many columns, so the rows are copied one by one, with a subquery for
      // each value.
      const values = columns.map((column) => `(SELECT ${quoted(column)} FROM ${staged} WHERE ${listed(key)} = ?1)`);
      const rowids = sql.exec<{ id: string }>(`SELECT CAST(${listed(key)} AS TEXT) AS id FROM ${staged}`).toArray();
      for (const { id } of rowids) sql.exec(`${insert} VALUES (${values.join(", ")})`, id);
    }
    sql.exec(`DROP TABLE ${staged}`);
  }

  /** Deletes the copy. The original gets its indexes back. */
  drop(table: string): void {
    moveIndexes(this.sql, stagedPrefix + table, table);
    this.sql.exec(`DROP TABLE IF EXISTS ${stagedName(table)}`);
  }

  /** Throws a `ForeignPageError` for a table that is not among the given ones, or has other columns than the original. */
  check({ table, columns }: RowBlock, tables: readonly string[]): void {
    if (!tables.includes(table)) throw new ForeignPageError(`this node has no table ${table}`);
    const shape = this.shapes.getOrInsertComputed(table, () => readShape(this.sql, table));
    // Other code may have created the sender's table without rowids. The order depends on whether a column was added later.
    const known = shape.columns.slice(Number(shape.hasHiddenKey && columns.length < shape.columns.length));
    if (columns.length !== known.length || !known.every((name) => columns.includes(name))) {
      throw new ForeignPageError(
        `the table ${table} has the columns ${known.join(", ")} here, not ${columns.join(", ")}`,
      );
    }
  }
}

/** SQLite's messages for duplicate, incomplete or mistyped rows. Any other error is a failure of the disk. */
const refusedBySqlite = /\bconstraint failed\b|\bdatatype mismatch\b/i;

export function hasForeignKeys(definition: string): boolean {
  return tokensOf(definition).some(({ key }) => key === "references");
}

/**
 * Returns the definition with the copy's name wherever a `CHECK` names its own table, as in `t.price > 0`. SQLite
 * changes the name back when the copy is renamed.
 */
function withQualifier(definition: string, table: string, name: string): string {
  const tokens = tokensOf(definition);
  const own = tokens.filter(
    ({ kind, value }, at) => kind !== "other" && value === folded(table) && tokens[at + 1]?.key === ".",
  );
  return own.reduceRight((text, { start, end }) => text.slice(0, start) + name + text.slice(end), definition);
}

function stagedName(table: string): string {
  return quoted(stagedPrefix + table);
}
