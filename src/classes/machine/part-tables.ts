/**
 * Creates the tables for schedules, effects, connections, long records and imports when the first of them gets a row.
 *
 * Most objects use none of these parts. So each part gets a `PartTables` in place of the database. Until the first
 * `INSERT`, it only remembers their `CREATE` statements, and returns no rows for any query.
 */

import type { Value } from "../../support/sql/insert-rows.ts";
import { emptyCursor, type Sql, type SqlCursor, type SqlRow } from "../../support/sql/sql.ts";

const names = ["attendance", "effects", "imports", "messages", "pieces", "presence", "schedules", "targets"].map(
  (name) => `replicated_${name}`,
);
const anyName = new RegExp(names.join("|"));

export function isPartTable(name: string): boolean {
  return names.includes(name);
}

export function namesPartTable({ statement }: { readonly statement: string }): boolean {
  return anyName.test(statement);
}

/**
 * The database for statements about these tables alone. Their creation is not in the log, and a node that 0.2.0 has
 * created has them from its start. So one node can have them empty while another has none.
 */
export class PartTables implements Sql {
  /** Whether the tables are created. `ClassMachine` restores this flag when a transaction is undone. */
  exist: boolean;
  /**
   * Whether they were created, if only in a transaction that was undone. The leader then creates them before its next
   * batch, because undoing a `CREATE` within a call aborts the open cursors of the class.
   */
  areNeeded = false;
  private readonly definitions: string[] = [];
  private readonly sql: Sql;
  private readonly recorded: Sql;

  constructor(sql: Sql, recorded: Sql) {
    this.sql = sql;
    this.recorded = recorded;
    this.exist = sql.exec("SELECT 1 FROM sqlite_schema WHERE name = 'replicated_schedules'").toArray().length > 0;
  }

  exec<Row extends SqlRow>(statement: string, ...values: Value[]): SqlCursor<Row> {
    if (statement.startsWith("INSERT")) this.create();
    if (this.exist) return this.recorded.exec(statement, ...values);
    if (statement.startsWith("CREATE")) this.definitions.push(statement);
    return emptyCursor();
  }

  create(): void {
    if (this.exist) return;
    this.areNeeded = true;
    for (const definition of this.definitions) this.sql.exec(definition);
    this.exist = true;
  }

  /** The names of those that have rows. */
  filled(): readonly string[] {
    return names.filter((name) => this.exec(`SELECT 1 FROM ${name} LIMIT 1`).toArray().length > 0);
  }
}
