/**
 * Creates, renames and drops the rows table of an ordinary FTS5 table together with it (see `search-rows.ts`).
 *
 * No trigger can watch a virtual table, so the library keeps the rows of a search in an ordinary rows table. The class
 * does not know of that table. So when it runs `CREATE`, `ALTER` or `DROP` on the search, `ClassSql` asks
 * `completionOf` for the further statements that keep the rows table and the class's triggers in step.
 */

import { rebuilding } from "../../support/sql/definitions.ts";
import { listed, quoted, readSchema, type SchemaEntry } from "../../support/sql/table-shape.ts";
import { folded } from "../../support/sql/tokens.ts";
import type { Sql } from "../../support/sql/sql.ts";
import {
  creatingIndex,
  hasOwnRows,
  hasRowsTable,
  redirected,
  rowsShapeOf,
  rowsTableOf,
  withoutRowsTable,
} from "./search-rows.ts";
import { readStatements, type Statement, tableAfter } from "../../support/sql/statement.ts";

export interface DefinitionHost {
  /** The node's database itself. Writes through this handle do not reach other nodes. */
  readonly sql: Sql;
  /** Runs a definition as it is, and records it. */
  readonly define: (text: string) => void;
}

/**
 * If the statement creates an FTS5 table that stores its own rows, returns a statement that creates it as an index of
 * its rows table. Other statements are returned unchanged.
 */
export function asIndex(statement: Statement): Statement {
  const name = virtualNameOf(statement);
  if (name === undefined) return statement;
  const entry = {
    type: "table",
    name,
    tbl_name: name,
    sql: `CREATE VIRTUAL${statement.text.slice(statement.tokens[1]?.end)}`,
  };
  return hasOwnRows(entry) ? (readStatements(creatingIndex(entry))[0] as Statement) : statement;
}

/** Call it before a definition of the class. Returns the function that completes it afterwards, or null if it needs none. */
export function completionOf(statement: Statement, host: DefinitionHost): (() => void) | null {
  const { tokens } = statement;
  const find = (name: string | undefined): SchemaEntry | undefined =>
    name === undefined ? undefined : readSchema(host.sql, name).find(({ type }) => type === "table");
  const created = virtualNameOf(statement);
  if (created !== undefined) {
    return find(created) === undefined ? () => completeCreation(find(created), host) : null;
  }
  const before = find(tableAfter("drop", statement) ?? tableAfter("alter", statement));
  if (before === undefined || !hasRowsTable(before)) return null;
  if (tokens[0]?.key === "drop") return () => completeDrop(before, host);
  // SQLite allows no other change of a virtual table.
  return () => completeRenaming(before, find(tokens.at(-1)?.value) ?? before, host);
}

function virtualNameOf({ tokens }: Statement): string | undefined {
  if (tokens[0]?.key !== "create" || tokens[1]?.key !== "virtual") return undefined;
  return tokens[tokens.findIndex(({ key }) => key === "using") - 1]?.value;
}

/**
 * Creates the rows table of a new search. During a restore that table exists already, because an export defines it
 * before the index.
 */
function completeCreation(search: SchemaEntry | undefined, host: DefinitionHost): void {
  if (search === undefined || !hasRowsTable(search)) return;
  const { name, columns } = rowsShapeOf(host.sql, search.name);
  host.define(`CREATE TABLE IF NOT EXISTS ${quoted(name)} (${listed(columns.slice(1))})`);
  redirectTriggers(search, host);
}

function completeDrop({ name }: SchemaEntry, host: DefinitionHost): void {
  host.define(`DROP TABLE IF EXISTS ${quoted(rowsTableOf(name))}`);
  // The class may create another kind of table with this name.
  changeTriggers(host, (trigger) => withoutRowsTable(trigger.text, name));
}

/** The options of a virtual table can't be changed, so the index is created again. */
function completeRenaming(before: SchemaEntry, search: SchemaEntry, host: DefinitionHost): void {
  host.define(`ALTER TABLE ${quoted(rowsTableOf(before.name))} RENAME TO ${quoted(rowsTableOf(search.name))}`);
  host.define(`DROP TABLE ${quoted(search.name)}`);
  host.define(creatingIndex(search));
  redirectTriggers(search, host);
  // With `legacy_alter_table`, triggers keep the former names.
  changeTriggers(host, (trigger) => withoutRowsTable(trigger.text, before.name));
  // The other nodes build their indexes at the end of the definitions.
  host.sql.exec(rebuilding(search.name));
}

/**
 * Makes the class's existing triggers write to the rows table of this search. A trigger can be older than the table to
 * which it writes.
 */
function redirectTriggers(search: SchemaEntry, host: DefinitionHost): void {
  changeTriggers(host, (trigger) => redirected(trigger, [folded(search.name)]).text);
}

/**
 * Rewrites the triggers with `change`. SQLite orders triggers by their age, so all triggers that are younger than a
 * changed one are created again too.
 */
function changeTriggers({ sql, define }: DefinitionHost, change: (trigger: Statement) => string): void {
  let hasChanged = false;
  for (const trigger of readSchema(sql).filter(({ type }) => type === "trigger")) {
    const text = change(readStatements(trigger.sql)[0] as Statement);
    hasChanged ||= text !== trigger.sql;
    if (!hasChanged) continue;
    define(`DROP TRIGGER ${quoted(trigger.name)}`);
    define(text);
  }
}
