/**
 * Copies a full-text index of another table that does not have all of its rows, or not their own texts.
 *
 * FTS5 lists the rows of an index, whether a trigger or other code has added them. So the copy is told which rows to
 * leave out. It computes their texts as the triggers do.
 */

import { optionOf, recreating } from "./definitions.ts";
import { contentsOf, filling, hasContent, isWhole, readSearchRule, type SearchRule } from "./search-rule.ts";
import { columnOfRow } from "./search-writes.ts";
import type { Sql } from "./sql.ts";
import { quoted, readSchema, type SchemaEntry } from "./table-shape.ts";

/** That of a cut's table, so that the list is dropped with the cut. */
const prefix = "raft_cut_ (left out) ";
/** A row with a number takes about this much of a table. */
const bytesPerRow = 16;

/** Has the members of `VirtualRows`. Its table lists the rows that the index leaves out. */
export class IndexedRows {
  readonly table: string;
  readonly definition = " (id INTEGER PRIMARY KEY)";
  readonly entry: SchemaEntry;
  private readonly sql: Sql;
  private readonly rule: SearchRule;
  /** The query of the rows that are left out. */
  private readonly leftOut: string;

  private constructor(sql: Sql, entry: SchemaEntry, rule: SearchRule) {
    // With this option FTS5 has no list, so only the triggers tell.
    const isListed = optionOf(entry, "columnsize") !== "0";
    const [id, sizes] = [`t.${quoted(rule.rowid)}`, quoted(`${entry.name}_docsize`)];
    const isMissing = isListed ? `NOT EXISTS (SELECT 1 FROM ${sizes} AS s WHERE s.id = ${id})` : "0";
    this.sql = sql;
    this.entry = entry;
    this.table = prefix + entry.name;
    this.rule = isListed ? { ...rule, condition: undefined } : rule;
    this.leftOut = `SELECT CAST(${id} AS INTEGER) AS id FROM ${quoted(rule.content)} AS t WHERE ${id} NOT NULL AND ${isMissing}`;
  }

  /** Returns the indexes that `rebuild` would not reproduce. */
  static of(sql: Sql): readonly IndexedRows[] {
    const schema = readSchema(sql);
    return schema
      .filter(hasContent)
      .map((entry) => new IndexedRows(sql, entry, readSearchRule(entry, schema, true)))
      .filter((one) => one.runs(`SELECT 1 FROM (${one.leftOut}) LIMIT 1`)?.length === 1 || !isWhole(one.rule));
  }

  /** About how much `fill` stores. */
  get bytes(): number {
    return bytesPerRow * Number(this.runs(`SELECT count(*) AS count FROM (${this.leftOut})`)?.[0]?.["count"] ?? 0);
  }

  fill(): void {
    this.sql.exec(`CREATE TABLE ${quoted(this.table)}${this.definition}`);
    this.runs(`INSERT OR IGNORE INTO ${quoted(this.table)} ${this.leftOut}`);
  }

  /** The statements with which the receiver makes the index from the list. */
  get unloading(): readonly string[] {
    return [...this.creating(`SELECT id FROM ${quoted(this.table)}`), `DROP TABLE ${quoted(this.table)}`];
  }

  /** Like `unloading`, but they contain the list. They can be longer than the platform allows. */
  get script(): readonly string[] {
    const ids = this.runs(`SELECT group_concat(id) AS ids FROM (${this.leftOut})`)?.[0]?.["ids"];
    return this.creating(typeof ids === "string" ? ids : "");
  }

  private creating(leftOut: string): readonly string[] {
    const without = (list: string): SearchRule => ({
      ...this.rule,
      condition: `CAST(${columnOfRow(this.rule.rowid)} AS INTEGER) NOT IN (${list}) AND ${this.rule.condition ?? "1"}`,
    });
    // A row can have changed so that a trigger's expression fails for it. That must not fail the receiver.
    const names = this.rule.columns.map((_, at) => `c${at}`);
    const trial = `WITH indexed (id, ${names.join()}) AS (${contentsOf(without(this.leftOut))})
      SELECT ${names.map((name) => `count(${name})`).join()} FROM indexed`;
    const works = isWhole(this.rule) || this.runs(trial) !== undefined;
    const plain = { ...without(leftOut), values: undefined };
    const rule = works
      ? without(leftOut)
      : this.rule.condition === undefined
        ? plain
        : { ...plain, condition: undefined };
    return [...recreating(this.sql, this.entry), ...filling(rule)];
  }

  /** Returns undefined if the program's own definitions or values make the statement fail. */
  private runs(statement: string): readonly Readonly<Record<string, unknown>>[] | undefined {
    try {
      return this.sql.exec(statement).toArray();
    } catch (error) {
      if (/\bSQLITE_ERROR\b/.test(String(error))) return undefined;
      throw error;
    }
  }
}
