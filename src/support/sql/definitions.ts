/**
 * Describes all that a state machine has defined in its database, and removes it.
 *
 * The commands of a replicated class create their own tables, indexes, views and triggers. So a snapshot or a copy has
 * to carry their `CREATE` statements, and its receiver has to drop its own first. Most of this module deals with what
 * makes that hard in SQLite: full-text indexes with their hidden tables, the counters of `AUTOINCREMENT`, and foreign
 * keys, which can't be switched off within a transaction. A child is a table with a foreign key, and its parent is the
 * table that it refers to.
 */

import { folded, tokensOf } from "./tokens.ts";
import type { Sql } from "./sql.ts";
import { deleteWithoutActions } from "./forced-deletion.ts";
import { asidePrefix, isLocalName, triggerPrefix } from "./reserved-names.ts";
import {
  dropAll,
  listed,
  literal,
  mentionOfRow,
  quoted,
  readSchema,
  type SchemaEntry,
  shapeReader,
} from "./table-shape.ts";

export interface Definition {
  readonly table: string;
  /** The text after the name in `CREATE TABLE`. */
  readonly definition: string;
  /**
   * The statements to run when all tables have their rows. They create this table's indexes. Those of the last table
   * also create the views, the triggers and the virtual tables, and set the counters of `AUTOINCREMENT`.
   */
  readonly indexes: readonly string[];
}

export interface ForeignKey {
  readonly child: string;
  /** The parent's name in lower case (`folded`), because SQLite ignores the case of names. */
  readonly parent: string;
  readonly from: readonly string[];
  /** The parent's columns. Empty if the key refers to the parent's primary key. */
  readonly to: readonly string[];
}

/**
 * SQLite stores a virtual table `x` in ordinary tables such as `x_data`. These are the ends of their names, by module.
 * `pragma_table_list` could name them too, but it compiles all views, which can fail the transaction.
 */
export const shadowEnds = new Map([
  ["fts5", ["config", "content", "data", "docsize", "idx"]],
  ["rtree", ["node", "parent", "rowid"]],
  ["rtree_i32", ["node", "parent", "rowid"]],
]);

/** The ordinary tables of the state machine: all but those of the node. */
export function machineTables(sql: Sql): readonly string[] {
  const select =
    "SELECT name, iif(rootpage = 0, sql, '') AS text FROM sqlite_schema WHERE type = 'table' ORDER BY name";
  const all = sql.exec<{ name: string; text: string }>(select).toArray();
  const shadows = all.flatMap(({ name, text }) =>
    (shadowEnds.get(moduleOf(text)) ?? []).map((end) => folded(`${name}_${end}`)),
  );
  const ordinary = all.filter(({ name, text }) => text === "" && !shadows.includes(folded(name)));
  return ordinary.map(({ name }) => name).filter((name) => !isLocalName(name) && !name.startsWith("sqlite_"));
}

/** The tables in which this node has saved rows that a snapshot would have erased. */
export function readSetAside(sql: Sql): readonly string[] {
  const select = `SELECT name FROM sqlite_schema WHERE name GLOB '${asidePrefix}*'`;
  return Array.from(sql.exec<{ name: string }>(select), ({ name }) => name);
}

export function isVirtual({ type, sql }: SchemaEntry): boolean {
  return type === "table" && sql.startsWith("CREATE VIRTUAL");
}

/** @param created the statement that creates a virtual table */
export function moduleOf(created: string): string {
  return tokensOf(created).find((_, at, tokens) => tokens[at - 1]?.key === "using")?.value ?? "";
}

/** Whether it is a virtual table with rows that no other table has. */
export function storesRows(entry: SchemaEntry): boolean {
  return isVirtual(entry) && shadowEnds.has(moduleOf(entry.sql)) && optionOf(entry, "content") === undefined;
}

/**
 * The options of FTS5 that matter here, in the order in which FTS5 tests them. It accepts any abbreviation of an
 * option's name, and takes it for the first option that begins with it.
 */
const options = ["content", "content_rowid", "columnsize"] as const;

/** Returns the case-folded value of an option of a virtual table. */
export function optionOf({ sql }: Pick<SchemaEntry, "sql">, option: (typeof options)[number]): string | undefined {
  const tokens = tokensOf(sql);
  const isOption = (key = ""): boolean => key !== "" && options.find((name) => name.startsWith(key)) === option;
  return tokens.find((_, at) => tokens[at - 1]?.key === "=" && isOption(tokens[at - 2]?.key))?.value;
}

/**
 * Returns the statement that fills a full-text index from its ordinary table. Each node can run it, so the index's own
 * rows need not be sent.
 */
export function rebuilding(name: string): string {
  return `INSERT INTO ${quoted(name)} (${quoted(name)}) VALUES ('rebuild')`;
}

/** Returns the statements that replace a virtual table by one like this, with its settings and without rows. */
export function recreating(sql: Sql, { name, sql: created }: SchemaEntry): readonly string[] {
  const select = `SELECT quote(k) || ', ' || quote(v) AS pair FROM ${quoted(`${name}_config`)} WHERE k <> 'version'`;
  const settings = moduleOf(created) === "fts5" ? sql.exec<{ pair: string }>(select).toArray() : [];
  const table = quoted(name);
  const setting = settings.map(({ pair }) => `INSERT INTO ${table} (${table}, rank) VALUES (${pair})`);
  return [`DROP TABLE IF EXISTS ${table}`, created, ...setting];
}

/**
 * No statement can create `sqlite_sequence` directly. SQLite creates it with the first table that has `AUTOINCREMENT`,
 * and keeps it.
 */
const creatingSequences = [
  'CREATE TABLE "raft_staged_ (counter)" (id INTEGER PRIMARY KEY AUTOINCREMENT)',
  'DROP TABLE "raft_staged_ (counter)"',
];

/** Takes the statements of a state without tables. */
const placeholder = "raft_cut_ (no table)";

/**
 * Leaves out the virtual tables that store rows, each of which needs `VirtualRows`.
 *
 * @param copies further virtual tables that the caller copies itself
 */
export function readDefinitions(
  sql: Sql,
  tables: readonly string[],
  copies: readonly { readonly entry: SchemaEntry }[] = [],
): readonly Definition[] {
  const schema = readSchema(sql).filter(
    ({ type, name }) => type !== "table" || copies.every(({ entry }) => entry.name !== name),
  );
  const rest = [
    ...["view", "trigger"].flatMap((kind) => schema.filter(({ type }) => type === kind).map((entry) => entry.sql)),
    // Once a full-text index `x` exists, SQLite refuses a view or trigger with a name such as `x_content`.
    ...schema
      .filter((entry) => isVirtual(entry) && !storesRows(entry))
      .flatMap((entry) => recreating(sql, entry).concat(moduleOf(entry.sql) === "fts5" ? rebuilding(entry.name) : [])),
    ...settingSequences(sql, schema),
  ];
  if (tables.length === 0) {
    return [{ table: placeholder, definition: " (none)", indexes: [`DROP TABLE ${quoted(placeholder)}`, ...rest] }];
  }
  const shapeOf = shapeReader(sql, schema);
  return tables.map((table, at) => {
    const { definition, indexes } = shapeOf(table);
    return { table, definition, indexes: at === tables.length - 1 ? [...indexes, ...rest] : indexes };
  });
}

export function hasTable(sql: Sql, name: string): boolean {
  return sql.exec("SELECT 1 FROM pragma_table_info(?) LIMIT 1", name).toArray().length > 0;
}

/** Whether there is `sqlite_sequence`. It outlasts the last table with `AUTOINCREMENT`, and triggers and views can still use it. */
export function hasSequences(sql: Sql): boolean {
  return sql.exec("SELECT 1 FROM sqlite_schema WHERE name = 'sqlite_sequence'").toArray().length > 0;
}

/** The tables with `AUTOINCREMENT`. */
export function countingTables(schema: readonly SchemaEntry[]): readonly string[] {
  const counts = ({ sql }: SchemaEntry): boolean =>
    /autoincrement/i.test(sql) && tokensOf(sql).some(({ key }) => key === "autoincrement");
  return schema.filter((entry) => entry.type === "table" && counts(entry)).map(({ name }) => name);
}

/** Returns the digits of the last rowid that each of these tables has handed out, or null. */
export function readSequences(sql: Sql, tables: readonly string[]): ReadonlyMap<string, string | null> {
  if (tables.length === 0) return new Map();
  const select = "SELECT name, CAST(CAST(seq AS INTEGER) AS TEXT) AS last FROM sqlite_sequence";
  const rows = sql.exec<{ name: string; last: string | null }>(select).toArray();
  return new Map(tables.map((table) => [table, rows.find(({ name }) => name === table)?.last ?? null]));
}

/** Returns the statements that give a copy of these definitions the same `sqlite_sequence`. */
export function settingSequences(sql: Sql, schema: readonly SchemaEntry[]): readonly string[] {
  const counting = countingTables(schema);
  if (counting.length === 0) return hasSequences(sql) ? creatingSequences : [];
  return [...readSequences(sql, counting)].flatMap(([table, last]) => settingSequence(table, last));
}

export function settingSequence(table: string, last: string | null): readonly string[] {
  const remove = `DELETE FROM sqlite_sequence WHERE name = ${literal(table)}`;
  return last === null ? [remove] : [remove, `INSERT INTO sqlite_sequence VALUES (${literal(table)}, ${last})`];
}

/** The tables to which the foreign keys of this definition refer, as SQLite compares names. */
export function parentsOf(definition: string): readonly string[] {
  const tokens = tokensOf(definition);
  return tokens.filter((_, at) => tokens[at - 1]?.key === "references").map(({ value }) => value);
}

/** Orders tables so that each follows those it refers to, as far as cycles allow. Then SQLite need not search for children. */
export function parentsFirst<Table extends Omit<Definition, "indexes">>(tables: readonly Table[]): readonly Table[] {
  const unseen = new Map(tables.map((table) => [folded(table.table), table]));
  const visit = (name: string): readonly Table[] => {
    const table = unseen.get(name);
    unseen.delete(name);
    return table === undefined ? [] : [...parentsOf(table.definition).flatMap(visit), table];
  };
  return [...unseen.keys()].flatMap(visit);
}

export function foreignKeysOf(sql: Sql, table: string): readonly ForeignKey[] {
  const select = `SELECT id, "table" AS parent, "from" AS source, "to" AS target FROM pragma_foreign_key_list(?) ORDER BY id, seq`;
  const parts = sql
    .exec<{ id: number; parent: string; source: string; target: string | null }>(select, table)
    .toArray();
  return Array.from(Map.groupBy(parts, ({ id }) => id).values(), (ofKey) => ({
    child: table,
    parent: folded(ofKey[0]?.parent ?? ""),
    from: ofKey.map(({ source }) => source),
    to: ofKey.flatMap(({ target }) => (target === null ? [] : folded(target))),
  }));
}

/** Returns the foreign keys that refer to their own table, or to a later one of this order. */
export function backwardKeys(sql: Sql, ordered: readonly { readonly table: string }[]): readonly ForeignKey[] {
  const names = ordered.map(({ table }) => folded(table));
  return ordered.flatMap(({ table }, at) =>
    foreignKeysOf(sql, table).filter(({ parent }) => names.includes(parent, at)),
  );
}

/**
 * Runs `work`, which fills or empties the parent tables of these foreign keys. For each row of a parent, SQLite
 * searches the child table. So a child without a suitable index gets one until `work` has ended.
 */
export function withKeyIndexes<Result>(sql: Sql, keys: readonly ForeignKey[], work: () => Result): Result {
  const { before, after } = keyIndexes(sql, keys);
  for (const statement of before) sql.exec(statement);
  const result = work();
  for (const statement of after) sql.exec(statement);
  return result;
}

/** Returns the statements that create and drop these indexes. */
export function keyIndexes(
  sql: Sql,
  keys: readonly ForeignKey[],
): { readonly before: readonly string[]; readonly after: readonly string[] } {
  const select = `SELECT 1 FROM pragma_index_list(?1) AS i, pragma_index_info(i.name) AS c
    WHERE NOT i.partial AND c.seqno < ?2 AND c.name IN (SELECT value FROM json_each(?3)) GROUP BY i.name HAVING count(*) = ?2`;
  const missing = keys.filter(
    ({ child, from }) => sql.exec(select, child, from.length, JSON.stringify(from)).toArray().length === 0,
  );
  const name = (at: number): string => quoted(`raft_staged_ (key ${at})`);
  return {
    before: missing.map(({ child, from }, at) => `CREATE INDEX ${name(at)} ON ${quoted(child)} (${listed(from)})`),
    after: missing.map((_, at) => `DROP INDEX IF EXISTS ${name(at)}`),
  };
}

/** Runs `work`, which fills these tables. SQLite refuses to write a table whose parent is missing, so that gets a placeholder. */
export function withMissingParents(sql: Sql, tables: readonly { readonly table: string }[], work: () => void): void {
  const keys = tables.flatMap(({ table }) => foreignKeysOf(sql, table)).filter(({ parent }) => !hasTable(sql, parent));
  const missing = Map.groupBy(keys, ({ parent }) => parent);
  for (const [parent, toParent] of missing) sql.exec(`CREATE TABLE ${quoted(parent)} (${placeholderFor(toParent)})`);
  work();
  for (const parent of missing.keys()) sql.exec(`DROP TABLE ${quoted(parent)}`);
}

/** Runs `work`, between whose statements foreign keys may be violated. */
export function withoutForeignKeyChecks(sql: Sql, work: () => void): void {
  sql.exec("PRAGMA defer_foreign_keys = ON");
  try {
    work();
  } finally {
    // This also resets SQLite's count of violations.
    sql.exec("PRAGMA defer_foreign_keys = OFF");
  }
}

/** Drops the triggers, views and virtual tables of the state machine. */
export function dropDependents(sql: Sql, schema: readonly SchemaEntry[]): void {
  dropAll(sql, [triggerPrefix]);
  for (const entry of schema.toReversed()) {
    if (["trigger", "view"].includes(entry.type) || isVirtual(entry)) {
      sql.exec(`DROP ${entry.type} IF EXISTS ${quoted(entry.name)}`);
    }
  }
}

/**
 * Drops these tables, views and triggers of the state machine. Foreign keys must not be checked meanwhile.
 *
 * @param checkSearches gets the keys by which SQLite will search the children of each dropped row, and may throw an error
 */
export function dropDefinitions(
  sql: Sql,
  schema = readSchema(sql),
  checkSearches = (_keys: readonly ForeignKey[]): void => undefined,
): void {
  dropDependents(sql, schema);
  const [names, chosen] = [new Set(machineTables(sql)), new Set(schema.map(({ name }) => name))];
  const tables = readSchema(sql)
    .filter(({ type, name }) => type === "table" && names.has(name))
    .map(({ name, sql: definition }) => ({ table: name, definition }));
  const dropped = parentsFirst(tables.filter(({ table }) => chosen.has(table))).toReversed();
  const isDropped = (parent: string): boolean => dropped.some(({ table }) => folded(table) === parent);
  const kept = tables.filter(({ table, definition }) => !chosen.has(table) && parentsOf(definition).some(isDropped));
  const keys = backwardKeys(sql, [...kept, ...dropped.toReversed()]).filter(({ parent }) => isDropped(parent));
  checkSearches(keys);
  // To drop a table deletes its rows, and the actions of foreign keys can fail or nest too deeply.
  const children = [...kept, ...dropped].filter(({ definition }) => parentsOf(definition).length > 0);
  for (const { table } of children) {
    for (const event of skippedEvents) {
      const body = `SELECT RAISE(IGNORE);${event === "UPDATE" ? mentionOfRow(sql, table) : ""}`;
      sql.exec(`CREATE TRIGGER ${skipping(table, event)} BEFORE ${event} ON ${quoted(table)} BEGIN ${body} END`);
    }
  }
  withKeyIndexes(sql, keys, () => {
    const placeholders: string[] = [];
    for (const { table } of dropped) {
      const toTable = keys.filter(({ parent }) => parent === folded(table));
      dropTable(sql, table, toTable);
      // SQLite can't compile the actions on a table whose parent is missing.
      const referring = toTable.filter(({ child }) => child !== table);
      if (referring.length === 0) continue;
      sql.exec(`CREATE TABLE ${quoted(table)} (${placeholderFor(referring)})`);
      placeholders.push(table);
    }
    for (const table of placeholders) sql.exec(`DROP TABLE ${quoted(table)}`);
  });
  for (const { table } of kept) for (const event of skippedEvents) sql.exec(`DROP TRIGGER ${skipping(table, event)}`);
}

const skippedEvents = ["UPDATE", "DELETE"];

/** The trigger that keeps the actions of foreign keys away from the rows of a table. */
function skipping(table: string, event: string): string {
  return quoted(`raft_staged_${table}_${event}`);
}

/** @param keys those that still refer to the table. SQLite computes the new row of `SET NULL` before a trigger can skip it */
function dropTable(sql: Sql, table: string, keys: readonly ForeignKey[]): void {
  try {
    sql.exec(`DROP TABLE ${quoted(table)}`);
  } catch (error) {
    // Other errors may have ended the transaction.
    if (keys.length === 0 || !/\bSQLITE_(?:ERROR|CONSTRAINT|MISMATCH|TOOBIG)/.test(String(error))) throw error;
    sql.exec(`DROP TRIGGER IF EXISTS ${skipping(table, "DELETE")}`);
    for (const { to } of keys) deleteWithoutActions(sql, table, to);
    sql.exec(`DROP TABLE ${quoted(table)}`);
  }
}

/** Defines a table to which these keys can refer, and which refers to none. */
function placeholderFor(keys: readonly ForeignKey[]): string {
  const primary = keys.find(({ to }) => to.length === 0)?.from.map((_, at) => `raft_key_${at}`) ?? ["raft_key"];
  const unique = keys.flatMap(({ to }) => (to.length === 0 ? [] : `UNIQUE (${listed(to)})`));
  const columns = new Set([...primary, ...keys.flatMap(({ to }) => to)]);
  return [listed([...columns]), `PRIMARY KEY (${listed(primary)})`, ...unique].join(", ");
}
