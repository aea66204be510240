/**
 * Reads the `CREATE` statements that travel with the rows of a move or an export.
 *
 * A wrapped class has no hook that creates its tables. So it takes those of the source.
 */

import { isVirtual, machineTables } from "../../support/sql/definitions.ts";
import { isReservedName } from "../../support/sql/reserved-names.ts";
import { readSchema, type SchemaEntry } from "../../support/sql/table-shape.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { valuesTable } from "../tables/stored-values.ts";

/** Returns the definitions of the class's tables, indexes, views and triggers, in an order in which they can run. */
export function classSchema(sql: Sql): readonly SchemaEntry[] {
  const ordinary = machineTables(sql);
  const entries = readSchema(sql).filter(
    ({ name, tbl_name: table }) => !isReservedName(name) && !isReservedName(table),
  );
  return [
    ...entries.filter(({ type, name }) => type === "table" && ordinary.includes(name)),
    ...entries.filter(isVirtual),
    ...["index", "view", "trigger"].flatMap((kind) => entries.filter(({ type }) => type === kind)),
  ];
}

/**
 * Returns the definitions for a page of this table. An export has them on the pages of the table for `storage.put`,
 * because every wrapped object has that table.
 */
export function exportedSchema(sql: Sql, table: string): { readonly schema?: readonly SchemaEntry[] } {
  return table === valuesTable ? { schema: classSchema(sql) } : {};
}
