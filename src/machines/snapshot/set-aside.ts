/**
 * Saves the rows that a received snapshot would erase, if its sender may never have had them.
 *
 * A node can't tell whether commands have deleted such rows, or whether a snapshot of 0.9.0 has left them out. If it kept
 * them in their table, a correct group would differ. So it moves them into a local table, where an operator can read them.
 */

import { hasTable, isVirtual, withKeyIndexes } from "../../support/sql/definitions.ts";
import { joined, maxValues } from "../../support/sql/exact.ts";
import { asidePrefix } from "../../support/sql/reserved-names.ts";
import { dropAll, hasRows, quoted, readSchema, readShape, type SchemaEntry } from "../../support/sql/table-shape.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { stagedPrefix } from "../../node/snapshot/table-staging.ts";

/** Saves the rows of a table that its staged copy lacks, or has with other values. */
export function setAside(sql: Sql, entry: SchemaEntry): void {
  let name = asidePrefix + entry.name;
  // After a rollback, a table can be set aside again.
  while (hasTable(sql, name)) name += "_";
  const save = (columns: string, condition = "1"): void =>
    void sql.exec(
      `CREATE TABLE ${quoted(name)} AS SELECT ${columns} FROM ${quoted(entry.name)} AS t WHERE ${condition}`,
    );
  if (isVirtual(entry)) save("rowid AS rowid, *");
  else saveDifference(sql, entry.name, save);
  if (!hasRows(sql, name)) sql.exec(`DROP TABLE ${quoted(name)}`);
}

export function dropSetAside(sql: Sql): void {
  dropAll(sql, [asidePrefix]);
}

/** Each plus keeps SQLite from converting a value. */
function saveDifference(sql: Sql, table: string, save: (columns: string, condition?: string) => void): void {
  const { key, columns, hasHiddenKey } = readShape(sql, table);
  const wanted = columns.length > maxValues ? "*" : columns.map((one) => `+t.${quoted(one)} AS ${quoted(one)}`).join();
  const staged = readSchema(sql, stagedPrefix + table).length > 0 ? readShape(sql, stagedPrefix + table) : null;
  if (staged === null || !columns.every((column) => staged.columns.includes(column))) return save(wanted);
  const same = [
    ...key.map((column) => `s.${quoted(column)} = +t.${quoted(column)}`),
    ...columns.map((column) => `+s.${quoted(column)} IS +t.${quoted(column)} COLLATE BINARY`),
  ];
  const isMissing = `NOT EXISTS (SELECT 1 FROM ${quoted(staged.name)} AS s WHERE ${joined(same, "AND")})`;
  // The copy of a table with foreign keys has no primary key.
  const isIndexed = hasHiddenKey || String(staged.key) === String(key);
  const searched = isIndexed ? [] : [{ child: staged.name, parent: table, from: key, to: key }];
  withKeyIndexes(sql, searched, () => save(wanted, isMissing));
}
