/**
 * Finds the tables that the dry run of a migration can skip.
 *
 * The leader tries the library's triggers and a snapshot on a class's tables, because some definitions make them fail.
 * With many tables, that takes longer than the migration. Most tables have nothing that could fail.
 */

import type { WatchedSchema, WatchedTable } from "./watched-schema.ts";

const manyTables = 10;
/** Far below the sizes at which the library's statements reach a limit of the platform. */
const most = { columns: 50, conflicts: 10, textLength: 10_000 };

/** Returns the tables that need a trial: all if they are few or have a full-text index. */
export function tablesToTry({ tables, searches }: WatchedSchema): readonly WatchedTable[] {
  return tables.length < manyTables || searches.length > 0 ? tables : tables.filter((table) => !isOrdinary(table));
}

/** Whether the library's statements for it are short, and SQLite computes nothing from its rows. */
function isOrdinary({ name, columns, conflicts, definition, indexes }: WatchedTable): boolean {
  const isSmall =
    columns.length <= most.columns &&
    conflicts.length <= most.conflicts &&
    name.length + definition.length <= most.textLength;
  const computes = /\b(?:check|as|conflict)\b/i.test(definition) || indexes.some((one) => !isOfColumns.test(one));
  return isSmall && /^\w+$/.test(name) && !computes;
}

/** Matches an index without an expression or a condition. */
const isOfColumns = /^[^(]*\([\w\s,"`]*\)\s*$/;
