/**
 * Tries whether a snapshot can copy the tables of a class.
 *
 * A class can create tables that work on its present nodes, but that a snapshot can't read or install. That would show
 * only when a new or lagging node needs one, and can't catch up. So after a change to a schema that its isolate has not
 * tried yet, the leader sends itself a snapshot of the definitions and the first rows, in a transaction that it undoes
 * (`requireCopies`). If that fails, so does the change.
 */

import { DefinedSnapshots } from "../../node/snapshot/defined-snapshots.ts";
import { simpleConfiguration } from "../../raft/configuration.ts";
import { dropDependents } from "../../support/sql/definitions.ts";
import { decodePage, definitionsTable } from "../../support/sql/page-codec.ts";
import { TableCut } from "../../support/sql/table-cut.ts";
import { hasRows, listed, quoted } from "../../support/sql/table-shape.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { tablesToTry } from "../tables/ordinary-tables.ts";
import type { WatchedSchema } from "../tables/watched-schema.ts";

/** Of larger tables only the first rows are copied. */
const dryRunBytes = 1_000_000;

/** Sends a real snapshot from this node to itself, and installs it. It ends with the first page that has rows. */
export function dryRunSnapshot(sql: Sql, schema: WatchedSchema): void {
  const { tables, entries } = schema;
  // SQLite compiles triggers and foreign keys only with a statement that needs them.
  const compile = (): void => {
    for (const { name, key, columns } of tables) {
      const [table, column] = [quoted(name), listed(columns.slice(-1))];
      sql.exec(`INSERT INTO ${table} (${column}) SELECT NULL WHERE 0`);
      sql.exec(`UPDATE ${table} SET (${listed(key)}) = (${listed(key)}) WHERE 0`);
      sql.exec(`DELETE FROM ${table} WHERE 0`);
    }
  };
  const tried = tablesToTry(schema);
  const hasOnlyTables = entries.every(({ type }) => type === "table" || type === "index");
  if (tried.length === 0 && tables.length > 0 && hasOnlyTables) return compile();
  const store = new DefinedSnapshots(sql);
  const snapshot = { index: 0, term: 0, timeMs: 0, configuration: simpleConfiguration([]) };
  store.openCut(
    "",
    "",
    snapshot,
    tables.map(({ name }) => name),
  );
  // `openCut` has left out the empty tables, so they are tried here.
  for (const table of tried) {
    if (hasRows(sql, table.name)) continue;
    const cut = new TableCut(sql, table);
    cut.open();
    cut.read(dryRunBytes);
  }
  compile();
  store.beginStaging("", snapshot);
  let page = store.readCut(dryRunBytes);
  while (!page.done && decodePage(page.bytes).every(({ table }) => table === definitionsTable)) {
    store.stage(page, 0);
    store.advanceCut(0);
    page = store.readCut(dryRunBytes);
  }
  store.stage({ bytes: page.bytes, done: true }, 0);
  store.closeCut();
  if (!page.done) setRowsAside(sql, schema);
  store.installStaging();
}

/** Puts empty tables in the place of the class's. To drop many rows can take long, above all if they refer to each other. */
function setRowsAside(sql: Sql, { entries, tables }: WatchedSchema): void {
  dropDependents(sql, entries);
  for (const { type, name } of entries) if (type === "index") sql.exec(`DROP INDEX ${quoted(name)}`);
  for (const { name, number } of tables) sql.exec(`ALTER TABLE ${quoted(name)} RENAME TO raft_watch_aside_${number}`);
  for (const { name, definition, indexes } of tables) {
    for (const statement of [`CREATE TABLE ${quoted(name)} ${definition}`, ...indexes]) sql.exec(statement);
  }
}
