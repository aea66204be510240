/**
 * Keeps the rows of an ordinary FTS5 table in a table that triggers can watch.
 *
 * The library finds the rows that a user's method has changed by means of triggers. But SQLite allows no trigger on a
 * virtual table, and the platform none on its shadow tables. So when the class creates the full-text table `x`, here
 * called a "search", we create it as an index of an ordinary "rows table" `x_raft_rows`. `ClassSql` redirects the
 * writes of the class there. The log, snapshots, digests and exports then meet only an ordinary table with an index.
 * Queries run unchanged.
 */

import { isVirtual, optionOf } from "../../support/sql/definitions.ts";
import { literal, quoted, readShape, type SchemaEntry, type TableShape } from "../../support/sql/table-shape.ts";
import { folded, type Token, tokensOf } from "../../support/sql/tokens.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { plainTrigger } from "./fence.ts";
import { bodyOf, createsTrigger, type Statement, writtenPosition } from "../../support/sql/statement.ts";

const rowsEnd = "_raft_rows";

interface Edit {
  readonly start: number;
  readonly end: number;
  readonly text: string;
}

export function rowsTableOf(search: string): string {
  return search + rowsEnd;
}

/** Names a table in an error. The class knows a rows table only by its FTS5 table. */
export function describeTable(table: string): string {
  return table.endsWith(rowsEnd) ? `${table.slice(0, -rowsEnd.length)} that uses FTS5 with its own rows` : table;
}

export function isSearch(entry: SchemaEntry): boolean {
  const usesFts5 = ({ value }: Token, at: number, all: readonly Token[]): boolean =>
    value === "fts5" && all[at - 1]?.key === "using";
  return isVirtual(entry) && tokensOf(entry.sql).some(usesFts5);
}

/** Whether it is an FTS5 table whose rows SQLite keeps, as in a plain object. */
export function hasOwnRows(entry: SchemaEntry): boolean {
  return isSearch(entry) && optionOf(entry, "content") === undefined;
}

/** Whether it is the index that stands in for such a table. */
export function hasRowsTable(entry: SchemaEntry): boolean {
  return isVirtual(entry) && optionOf(entry, "content") === folded(rowsTableOf(entry.name));
}

/** Describes the rows of an FTS5 table as those of its rows table. */
export function rowsShapeOf(sql: Sql, search: string): TableShape {
  const shape = readShape(sql, search);
  const affinities = new Map([...shape.affinities].filter(([column]) => shape.columns.includes(column)));
  return { ...shape, name: rowsTableOf(search), affinities };
}

/** Returns the definition of this FTS5 table as an index of its rows table. */
export function creatingIndex({ name, sql }: SchemaEntry): string {
  const tokens = tokensOf(sql);
  const isValueOf = (option: string, at: number): boolean =>
    tokens[at - 1]?.key === "=" && tokens[at - 2]?.key === option;
  const table = literal(rowsTableOf(name));
  // Without `content`, FTS5 ignores `content_rowid`.
  const edits = tokens.flatMap((token, at) => {
    if (isValueOf("content", at)) return { ...token, text: table };
    return isValueOf("content_rowid", at) ? { ...token, text: "'rowid'" } : [];
  });
  const hasContent = edits.some(({ text }) => text === table);
  return edited(sql, hasContent ? edits : [...edits, after(tokens.at(-2), `, content = ${table}`)]);
}

/**
 * Returns a write or the definition of a trigger that changes rows tables in place of these FTS5 tables.
 *
 * @param searches their names, as SQLite compares them
 */
export function redirected(statement: Statement, searches: readonly string[]): Statement {
  if (searches.length === 0) return statement;
  const { kind, tokens } = statement;
  const writes = kind === "write" ? [tokens] : createsTrigger(tokens) ? bodyOf(tokens) : [];
  const edits = writes.flatMap((write) => redirecting(write, searches));
  if (edits.length === 0) return statement;
  const text = edited(statement.text, edits);
  return { kind, text, tokens: tokensOf(text) };
}

/** Returns the definition of a trigger that writes to this FTS5 table itself again. */
export function withoutRowsTable(trigger: string, search: string): string {
  const names = tokensOf(trigger).filter(
    ({ kind, value }) => kind === "quoted" && value === folded(rowsTableOf(search)),
  );
  const edits = names.map((token) => ({ ...token, text: quoted(search) }));
  return edited(trigger, edits);
}

/** Returns these definitions as a plain object has them, in which each FTS5 table keeps its own rows. */
export function plainSchema(schema: readonly SchemaEntry[]): readonly SchemaEntry[] {
  const searches = schema.filter(hasRowsTable).map(({ name }) => name);
  const rowsTables = searches.map((name) => folded(rowsTableOf(name)));
  return schema.flatMap((entry) => {
    if (rowsTables.includes(folded(entry.tbl_name))) return [];
    if (entry.type === "trigger") return { ...entry, sql: searches.reduce(withoutRowsTable, plainTrigger(entry.sql)) };
    return hasRowsTable(entry) ? { ...entry, sql: withoutContent(entry.sql) } : entry;
  });
}

/** Reverts `creatingIndex`. */
function withoutContent(definition: string): string {
  const tokens = tokensOf(definition);
  const at = tokens.findIndex(({ key }, place) => key === "content" && tokens[place + 1]?.key === "=");
  return definition.slice(0, tokens[at - 1]?.start) + definition.slice(tokens[at + 2]?.end);
}

function redirecting(write: readonly Token[], searches: readonly string[]): readonly Edit[] {
  const at = writtenPosition(write);
  const target = write[at];
  if (target === undefined || !searches.includes(target.value)) return [];
  const search = target.value;
  const toRows = (token: Token): Edit => ({ ...token, text: quoted(rowsTableOf(search)) });
  const alias = write[at + 1]?.key === "as" ? write[at + 2] : undefined;
  const rest = write.slice(at + (alias === undefined ? 1 : 3));
  const clause = (...keys: readonly string[]): number => {
    const found = rest.findIndex(
      ({ key, depth }, place) => depth === 0 && keys.includes(key) && rest[place - 1]?.key !== "distinct",
    );
    return found < 0 ? rest.length : found;
  };
  if (write.slice(0, at).some(({ key }) => key === "into")) {
    // A command such as 'optimize' is inserted into the column with the name of the table.
    const isCommand = rest[0]?.key === "(" && rest.slice(0, clause(")")).some(({ value }) => value === search);
    return isCommand ? [] : [toRows(target)];
  }
  // Only the index knows `MATCH` and `rank`, so it chooses the rows. The condition of `UPDATE … FROM` is a join, and has to stay.
  const to = clause("returning");
  const from = clause("from") < to ? to : Math.min(clause("where", "order", "limit"), to);
  const renamed = [target, ...(alias === undefined ? mentionsOf(search, rest.slice(0, from)) : [])].map(toRows);
  if (from === to) return renamed;
  const source = quoted(search) + (alias === undefined ? "" : ` AS ${quoted(alias.value)}`);
  const choosing = after(rest[from - 1] ?? alias ?? target, ` WHERE rowid IN (SELECT rowid FROM ${source} `);
  return [...renamed, choosing, after(rest[to - 1], ")")];
}

/**
 * Returns the tokens that name this table, if any column is qualified with it. An alias would be simpler than to rename them, but
 * the statements of a trigger can't have one.
 */
function mentionsOf(table: string, tokens: readonly Token[]): readonly Token[] {
  const qualifies = (at: number): boolean => tokens[at]?.value === table && tokens[at + 1]?.key === ".";
  const isSource = (at: number): boolean =>
    tokens[at]?.value === table && ["from", "join"].includes(tokens[at - 1]?.key ?? "");
  return tokens.some((_, at) => qualifies(at)) ? tokens.filter((_, at) => qualifies(at) || isSource(at)) : [];
}

function after(token: Token | undefined, text: string): Edit {
  const { end = 0 } = token ?? {};
  return { start: end, end, text };
}

/** @param edits in the order of their places */
function edited(original: string, edits: readonly Edit[]): string {
  return edits.reduceRight((all, { start, end, text }) => all.slice(0, start) + text + all.slice(end), original);
}
