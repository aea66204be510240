/**
 * Reads the tables of a class, and derives the triggers with which a node notes and repeats changes of their rows.
 *
 * Only the leader runs a method that writes, and the log carries the rows that it has changed. To find those,
 * `RowCapture` "watches" each table of the class: it adds triggers that note the key of every changed row in a side
 * table. Which triggers a table needs, and whether a write could end differently on another node, depends on its
 * indexes, defaults and foreign keys.
 *
 * `REPLACE` deletes the rows in its way without running triggers, so we look those up beforehand. Where that is
 * impossible, each `REPLACE` reads all keys of the table instead. That happens in these cases:
 *
 * - A unique index is on a comparison, or on a value computed from the rowid.
 * - A function that can fail is used by a column that is generated from the rowid, or by a partial unique index with a
 *   comparison.
 * - The statement is `UPDATE OR REPLACE`, the table has a unique index and a `BEFORE UPDATE` trigger, and triggers
 *   update the table again.
 */

import { countingTables, isVirtual, machineTables, optionOf, parentsOf } from "../../support/sql/definitions.ts";
import { isReservedName, notesTable, triggerPrefix } from "../../support/sql/reserved-names.ts";
import {
  differs,
  listed,
  mentionOfRow,
  quoted,
  readSchema,
  readShape,
  type SchemaEntry,
  type TableShape,
} from "../../support/sql/table-shape.ts";
import { joined } from "../../support/sql/exact.ts";
import { hasContent, isWhole, readSearchRule, type SearchRule, selectionOf } from "../../support/sql/search-rule.ts";
import { folded, type Token, tokensOf } from "../../support/sql/tokens.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import { type ConvertedKey, convertedKeys, type KeyTypes, readKeyTypes } from "./converted-keys.ts";
import { modeTable } from "./fence.ts";
import { hasRowsTable } from "./search-rows.ts";
import { makesJson, mayVary, replaces } from "../../support/sql/statement.ts";

export interface WatchedTable extends TableShape {
  /** Its position among the tables, which is the same on every node. */
  readonly number: number;
  /** The columns that a row can change in place: no unique index, and so no foreign key, depends on them. */
  readonly looseColumns: readonly string[];
  /** The tables that it refers to. */
  readonly parents: readonly string[];
  readonly keyTypes: KeyTypes;
  /** The columns whose defaults may differ from node to node. */
  readonly varyingDefaults: readonly string[];
  /**
   * Whether a check, a generated column or an index calls a function such as `json_array`. Such a function treats the
   * result of `json('1')` differently from the text `'1'`, but both are stored as the same text. So a node that gets
   * only the stored row could compute something else than the leader.
   */
  readonly tellsJson: boolean;
  /**
   * Whether a check, a generated column or an index uses a column without a type. It can then tell 1.0 from 1, although
   * such a column can store the first as the second (`mayPassUnstored`).
   */
  readonly tellsReals: boolean;
  readonly hasJsonDefault: boolean;
  /**
   * Whether a unique index is partial, or has an expression. Only then does the library have to interpret the index's
   * SQL, in order to build the conditions that find conflicting rows (`conflicts`).
   */
  readonly hasComputedKey: boolean;
  /** Whether the action of one of its foreign keys is `SET DEFAULT`. */
  readonly setsDefault: boolean;
  /**
   * Whether the class has a `BEFORE UPDATE` trigger on this table, which also has a unique index. It runs after our
   * trigger has looked for the rows that `OR REPLACE` will delete, and so can make that result outdated.
   */
  readonly hasLateTrigger: boolean;
  readonly generated: readonly { readonly name: string; readonly type: string }[];
}

export interface WatchedSchema {
  readonly entries: readonly SchemaEntry[];
  readonly tables: readonly WatchedTable[];
  readonly hasForeignKeys: boolean;
  /** Whether a change of a row can cause others. */
  readonly hasReactions: boolean;
  readonly hasTriggers: boolean;
  /** Whether a constraint or a trigger resolves conflicts with `REPLACE`. */
  readonly hasReplacements: boolean;
  /** Whether SQLite computes an expression from a row, and so could refuse that row when it is stored again. */
  readonly mayRefuseRows: boolean;
  /** Whether a trigger, a view or the action of a foreign key may do something else on another node. */
  readonly hasVaryingCode: boolean;
  /** The tables with `AUTOINCREMENT`. */
  readonly counting: readonly string[];
  /** The full-text indexes. */
  readonly searches: readonly string[];
  /** What each of them has of its table. */
  readonly rules: readonly SearchRule[];
  /**
   * The full-text indexes that the class has created as FTS5 tables with their own rows (`search-rows.ts`). The names
   * are case-folded, as SQLite compares them.
   */
  readonly writtenSearches: readonly string[];
}

/**
 * The kinds of note. `inTheWay` is for a row that conflicts with a new one, and that `REPLACE` may therefore delete.
 * The note of an update in place has a digit for each of `looseColumns` instead: 1 if it has changed.
 */
export const noted = { added: "+", removed: "-", inTheWay: "?" } as const;

/**
 * A statement for our triggers that never fails, but might in SQLite's eyes. SQLite prepares to undo a single statement
 * only if that might abort. Without this, running out of rowids would undo the node's whole transaction, and an error
 * in a cascade or in `RETURNING` would leave rows changed whose triggers have not noted them yet.
 */
const undoable = "SELECT RAISE(ABORT, '') WHERE 0;";

/** More than the types and headers of 100 columns can add to a copy of a row. */
const rowMarginBytes = 2000;

/**
 * Caches the facts about each table by its definitions, because a migration reads all tables after each change of one.
 */
const knownTables = new BoundedMap<string, Omit<WatchedTable, "number">>(1000);

export function readWatchedSchema(sql: Sql): WatchedSchema {
  const entries = readSchema(sql).filter(({ tbl_name: table }) => !isReservedName(table));
  const names = machineTables(sql).filter((name) => !isReservedName(name));
  const byTable = Map.groupBy(entries, ({ tbl_name: table }) => folded(table));
  const tables = names.map((name, number) => {
    const definitions = byTable.get(folded(name))?.map((entry) => entry.sql);
    return { ...knownTables.ensure(JSON.stringify([name, definitions]), () => readTable(sql, name)), number };
  });
  const searches = entries.filter(isVirtual);
  const hasForeignKeys = tables.some(({ parents }) => parents.length > 0);
  const hasTriggers = entries.some(({ type }) => type === "trigger");
  const hasIndirectDefaults = hasTriggers || tables.some(({ setsDefault }) => setsDefault);
  return {
    entries,
    tables,
    hasForeignKeys,
    hasReactions: hasForeignKeys || hasTriggers || searches.length > 0,
    hasTriggers,
    hasReplacements: entries.some((entry) => /replace/i.test(entry.sql) && replaces(tokensOf(entry.sql))),
    mayRefuseRows:
      entries.some((entry) => /\bcheck\b|\bjsonb?_(?:array|object|quote|insert|replace|set)/i.test(entry.sql)) ||
      tables.some(({ hasComputedKey, generated }) => hasComputedKey || generated.length > 0),
    hasVaryingCode:
      entries.some((entry) => ["trigger", "view"].includes(entry.type) && mayVary(tokensOf(entry.sql))) ||
      (hasIndirectDefaults && tables.some(({ varyingDefaults }) => varyingDefaults.length > 0)),
    counting: countingTables(entries),
    searches: searches.map(({ name }) => name),
    rules: rulesIn(entries),
    writtenSearches: writtenSearchesIn(searches),
  };
}

export function rulesIn(entries: readonly SchemaEntry[]): readonly SearchRule[] {
  return entries.filter(hasContent).map((search) => readSearchRule(search, entries));
}

export function writtenSearchesIn(entries: readonly SchemaEntry[]): readonly string[] {
  return entries.filter(hasRowsTable).map(({ name }) => folded(name));
}

/**
 * Returns the statements that create the library's triggers on a table.
 *
 * @param notes whether they include those for the statements of the class, which only a leader runs
 */
export function triggersOn(
  sql: Sql,
  table: WatchedTable,
  { rules, tables, hasReactions, writtenSearches }: WatchedSchema,
  notes: boolean,
): readonly string[] {
  const searches = rules.filter(({ content }) => content === folded(table.name));
  const triggers = [
    ...(notes ? noting(table, convertedKeys(table, tables)) : []),
    ...guarding(table),
    ...(notes || hasReactions ? mentioning(sql, table) : []),
    ...searches.flatMap((search) =>
      indexing(sql, search, table, notes && writtenSearches.includes(folded(search.name))),
    ),
  ];
  return triggers.map((trigger, at) => `CREATE TRIGGER ${triggerPrefix}${table.number}_${at} ${trigger}`);
}

export function isReal({ type }: { readonly type: string }): boolean {
  return /REAL|FLOA|DOUB/i.test(type);
}

export function refersToItself({ name, parents }: WatchedTable): boolean {
  return parents.includes(folded(name));
}

/** SQLite takes a table with such a name for a part of the full-text index, although the index has none. No copy would have it. */
export function refuseShadowNames(entries: readonly SchemaEntry[]): void {
  for (const search of entries.filter(isVirtual)) {
    const unused = ["content", ...(optionOf(search, "columnsize") === "0" ? ["docsize"] : [])];
    const names = unused.map((part) => folded(`${search.name}_${part}`));
    const table = entries.find(({ type, name }) => type === "table" && names.includes(folded(name)));
    if (table === undefined || optionOf(search, "content") === undefined) continue;
    throw new Error(
      `SQLite reserves the name ${table.name} for the full-text index ${search.name}. Rename one of them.`,
    );
  }
}

/** The library's triggers would note the key of another row, or remove other words from a full-text index. */
export function refuseConvertedKeys(table: WatchedTable, { tables, entries }: WatchedSchema): void {
  const searches = entries.filter((entry) => isVirtual(entry) && optionOf(entry, "content") === folded(table.name));
  const needed = [...table.key.map(folded), ...searches.flatMap(({ sql }) => tokensOf(sql).map(({ value }) => value))];
  const found = convertedKeys(table, tables).find(({ column }) => needed.includes(column));
  if (found === undefined) return;
  throw new Error(
    `The numeric column ${found.child} refers to ${table.name}.${found.column}, which can hold text, so other nodes could miss changes. Give both the same type.`,
  );
}

function readTable(sql: Sql, name: string): Omit<WatchedTable, "number"> {
  const shape = readShape(sql, name);
  const select = "SELECT name, dflt_value AS text FROM pragma_table_xinfo(?) WHERE dflt_value IS NOT NULL";
  const defaults = sql.exec<{ name: string; text: string }>(select, name).toArray();
  const generated = "SELECT name, type FROM pragma_table_xinfo(?) WHERE hidden > 1";
  const computedKeys = `SELECT 1 FROM pragma_index_list(?) AS i, pragma_index_xinfo(i.name) AS c
    WHERE i."unique" AND (i.partial OR c.cid = -2)`;
  const parents = parentsOf(shape.definition);
  const used = new Set(expressionsOf(shape).map(({ value }) => value));
  return {
    ...shape,
    looseColumns: shape.columns.filter((column) => !shape.uniqueColumns.has(column)),
    parents,
    keyTypes: readKeyTypes(sql, name, parents.length > 0),
    varyingDefaults: defaults.filter(({ text }) => mayVary(tokensOf(text))).map((column) => column.name),
    tellsJson: [...used].some((value) => /^jsonb?_(?:array|object|quote|insert|replace|set)$/.test(value)),
    tellsReals: [...shape.affinities].some(([column, affinity]) => affinity === "none" && used.has(folded(column))),
    hasJsonDefault: defaults.some(({ text }) => makesJson(tokensOf(text))),
    hasComputedKey: sql.exec(computedKeys, name).toArray().length > 0,
    setsDefault: tokensOf(shape.definition).some(({ key }, at, all) => key === "set" && all[at + 1]?.key === "default"),
    hasLateTrigger: shape.conflicts.length > 1 && readSchema(sql, name).some(runsBeforeUpdate),
    generated: sql.exec<{ name: string; type: string }>(generated, name).toArray(),
  };
}

function runsBeforeUpdate({ type, sql }: SchemaEntry): boolean {
  const [first, second] = type === "trigger" ? tokensOf(sql).slice(3) : [];
  return (first?.key === "before" ? second : first)?.key === "update";
}

/** Returns the tokens of what SQLite computes from a row: its indexes, and by default its checks and generated columns. */
export function expressionsOf(
  { definition, indexes }: TableShape,
  keywords: readonly string[] = ["check", "as"],
): readonly Token[] {
  let keyword = "";
  const own = tokensOf(definition).filter(({ key, depth }) => {
    if (depth <= 1 && key !== "(") keyword = key;
    return depth > 1 && keywords.includes(keyword);
  });
  const indexed = indexes.map(tokensOf).flatMap((all) => all.slice(all.findIndex(({ key }) => key === "(")));
  return [...own, ...indexed];
}

/**
 * `OR REPLACE` deletes rows without their triggers, so those in the way of a new row are noted before. SQLite runs the newest
 * trigger first, so no trigger of the class can skip these with `RAISE(IGNORE)`.
 */
function noting(table: WatchedTable, converted: readonly ConvertedKey[]): readonly string[] {
  const { name, number, key, columns, looseColumns, conflicts, hasHiddenConflicts } = table;
  const into = `INSERT INTO ${notesTable} (number, what, ${key.map((_, at) => `k${at}`).join(", ")})`;
  const note = (what: string, row: string, source = ""): string =>
    // SQLite passes the rows of a `SELECT` through a temporary table here.
    source === ""
      ? `${into} VALUES (${number}, ${what}, ${listed(key, row)});`
      : `${into} SELECT ${number}, ${what}, ${listed(key, row)} ${source};`;
  const on = (event: string, body: readonly string[], and = ""): string =>
    `${event} ON ${quoted(name)} WHEN EXISTS (SELECT 1 FROM ${notesTable})${and} BEGIN ${body.join(" ")} END`;
  const inTheWay = conflicts.map((conflict) =>
    note(`'${noted.inTheWay}'`, "t.", `FROM ${quoted(name)} AS t WHERE ${conflict}`),
  );
  const unique = columns.filter((column) => !looseColumns.includes(column));
  // Two different texts can have become the same number.
  const unsure = converted.map(({ column }) => `typeof(NEW.${quoted(column)}) IN ('integer', 'real')`);
  const moves = joined([...unique.map(differs), ...new Set(unsure)], "OR");
  const digits = joined(["''", ...looseColumns.map(differs)], "||");
  const fits = `SELECT ${asLargeAsSnapshotRow(table, "NEW.")};`;
  return [
    ...(hasHiddenConflicts ? [] : [on("BEFORE INSERT", inTheWay)]),
    on(
      `BEFORE UPDATE OF ${listed([...new Set([...unique, ...["rowid", "_rowid_", "oid"].filter((alias) => !columns.some((column) => folded(column) === alias))])])}`,
      inTheWay,
    ),
    on("AFTER INSERT", [fits, note(`'${noted.added}'`, "NEW."), undoable]),
    on("AFTER DELETE", [note(`'${noted.removed}'`, "OLD."), undoable]),
    on("AFTER UPDATE", [fits, note(`'${noted.removed}'`, "OLD."), note(`'${noted.added}'`, "NEW.")], ` AND (${moves})`),
    on("AFTER UPDATE", [fits, note(digits, "NEW."), undoable], ` AND NOT (${moves})`),
  ];
}

/**
 * Snapshots and digests copy and sort rows, which makes them larger by their key and a few bytes. `zeroblob` allocates nothing, and
 * fails like such a copy, whatever limit the platform has.
 */
export function asLargeAsSnapshotRow({ key, columns }: WatchedTable, row = ""): string {
  const sizes = [...key, ...columns].map((column) => `ifnull(octet_length(${row}${quoted(column)}), 0)`);
  return `zeroblob(${joined(sizes, "+")} + ${rowMarginBytes})`;
}

/**
 * The actions of foreign keys can't be switched off within a transaction, but a trigger can skip their rows. While `deleting` is
 * not null, only the table with that number loses rows, and one that refers to itself only a single row.
 */
function guarding(table: WatchedTable): readonly string[] {
  if (table.parents.length === 0) return [];
  const on = `ON ${quoted(table.name)} WHEN (SELECT deleting FROM ${modeTable}) IS NOT NULL`;
  const once = refersToItself(table) ? `UPDATE ${modeTable} SET deleting = -1;` : "";
  return [
    `BEFORE UPDATE ${on} BEGIN SELECT RAISE(IGNORE); END`,
    `BEFORE DELETE ${on} BEGIN SELECT RAISE(IGNORE) FROM ${modeTable} WHERE deleting <> ${table.number}; ${once} END`,
  ];
}

/** Gives generated columns the same values before an update, whichever other triggers a node has. */
function mentioning(sql: Sql, { name, generated }: WatchedTable): readonly string[] {
  if (generated.length === 0) return [];
  return [`BEFORE UPDATE ON ${quoted(name)} WHEN 0 BEGIN${mentionOfRow(sql, name)} END`];
}

/**
 * No trigger can watch a virtual table. So while `indexes` is 1, each node derives a full-text index from its content.
 *
 * @param followsClass whether the index also follows the statements of the class, whose next query expects their rows
 */
function indexing(sql: Sql, search: SearchRule, content: WatchedTable, followsClass: boolean): readonly string[] {
  const found = sql.exec<{ name: string }>("SELECT name FROM pragma_table_info(?)", search.name).toArray();
  const columns = found.map(({ name }) => name);
  const indexed = [search.rowid, ...columns];
  const values = (row: string): string => listed(indexed, row);
  const name = quoted(search.name);
  const passing = (row: string, first = ""): string =>
    isWhole(search) ? `VALUES (${first}${values(`${row}.`)})` : `SELECT ${first}${selectionOf(search, row)}`;
  const add = `INSERT INTO ${name} (rowid, ${listed(columns)}) ${passing("NEW")};`;
  const command = `INSERT INTO ${name} (${name}, rowid, ${listed(columns)})`;
  const remove = `${command} ${passing("OLD", "'delete', ")};`;
  const sources = isWhole(search) ? indexed : [...new Set([...indexed, ...search.sources])];
  const [table, indexes] = [quoted(content.name), `(SELECT indexes FROM ${modeTable})`];
  const isOfClass = `EXISTS (SELECT 1 FROM ${notesTable})`;
  const on = `ON ${table} WHEN ${followsClass ? `ifnull(${indexes}, ${isOfClass})` : indexes} = 1`;
  // `REPLACE` deletes the row in its way without a trigger. Its clause overrides those within triggers, so a conflict with the first
  // note shows whether the statement has it.
  const inTheWay = `FROM ${table} WHERE rowid = NEW.rowid`;
  const replacing = (event: string, other: string): string =>
    `BEFORE ${event} ON ${table} WHEN NEW.rowid <> ${other} AND ${isOfClass} AND EXISTS (SELECT 1 ${inTheWay}) BEGIN ` +
    `INSERT OR IGNORE INTO ${notesTable} (rowid) VALUES (1); ${command} SELECT 'delete', ${values("")} ${inTheWay} AND changes() > 0; END`;
  return [
    // A rowid that SQLite has yet to choose is -1 here.
    ...(followsClass ? [replacing("INSERT", "-1"), replacing("UPDATE", "OLD.rowid")] : []),
    `AFTER INSERT ${on} BEGIN ${add} END`,
    `AFTER DELETE ${on} BEGIN ${remove} END`,
    // `UPDATE OF` would miss generated columns.
    `AFTER UPDATE ${on} AND (${joined(sources.map(differs), "OR")}) BEGIN ${remove} ${add} END`,
  ];
}
