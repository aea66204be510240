/**
 * Keeps a move or a restore from making a migrator repeat or skip migrations.
 *
 * A migrator, such as Drizzle's, lists the migrations that it has run in a table or a stored value: its "journal". A
 * move copies rows, but a `Replicated` class creates its tables itself. Suppose that the source has run three
 * migrations, and the class five. Its copied journal would say three, so the migrator would repeat two on tables that
 * have them already. So `importPages` recognizes journals by their names and columns, and fails a copy whose source is
 * at another migration.
 */

import { quoted, type TableShape } from "../../support/sql/table-shape.ts";
import type { Exact } from "../../support/sql/exact.ts";
import { tokensOf } from "../../support/sql/tokens.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { marksAfter, readMark, writeMark } from "../base/marks.ts";
import { StoredValues, valuesTable } from "../tables/stored-values.ts";

/** Describes a page of the source's journal. */
export interface JournalPage {
  readonly columns: readonly string[];
  /** The number of its rows. Null if it says nothing about the source. */
  readonly count: number | null;
  readonly isWhole: boolean;
  readonly isMove: boolean;
}

/** Such as `__drizzle_migrations`, `kysely_migration` and `schema_migrations`. */
const journalName = /^(?:_\w*|kysely_|effect_sql_|knex_|d1_|schema_)migrations?$/i;
/**
 * The journals of Drizzle, Drizzle 1.0, Kysely, Effect, Knex and workers-qb (2026-12), whose users can choose the name. The names
 * of the columns alone could be those of ordinary rows.
 */
const journalDefinitions = [
  "(id SERIAL PRIMARY KEY, hash text NOT NULL, created_at numeric)",
  "(id INTEGER PRIMARY KEY, hash text NOT NULL, created_at numeric, name text, applied_at TEXT)",
  "(name varchar(255) NOT NULL PRIMARY KEY, timestamp varchar(255) NOT NULL)",
  "(migration_id integer PRIMARY KEY NOT NULL, created_at datetime NOT NULL DEFAULT current_timestamp, name varchar(255) NOT NULL)",
  "(id integer NOT NULL PRIMARY KEY AUTOINCREMENT, name varchar(255), batch integer, migration_time datetime)",
  "(id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE, applied_at TIMESTAMP DEFAULT CURRENT_TIMESTAMP NOT NULL)",
];
/** The table or the key under which simpler migrators store one number. */
const versionName = /^_*schema_?version$/i;
/** The keys of `put` under which migrators store how far they are, such as `__sql_migrations_lastID` of durable-utils. */
const journalKey = /migrat|(?:schema|db|database|sql|table|storage)[\W_]?version/i;

/**
 * Whether the target's journal must keep its own rows, because the source's rows have another format, which a migrator
 * such as Drizzle 1.0 would not recognize. Throws an error if the source is at another migration.
 */
export function keepsJournal(sql: Sql, table: TableShape, { columns, count, isWhole, isMove }: JournalPage): boolean {
  const own = sql.exec<{ n: number }>(`SELECT count(*) AS n FROM ${quoted(table.name)}`).toArray()[0]?.n ?? 0;
  const declared = table.columns.slice(table.hasHiddenKey ? 1 : 0);
  const isOwn = isFilledByClass(sql, `journal ${table.name}`, own > 0);
  // Drizzle 1.0 adds its columns to an earlier journal, whose ids stay null and whose key stays the rowid.
  const isDrizzle = [columns, declared].every((names) => names.join().includes("id,hash,created_at"));
  const isOtherDrizzle = isDrizzle && columns.some((column) => !table.columns.includes(column));
  const keeps = isOwn && (isOtherDrizzle || declared.some((column) => !columns.includes(column)));
  if (count === null) return keeps;
  if (keeps && !isWhole) {
    throw new Error(
      `The table ${table.name} is too large for a list of migrations. Give it the same columns in both classes.`,
    );
  }
  if (!isWhole || (keeps || (isOwn && isMove) ? count === own : count >= own)) return keeps;
  throw mismatch(`number of migrations in ${table.name}`, own, count);
}

/**
 * Whether the class's own migrator has filled a journal. Rows from earlier pages of this copy must not count, so the
 * state before the first page is stored under `mark`.
 */
function isFilledByClass(sql: Sql, mark: string, isFilled: boolean): boolean {
  const first = readMark(sql, mark);
  if (first === undefined) writeMark(sql, mark, Number(isFilled));
  return isFilled && first !== 0;
}

/** Whether a migrator lists its migrations in this table. workers-qb uses a name that could also be that of ordinary rows. */
export function isJournal({ name, columns, definition }: TableShape): boolean {
  if (journalName.test(name) || (name === "migrations" && columns.join() === "id,name,applied_at")) return true;
  return journalDefinitions.map(normalizedColumns).includes(normalizedColumns(definition));
}

/** Throws an error if these rows of the source would change the schema version that a migrator has stored. */
export function requireSameVersion(
  sql: Sql,
  { name }: TableShape,
  columns: readonly string[],
  rows: readonly (readonly Exact[])[],
): void {
  const field = (row: readonly Exact[], column: string): Exact | undefined => row[columns.indexOf(column)];
  const compare = (column: string, source: number, condition: string, ...values: string[]): void => {
    const select = `SELECT max(${column} + 0) AS version FROM ${quoted(name)} WHERE ${condition}`;
    const own = sql.exec<{ version: number | null }>(select, ...values).toArray()[0]?.version ?? null;
    const isOwn = isFilledByClass(sql, `version ${name}`, own !== null);
    if (own !== null && (source < own || (isOwn && source > own))) {
      throw mismatch(`schema version in ${name}`, own, source);
    }
  };
  if (versionName.test(name) && columns.includes("version") && rows.length > 0) {
    compare("version", Math.max(...rows.map((row) => Number(field(row, "version")))), "1");
  }
  // With further columns, each tenant or document could have a version of its own.
  if (columns.filter((column) => column !== "rowid").join() !== "key,value") return;
  for (const row of rows) {
    const key = field(row, "key");
    if (typeof key === "string" && versionName.test(key)) compare("value", Number(field(row, "value")), "key = ?", key);
  }
}

/** Throws an error if `replace` changes a journal that the class has stored with `put` before the first values of a move came. */
export function withSameStoredJournals(sql: Sql, replace: () => void): void {
  if (readMark(sql, "values seen") === undefined) {
    writeMark(sql, "values seen", 1);
    for (const { key } of sql.exec<{ key: string }>(`SELECT key FROM ${valuesTable} LIMIT 10000`).toArray()) {
      if (journalKey.test(key)) writeMark(sql, `journal-key ${key}`, 1);
    }
  }
  const values = new StoredValues(sql);
  const before = marksAfter(sql, "journal-key ").map((key) => [key, progressIn(values.get(key))] as const);
  replace();
  for (const [key, own] of before) {
    const source = progressIn(values.get(key));
    if (source !== own) throw mismatch(`stored value ${JSON.stringify(key)}`, own, source);
  }
}

/** Leaves out what differs between two objects at the same migration, such as its time. */
function progressIn(value: unknown): string {
  if (value === undefined) return "missing";
  if (Array.isArray(value) || value instanceof Set || value instanceof Map) return `a list of ${[...value].length}`;
  if (typeof value !== "number" && typeof value !== "string" && typeof value !== "boolean") return "set";
  return /^\d{10,13}\b|\d:\d\d/.test(String(value)) ? "a time" : String(value);
}

function normalizedColumns(definition: string): string {
  return tokensOf(definition)
    .filter(({ depth }) => depth > 0)
    .map(({ value }) => value)
    .join(" ");
}

function mismatch(what: string, own: number | string, source: number | string): Error {
  return new Error(
    `The ${what} is ${own} in the replicated class, and ${source} in the source. ` +
      "Give both the same migrations, and let the source run them first. Otherwise the migrator would repeat or skip some.",
  );
}
