/**
 * Notices a state machine without a table, whose state in variables would vanish at the next eviction.
 *
 * Only a `DROP` or a rollback takes a table away. So once a table is found, the schema is not read again before one of those.
 */

import type { TableHooks } from "../../node/contract/tables.ts";
import { isLocalName, keptResultsTable } from "../../support/sql/reserved-names.ts";
import type { Sql } from "../../support/sql/sql.ts";

export const noTable =
  "The state machine has no table after this command, and a node loses its variables whenever it is evicted. Keep the state in a table. If it needs no state, give it `tables: []`.";

export class TableCheck {
  private readonly sql: Sql;
  private isFound = false;

  constructor(sql: Sql) {
    this.sql = sql;
  }

  /** Whether the state machine has no table, although it has not said that it needs none. */
  isMissing(machine: TableHooks): boolean {
    // `exactlyOnce` adds its own table to the list.
    if (this.isFound || machine.tables?.every((name) => name === keptResultsTable) === true) return false;
    const select = "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT GLOB 'sqlite_*'";
    const tables = this.sql.exec<{ name: string }>(select).toArray();
    this.isFound = tables.some(({ name }) => name !== keptResultsTable && !isLocalName(name));
    return !this.isFound;
  }

  /** Call it when a table may be gone. */
  reset(): void {
    this.isFound = false;
  }
}
