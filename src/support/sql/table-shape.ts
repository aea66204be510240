/**
 * Reads a table's columns, keys and definition from SQLite's schema.
 *
 * Snapshots, exports and the recording of a class's changes must work on any table that a user defines. They all read
 * its rows by a key, and put triggers on it. A `TableShape` has what they need for that.
 *
 * The hard part is `INSERT OR REPLACE`, which deletes the rows that have an equal unique key without running their
 * delete triggers. A trigger before the write has to find those rows itself. So the shape has a conflict for each
 * unique index: an SQL condition that matches them.
 */

import { type Affinity, affinityOf, type Exact, joined, placeholderOf, type ReadColumn } from "./exact.ts";
import type { Value } from "./insert-rows.ts";
import { folded, type Token, tokensOf } from "./tokens.ts";
import type { Sql } from "./sql.ts";
import { isLocalName } from "./reserved-names.ts";

export interface TableShape {
  readonly name: string;
  /** What identifies and orders a row: its rowid or the column for it, or the primary key of a table without rowids. */
  readonly key: readonly string[];
  /** For each part of the key, the `COLLATE` clause by which it compares. Empty in a table that has no such clause. */
  readonly collations: readonly string[];
  /** Whether the key is a rowid that is not a column. */
  readonly hasHiddenKey: boolean;
  /** The key, and then all other columns that are not generated. */
  readonly columns: readonly string[];
  readonly affinities: ReadonlyMap<string, Affinity>;
  /**
   * SQL conditions for a trigger. Each existing row `t` that has the same unique key as the row `NEW` matches at least
   * one of them.
   */
  readonly conflicts: readonly string[];
  /**
   * Whether those conditions can miss rows. In a trigger before an insert, `NEW` has neither its rowid yet nor the
   * affinities of its columns. So they can miss if a unique index computes something from the rowid, or compares by the
   * affinities.
   *
   * Such a table gets no trigger before an insert. With that trigger SQLite would compute the generated columns for the
   * rowid -1, so this is also true if one of them could fail for that value.
   */
  readonly hasHiddenConflicts: boolean;
  /** The columns on which those conditions depend. */
  readonly uniqueColumns: ReadonlySet<string>;
  /** The text after the name in `CREATE TABLE`. */
  readonly definition: string;
  /** The statements that created its other indexes. */
  readonly indexes: readonly string[];
}

type Column = { name: string; type: string; pk: number; hidden: number; is_required: number; fallback: string | null };
type IndexPart = { index_name: string; origin: string; name: string | null; collation: string };
export type SchemaEntry = { type: string; name: string; tbl_name: string; sql: string };

/** The most columns of a key. A statement can have 100 parameters, and some need each part of the key twice. */
const maxKeyColumns = 32;
/** The operators and functions that throw errors for some values. */
export const mayFail = /->|\b(?:like|glob)\b|\b(?:json\w*|abs|hex|quote|unistr|zeroblob)\W*\(/i;
const rowidNames = ["rowid", "_rowid_", "oid"];

/** Returns `readShape` for many tables. `sqlite_schema` has no index, so a search for each table would read all of it. */
export function shapeReader(sql: Sql, schema = readSchema(sql)): (name: string) => TableShape {
  const byTable = Map.groupBy(schema, ({ tbl_name: table }) => folded(table));
  return (name) => readShape(sql, name, isLocalName(name) ? undefined : byTable.get(folded(name)));
}

export function readShape(sql: Sql, name: string, entries = readSchema(sql, name)): TableShape {
  const created = entries.find(({ type }) => type === "table")?.sql;
  if (created === undefined) throw new Error(`the table ${name} is missing`);
  const tokens = tokensOf(created);
  const all = sql
    .exec<Column>(
      `SELECT name, type, pk, hidden, "notnull" AS is_required, dflt_value AS fallback FROM pragma_table_xinfo(?)`,
      name,
    )
    .toArray();
  const parts = readUniqueParts(sql, name);
  const primary = parts.filter(({ origin }) => origin === "pk");
  const hasRowid = !tokens.slice(3).some(({ key, depth }) => key === "without" && depth === 0);
  const alias = primary.length === 0 ? all.find(({ pk }) => pk > 0)?.name : undefined;
  const rowid = alias ?? rowidNames.find((free) => !all.some((column) => folded(column.name) === free));
  const key = hasRowid ? [rowid ?? ""] : [...new Set(primary.map((part) => part.name ?? ""))];
  if (hasRowid && rowid === undefined) {
    throw new Error(`the table ${name} has columns with all three names of the rowid`);
  }
  if (key.length > maxKeyColumns) throw new Error(`the primary key of ${name} has more than ${maxKeyColumns} columns`);
  const collates = !hasRowid && tokens.some((token) => token.key === "collate");
  const collationOf = (column: string): string => primary.find((part) => part.name === column)?.collation ?? "";
  const unique = readConflicts(parts, all, entries);
  const terms = entries
    .filter((entry) => tokensOf(entry.sql)[1]?.key === "unique")
    .flatMap((entry) => readIndex(entry.sql).terms);
  const fromRowid = dependents(alias, all, tokens);
  return {
    name,
    key,
    collations: key.map((column) => (collates ? ` COLLATE ${quoted(collationOf(column))}` : "")),
    hasHiddenKey: hasRowid && alias === undefined,
    columns: [...new Set([...key, ...all.filter(({ hidden }) => hidden === 0).map((column) => column.name)])],
    affinities: new Map(all.map((column) => [column.name, affinityOf(column.type)])),
    conflicts: [...(hasRowid ? [`${listed(key, "t.")} = ${listed(key, "NEW.")}`] : []), ...unique.conflicts],
    hasHiddenConflicts:
      [...terms, ...unique.guards].some(compares) ||
      unique.guards.some((guard) => /\b(?:rowid|_rowid_|oid)\b/i.test(guard)) ||
      unique.computed.some((column) => fromRowid.has(column)) ||
      [...fromRowid.values()].some((expression) => mayFail.test(expression)),
    uniqueColumns: new Set([...key, ...unique.columns]),
    definition: created.slice(tokens[2]?.end),
    indexes: entries.filter(({ type }) => type === "index").map((entry) => entry.sql),
  };
}

/** Returns the definitions of the state machine in the order of their creation: all, or those of one table. */
export function readSchema(sql: Sql, table: string | null = null): readonly SchemaEntry[] {
  const select = `SELECT type, name, tbl_name, sql FROM sqlite_schema
    WHERE sql IS NOT NULL AND (?1 IS NULL OR tbl_name = ?1 COLLATE NOCASE) ORDER BY rowid`;
  const entries = sql.exec<SchemaEntry>(select, table).toArray();
  return entries.filter(({ name }) => name === table || !(isLocalName(name) || name.startsWith("sqlite_")));
}

export function hasRows(sql: Sql, table: string): boolean {
  return sql.exec(`SELECT 1 FROM ${quoted(table)} LIMIT 1`).toArray().length > 0;
}

/** Describes columns of a table for `readExact`. */
export function toRead({ affinities }: TableShape, columns: readonly string[]): readonly ReadColumn[] {
  return columns.map((column) => ({ name: quoted(column), affinity: affinities.get(column) ?? "numeric" }));
}

/** Returns the SQL that compares the keys of rows with the given one, and adds its parameters to `values`. */
export function compareKey(
  { key, collations }: TableShape,
  operator: "=" | ">" | "<=",
  other: readonly Exact[],
  values: Value[],
  prefix = "",
): string {
  const placeholders = collations.map((collation, at) => placeholderOf(other[at] ?? null, values) + collation);
  return `(${listed(key, prefix)}) ${operator} (${placeholders.join(", ")})`;
}

/**
 * Returns a statement that mentions all columns, or nothing if the table has no generated column. A trigger before an
 * update needs it. If a table has such a trigger, SQLite computes the generated columns with null for each unchanged
 * column that no trigger mentions. That gives other values, and can fail.
 */
export function mentionOfRow(sql: Sql, table: string): string {
  const all = sql.exec<Column>("SELECT name, hidden FROM pragma_table_xinfo(?)", table).toArray();
  return all.some(({ hidden }) => hidden > 0) ? ` SELECT ${mentioning(all)};` : "";
}

/** For a trigger: the condition that an update changes this column. */
export function differs(column: string): string {
  const [before, after] = [`OLD.${quoted(column)}`, `NEW.${quoted(column)}`];
  // No comparison distinguishes 0.0 from -0.0.
  const isZero = `typeof(${after}) = 'real' AND ${after} = 0`;
  return `(${before} IS NOT ${after} COLLATE BINARY OR typeof(${before}) <> typeof(${after}) OR ${isZero})`;
}

/** Quotes any name as an SQL identifier. */
export function quoted(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

/** Quotes any text as an SQL string. */
export function literal(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}

/** Returns the names of columns as an SQL list, each with a prefix. */
export function listed(columns: readonly string[], prefix = ""): string {
  return columns.map((column) => prefix + quoted(column)).join(", ");
}

/** Moves the indexes of a table to another one with the same columns, except unique and partial ones. */
export function moveIndexes(sql: Sql, from: string, to: string): void {
  for (const { name, sql: text } of readSchema(sql, from)) {
    const [, kind, , , table, ...rest] = tokensOf(text);
    if (kind?.key !== "index" || table === undefined || rest.some(({ key }) => key === "where")) continue;
    sql.exec(`DROP INDEX ${quoted(name)}`);
    sql.exec(text.slice(0, table.start) + quoted(to) + text.slice(table.end));
  }
}

/** Drops the triggers, views and tables whose names begin with one of these prefixes. */
export function dropAll(sql: Sql, prefixes: readonly string[]): void {
  const select = "SELECT type, name FROM sqlite_schema WHERE type <> 'index' AND name GLOB 'raft_*' ORDER BY type DESC";
  for (const { type, name } of sql.exec<{ type: string; name: string }>(select).toArray()) {
    if (prefixes.some((prefix) => name.startsWith(prefix))) sql.exec(`DROP ${type} IF EXISTS ${quoted(name)}`);
  }
}

function readUniqueParts(sql: Sql, table: string): readonly IndexPart[] {
  const select = `SELECT i.name AS index_name, i.origin, c.name, c.coll AS collation
    FROM pragma_index_list(?) AS i, pragma_index_xinfo(i.name) AS c
    WHERE i."unique" = 1 AND c.key = 1 ORDER BY i.name, c.seqno`;
  return sql.exec<IndexPart>(select, table).toArray();
}

/** Whether an expression compares values, other than with null. */
function compares(expression: string): boolean {
  const keys = tokensOf(expression).map(({ value, kind }) => (kind === "string" ? "''" : value));
  const text = keys.join(" ").replaceAll(/- >(?: >)?|\bis (?:not )?null\b/g, "");
  return /[<=>]|\b(?:is|in|between|case|min|max|nullif)\b/.test(text);
}

/** Returns this column, and the generated columns that are computed from it with the words of their definitions. */
function dependents(
  column: string | undefined,
  all: readonly Column[],
  tokens: readonly Token[],
): ReadonlyMap<string, string> {
  const definitions: Token[][] = [];
  for (const token of tokens) {
    if ((token.key === "(" && token.depth === 0) || (token.key === "," && token.depth === 1)) definitions.push([]);
    else definitions.at(-1)?.push(token);
  }
  const found = new Map(column === undefined ? [] : [[column, ""]]);
  for (const source of found.keys()) {
    for (const [at, { name, hidden }] of all.entries()) {
      const words = definitions[at]?.map(({ value }) => value) ?? [];
      if (hidden > 0 && words.includes(folded(source))) found.set(name, words.join(" ").replaceAll("- >", "->"));
    }
  }
  return found;
}

/** Conditions for each unique index, written so that SQLite searches that index. */
function readConflicts(
  parts: readonly IndexPart[],
  all: readonly Column[],
  entries: readonly SchemaEntry[],
): {
  readonly conflicts: readonly string[];
  readonly columns: readonly string[];
  readonly computed: readonly string[];
  /** The conditions of partial indexes that are tested on `NEW`, because an expression may fail for the rows outside of them. */
  readonly guards: readonly string[];
} {
  const used = new Set<Column>();
  const computed: string[] = [];
  const guards: string[] = [];
  const use = (text: string): readonly Column[] => {
    const names = new Set(tokensOf(text).map(({ value }) => value));
    const columns = all.filter(({ name }) => names.has(folded(name)));
    for (const column of columns) used.add(column);
    return columns;
  };
  const conflicts = [...Map.groupBy(parts, (part) => part.index_name)].flatMap(([index, ofIndex]) => {
    const { terms, where } = readIndex(entries.find(({ name }) => name === index)?.sql ?? "");
    const guard = terms.some((term) => mayFail.test(term)) ? where : "";
    guards.push(guard);
    const same = ofIndex.map(({ name, collation }, at) => {
      const term = name === null ? (terms[at] ?? "") : quoted(name);
      const columns = use(name === null ? `${term} ${guard}` : term);
      const list = columns.map((column) => `${newValue(column)} AS ${quoted(column.name)}`).join(", ") || "1";
      const [only] = columns;
      const guarded = guard === "" ? term : `CASE WHEN ${guard} THEN ${term} END`;
      const value = name !== null && only !== undefined ? newValue(only) : `(SELECT ${guarded} FROM (SELECT ${list}))`;
      const isPlain = (column: Column): boolean => name !== null && column.hidden === 0 && !getsLateDefault(column);
      computed.push(...columns.filter((column) => !isPlain(column)).map((column) => column.name));
      // A generated column can be computed from any other.
      const sources = columns.some(({ hidden }) => hidden > 0)
        ? all.filter(getsDefault)
        : columns.filter(getsLateDefault);
      const nulls = sources.map((column) => `NEW.${quoted(column.name)} IS NULL`);
      return { condition: `(${term}) = ${value} COLLATE ${quoted(collation)}`, nulls };
    });
    use(where);
    const partial = where === "" ? [] : [`(${where})`];
    const exact = joined([...partial, ...same.map(({ condition }) => condition)], "AND");
    const nulls = [...new Set(same.flatMap((part) => part.nulls))];
    if (nulls.length === 0) return [exact];
    // The value that takes the place of a null is not known yet, so all rows that agree in the other terms count.
    const known = same.filter((part) => part.nulls.length === 0).map(({ condition }) => condition);
    return [exact, joined([`(${joined(nulls, "OR")})`, ...partial, ...known], "AND")];
  });
  if (![...used].some(({ hidden }) => hidden > 0)) {
    return { conflicts, columns: [...used].map(({ name }) => name), computed, guards };
  }
  return {
    conflicts: conflicts.map((conflict) => `${conflict} AND (${mentioning(all)})`),
    columns: all.map(({ name }) => name),
    computed,
    guards,
  };
}

/** A condition that always holds. `mentionOfRow` says why a trigger needs it. */
function mentioning(all: readonly Column[]): string {
  return joined(
    all.map(({ name }) => `NEW.${quoted(name)} IS NEW.${quoted(name)}`),
    "AND",
  );
}

/** With `OR REPLACE`, a column that can't be null gets its default instead. */
function getsDefault({ is_required: isRequired, fallback }: Column): boolean {
  return isRequired === 1 && fallback !== null;
}

/** Whether that default is more than a literal. */
function getsLateDefault(column: Column): boolean {
  return (
    getsDefault(column) && tokensOf(column.fallback ?? "").some(({ kind }) => kind === "word" || kind === "quoted")
  );
}

function newValue(column: Column): string {
  const value = `NEW.${quoted(column.name)}`;
  return getsDefault(column) && !getsLateDefault(column) ? `ifnull(${value}, ${column.fallback})` : value;
}

/** Returns the indexed expressions of `CREATE INDEX` and its condition, without the names of tables. */
function readIndex(text: string): { readonly terms: readonly string[]; readonly where: string } {
  const all = tokensOf(text);
  // A number can begin with a dot, too.
  const isQualifier = (at: number): boolean =>
    all[at]?.kind !== "other" && all[at + 1]?.key === "." && all[at + 2]?.kind !== "other";
  const tokens = all.filter((_, at) => !isQualifier(at) && !(at > 0 && isQualifier(at - 1)));
  const textOf = (some: readonly Token[]): string =>
    some.map(({ start, end }, at) => (some[at - 1]?.end === start ? "" : " ") + text.slice(start, end)).join("");
  const from = tokens.findIndex(({ key }) => key === "(");
  const to = tokens.findIndex(({ key, depth }) => key === ")" && depth === 0);
  const terms: Token[][] = [[]];
  for (const token of tokens.slice(from + 1, to)) {
    if (token.depth === 1 && token.key === ",") terms.push([]);
    else terms.at(-1)?.push(token);
  }
  // These words can also be the names of columns.
  const unordered = terms.map((term) => (["asc", "desc"].includes(term.at(-1)?.key ?? "") ? term.slice(0, -1) : term));
  return { terms: unordered.map(textOf), where: textOf(tokens.slice(to + 2)) };
}
