/**
 * Refuses tables that not every node could keep, before they reach the log.
 *
 * SQLite accepts some tables that can't be replicated. Suppose that a table has `CHECK (random() > 0)`. A row that
 * passed on the leader could fail on a follower, which would then stop at that entry. Other tables work in the log, but
 * fail when a snapshot inserts their rows on a new node. So the leader runs these checks whenever the class changes its
 * tables. The call or the migration then fails with an error that says what to change.
 */

import { isVirtual, optionOf } from "../../support/sql/definitions.ts";
import { refuseHidingNames } from "../../support/sql/reserved-names.ts";
import { quoted, readSchema, readShape, type SchemaEntry, type TableShape } from "../../support/sql/table-shape.ts";
import { folded, tokensOf } from "../../support/sql/tokens.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import { failureOf, isStorageFailure } from "../base/replicated-class.ts";
import type { RowCapture } from "./row-capture.ts";
import { hasOwnRows, isSearch } from "./search-rows.ts";
import { createsFromSelect, type Statement, tableAfter } from "../../support/sql/statement.ts";
import type { Runner } from "../base/steps.ts";
import {
  asLargeAsSnapshotRow,
  expressionsOf,
  refuseConvertedKeys,
  refuseShadowNames,
  type WatchedSchema,
  type WatchedTable,
} from "./watched-schema.ts";

/**
 * The schemas that have passed a trial snapshot. All objects of a class have the same one, so an isolate tries it once.
 */
const checkedSchemas = new BoundedMap<string, true>(100);
/**
 * `ADD COLUMN` with a long default can make a row too large to copy. If the defaults of a table have at most this many
 * bytes, they fit into the margin that each row is given (`asLargeAsSnapshotRow`), and the rows need no check.
 */
const shortDefaultsBytes = 500;
/** Names whose meaning in an expression changes when the table gains or loses a column of that name. */
const ambiguousName = /^(?:true|false|rowid|oid|_rowid_)$/;
/** Without one of these words, `ALTER TABLE` changes nothing that `requireSameTable` checks. */
const checkedWord = /^(?:check|rowid|oid|_rowid_|current_\w+)$/;

/**
 * Throws an error, which says what to change, if the class's tables could not be copied to other nodes. Call it after
 * the class has created or changed its tables. `dryRun` makes a trial snapshot, which is then undone.
 */
export function requireCopies(
  sql: Sql,
  capture: RowCapture,
  runner: Runner,
  dryRun: (sql: Sql, schema: WatchedSchema) => void,
): void {
  const schema = capture.watch();
  for (const table of schema.tables) {
    requireGeneratedValues(sql, table);
    refuseWholeReals(sql, table);
    refuseNullDefaults(sql, table);
    refuseGrownRows(sql, table);
  }
  for (const search of schema.entries.filter(isVirtual)) requireRowNumbers(sql, search);
  const definitions = schema.entries.map((entry) => entry.sql).join(";");
  if (checkedSchemas.has(definitions)) return;
  for (const table of schema.tables) {
    refuseVaryingChecks(table);
    refuseRepeatedKeys(sql, table);
    refuseConvertedKeys(table, schema);
  }
  try {
    runner.undone(() => dryRun(sql, schema));
  } catch (error) {
    if (isStorageFailure(error)) throw error;
    const remedy = String(error).includes("no such table")
      ? ". With durable-raft, create a table before those that refer to it, and drop a table before those that it refers to."
      : "";
    throw new Error(`The tables can't be copied to other nodes: ${String(error)}${remedy}`, { cause: error });
  }
  checkedSchemas.set(definitions, true);
}

/**
 * Call it after each `CREATE` or `ALTER` of the class. A check at the end of the call would miss a table that is
 * dropped again. But every node repeats that table's definition, and the writes to it.
 */
export function requireSameTable(sql: Sql, statement: Statement): void {
  const mayMatter = statement.tokens.some(({ value }) => checkedWord.test(value));
  const table = tableAfter("create", statement) ?? (mayMatter ? tableAfter("alter", statement) : undefined);
  const entry = table === undefined ? undefined : readSchema(sql, table).find(({ type }) => type === "table");
  if (entry === undefined || isVirtual(entry)) return;
  const shape = readShape(sql, entry.name);
  refuseVaryingChecks(shape);
  refuseRepeatedKeys(sql, shape);
  if (createsFromSelect(statement)) refuseDrawnNames(shape);
}

/**
 * If the result of `CREATE TABLE … AS` has several columns `id`, SQLite names the further ones `id:1` to `id:4`. After
 * that it uses random numbers, which would differ on each node.
 */
function refuseDrawnNames({ name, columns }: TableShape): void {
  const names = columns.map(folded);
  const repeated = names
    .flatMap((column) => /^(.*):\d{3,}$/s.exec(column)?.[1] ?? [])
    .find((stem) => names.includes(`${stem}:4`));
  if (repeated === undefined) return;
  throw new Error(
    `The table ${name} has more than five columns ${repeated}, which each node would name differently. Name them with AS.`,
  );
}

/** Throws an error for a virtual table that a node could not derive from an ordinary one. */
export function requireContent({ entries, tables }: WatchedSchema): void {
  refuseHidingNames(entries);
  refuseShadowNames(entries);
  const names = new Set(tables.map(({ name }) => folded(name)));
  const index = entries.find((entry) => entry.type === "index" && !names.has(folded(entry.tbl_name)));
  if (index !== undefined) {
    throw new Error(
      `The index ${index.name} can't be copied to other nodes, because ${index.tbl_name} belongs to a virtual table.`,
    );
  }
  const parents = new Set(tables.flatMap((table) => table.parents));
  const parent = entries.find(
    ({ type, name }) => type === "table" && parents.has(folded(name)) && !names.has(folded(name)),
  );
  if (parent !== undefined) {
    throw new Error(
      `A foreign key can't refer to ${parent.name}, which belongs to a virtual table. Refer to its content table.`,
    );
  }
  for (const entry of entries.filter(isVirtual)) {
    if (hasOwnRows(entry)) {
      throw new Error(`The virtual table ${entry.name} can't be copied to other nodes. Drop it, and create it again.`);
    }
    if (isSearch(entry) && names.has(optionOf(entry, "content") ?? "")) continue;
    throw new Error(
      `The virtual table ${entry.name} can't be copied to other nodes. Only FTS5 can, with its own rows or as an index of an ` +
        "ordinary table: USING fts5(…, content = 'table'). For anything else, use ordinary tables with durable-raft.",
    );
  }
}

/**
 * A full-text index whose rows lack numbers, or share them as the texts `1` and `01` do, depends on its past. One that a node has
 * built anew would differ.
 */
function requireRowNumbers(sql: Sql, search: SchemaEntry): void {
  const [table = "", column = "rowid"] = [optionOf(search, "content"), optionOf(search, "content_rowid")];
  const select = `SELECT 1 FROM pragma_table_xinfo(?1) AS c WHERE c.name = ?2 COLLATE NOCASE
    AND NOT (c.pk > 0 AND NOT EXISTS (SELECT 1 FROM pragma_index_list(?1) WHERE origin = 'pk'))
    AND NOT (c."notnull" AND instr(upper(c.type), 'INT') AND EXISTS (SELECT 1 FROM pragma_index_list(?1) AS i
      WHERE i."unique" AND NOT i.partial AND (SELECT group_concat(cid) FROM pragma_index_info(i.name)) = CAST(c.cid AS TEXT)))`;
  const others = `SELECT 1 FROM ${quoted(table)} WHERE typeof(${quoted(column)}) <> 'integer' LIMIT 1`;
  const hasOnlyIntegers = (): boolean => column === "rowid" || sql.exec(others).toArray().length === 0;
  if (sql.exec(select, table, column).toArray().length === 0 && hasOnlyIntegers()) return;
  throw new Error(
    `The content_rowid of ${search.name} must be the rowid of ${table}, or an INTEGER column that is NOT NULL and UNIQUE, with integers only. ` +
      "Otherwise the index could differ from node to node.",
  );
}

/** SQLite adds a generated column without computing it. A node that receives the rows computes it for each of them. */
function requireGeneratedValues(sql: Sql, { name }: WatchedTable): void {
  const columns = sql.exec<{ name: string }>("SELECT name FROM pragma_table_xinfo(?) WHERE hidden = 2", name).toArray();
  for (const column of columns) {
    try {
      sql.exec(`SELECT count(${quoted(column.name)}) FROM ${quoted(name)} NOT INDEXED`).toArray();
    } catch (error) {
      if (isStorageFailure(error)) throw error;
      throw new Error(
        `The column ${column.name} can't be computed for every row of ${name}, so the rows can't be copied to other nodes. ` +
          `Fix those rows in the migration, or change the expression to accept them. ${String(error)}`,
        { cause: error },
      );
    }
  }
}

/** `CREATE TABLE … AS` with a cast in a `UNION` declares a column as `NUM`, and stores reals that any insert would make integers. */
function refuseWholeReals(sql: Sql, { name, definition }: WatchedTable): void {
  if (!/ NUM\b/.test(definition)) return;
  for (const column of sql
    .exec<{ name: string }>("SELECT name FROM pragma_table_info(?) WHERE type = 'NUM'", name)
    .toArray()) {
    const value = quoted(column.name);
    const isWhole = `typeof(${value}) = 'real' AND ${value} = CAST(${value} AS INTEGER)`;
    if (sql.exec(`SELECT 1 FROM ${quoted(name)} WHERE ${isWhole} LIMIT 1`).toArray().length === 0) continue;
    throw new Error(
      `The reals in the column ${column.name} of ${name} would be integers on other nodes. Create the table, and then insert its rows.`,
    );
  }
}

/** `ADD COLUMN … NOT NULL` refuses the default `NULL`, but not `CAST(NULL AS TEXT)`. A node that receives the rows refuses them. */
function refuseNullDefaults(sql: Sql, { name }: WatchedTable): void {
  const select = `SELECT name FROM pragma_table_info(?) WHERE "notnull" AND dflt_value LIKE '%null%'`;
  for (const column of sql.exec<{ name: string }>(select, name).toArray()) {
    const nulls = `SELECT 1 FROM ${quoted(name)} WHERE typeof(${quoted(column.name)}) = 'null' LIMIT 1`;
    if (sql.exec(nulls).toArray().length === 0) continue;
    throw new Error(
      `The column ${column.name} of ${name} is NOT NULL, but its default has left nulls in it. Give it another default.`,
    );
  }
}

/** `ADD COLUMN` stores its default in no row. A node that receives the rows stores it in each of them. */
function refuseGrownRows(sql: Sql, table: WatchedTable): void {
  const select = "SELECT total(octet_length(dflt_value)) AS bytes FROM pragma_table_info(?)";
  if ((sql.exec<{ bytes: number }>(select, table.name).toArray()[0]?.bytes ?? 0) <= shortDefaultsBytes) return;
  try {
    sql.exec(`SELECT max(length(${asLargeAsSnapshotRow(table)})) FROM ${quoted(table.name)}`).toArray();
  } catch (error) {
    if (failureOf(error) !== "SQLITE_TOOBIG") throw error;
    throw new Error(
      `With the defaults of its new columns, a row of ${table.name} is too large to be copied to other nodes. Shorten the row or the defaults.`,
      { cause: error },
    );
  }
}

/** The column that `ALTER TABLE` adds, or the ambiguous name that it gives to a column or drops. SQLite takes care of other names. */
function changedColumn({ tokens }: Statement): { readonly name: string; readonly isDropped: boolean } | undefined {
  const at = tokens.findIndex(({ key }) => key === "add");
  if (at >= 0) return { name: tokens[at + (tokens[at + 1]?.key === "column" ? 2 : 1)]?.value ?? "", isDropped: false };
  const name = tokens.at(-1)?.value ?? "";
  const isDropped = tokens.some(({ key }) => key === "drop");
  const renamesTable = tokens.at(-3)?.key === "rename" && tokens.at(-2)?.key === "to";
  return ambiguousName.test(name) && !renamesTable ? { name, isDropped } : undefined;
}

/**
 * Returns the table in which a statement changes what a name means, as a new column `done` does to the text `"done"` in a check.
 * It throws an error if an index or a generated column has used that text for rows.
 */
export function tableWithNewMeaning(sql: Sql, statement: Statement): string | undefined {
  const [table, column] = [tableAfter("alter", statement), changedColumn(statement)];
  if (table === undefined || column === undefined) return undefined;
  const entries = readSchema(sql, table);
  const entry = entries.find(({ type }) => type === "table");
  const isMentioned = entries.some((one) => tokensOf(one.sql).some(({ value }) => value === column.name));
  if (entry === undefined || isVirtual(entry) || !isMentioned) return undefined;
  const shape = readShape(sql, entry.name);
  const uses = (keywords: readonly string[], indexes: readonly string[]): boolean =>
    expressionsOf({ ...shape, indexes }, keywords).some(
      ({ kind, key, value }, position, all) =>
        (kind === "quoted" || ambiguousName.test(key)) && value === column.name && all[position + 1]?.key !== ".",
    );
  const isNew = ![...shape.affinities.keys()].some((name) => folded(name) === column.name);
  if (
    (isNew || column.isDropped) &&
    uses(["as"], shape.indexes) &&
    sql.exec(`SELECT 1 FROM ${quoted(entry.name)} LIMIT 1`).toArray().length > 0
  ) {
    throw new Error(
      `An index or a generated column of ${entry.name} would now mean the new column or miss the dropped one, but keep its values. Give the column another name.`,
    );
  }
  return uses(["check"], []) ? entry.name : undefined;
}

/** A node that receives the rows checks each of them. */
export function requireChecks(sql: Sql, table: string): void {
  const select = "SELECT 1 FROM pragma_quick_check(?) WHERE quick_check GLOB 'CHECK*'";
  if (sql.exec(select, table).toArray().length === 0) return;
  throw new Error(
    `A check of ${table} would now mean the new column or miss the dropped one, and refuse rows that the table has. Give the column another name.`,
  );
}

/** Rows are found by their keys, with one collation for each column. */
function refuseRepeatedKeys(sql: Sql, { name, hasHiddenKey }: TableShape): void {
  const select = `SELECT 1 FROM pragma_index_list(?) AS i, pragma_index_xinfo(i.name) AS c
    WHERE i.origin = 'pk' AND c.key = 1 GROUP BY c.cid HAVING count(*) > 1`;
  if (hasHiddenKey || sql.exec(select, name).toArray().length === 0) return;
  throw new Error(
    `The primary key of ${name} has a column twice, so other nodes could not find its rows. Name it once.`,
  );
}

/** Each node checks a row again when it stores it. SQLite itself refuses `'now'` there. */
function refuseVaryingChecks({ name, definition }: TableShape): void {
  const tokens = tokensOf(definition);
  let checkDepth = Number.POSITIVE_INFINITY;
  for (const [at, { key, value, depth }] of tokens.entries()) {
    if (key === ")" && depth === checkDepth) checkDepth = Number.POSITIVE_INFINITY;
    if (key === "check") checkDepth = depth;
    const isCall =
      /^(?:random(?:blob)?|(?:total_)?changes|last_insert_rowid|current_\w+)$/.test(value) &&
      tokens[at + 1]?.key === "(";
    if (depth > checkDepth && (isCall || /^current_(?:date|time|timestamp)$/.test(key))) {
      throw new Error(
        `Leave out ${value} in the check of the table ${name}: it could fail on another node. Use a trigger.`,
      );
    }
  }
}
