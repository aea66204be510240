/**
 * Finds the columns whose values a trigger can see changed.
 *
 * The library's triggers note the key of each changed row, so that other nodes get that row. Suppose that the key is
 * the text `007`, and that an indexed numeric column of another table refers to it. SQLite then converts the key while
 * it looks for the referring rows, and our trigger would note the number 7. So `watched-schema.ts` refuses or specially
 * handles such columns, and `searched-keys.ts` adds no index that would cause this.
 */

import { affinityOf } from "../../support/sql/exact.ts";
import { folded } from "../../support/sql/tokens.ts";
import type { Sql } from "../../support/sql/sql.ts";

/**
 * The facts about one table that show whether keys can be converted. Names are case-folded, as SQLite compares them. A
 * position in the primary key counts from 1.
 */
export interface KeyTypes {
  /**
   * The indexed numeric columns of the table's foreign keys. `to` is the name of the parent's column, or its position
   * in the parent's primary key.
   */
  readonly references: readonly { readonly from: string; readonly parent: string; readonly to: string | number }[];
  /** The columns that keep a text of digits as text. */
  readonly texts: readonly { readonly name: string; readonly position: number }[];
}

interface Table {
  readonly name: string;
  readonly keyTypes: KeyTypes;
}

export interface ConvertedKey {
  readonly column: string;
  /** The table and the column that refer to it. */
  readonly child: string;
}

/** @param areIndexed whether to assume an index for each foreign key */
export function readKeyTypes(sql: Sql, table: string, hasParents: boolean, areIndexed = false): KeyTypes {
  const references = `SELECT c.name, c.type, k."table" AS parent, k."to" AS target, k.seq
    FROM pragma_foreign_key_list(?1) AS k, pragma_table_xinfo(?1) AS c WHERE c.name = k."from" COLLATE NOCASE
    AND (${Number(areIndexed)} OR c.pk > 0 OR c.cid IN (SELECT x.cid FROM pragma_index_list(?1) AS i, pragma_index_info(i.name) AS x))`;
  type Column = { name: string; type: string };
  const columns = sql
    .exec<Column & { pk: number }>("SELECT name, type, pk FROM pragma_table_xinfo(?)", table)
    .toArray();
  const keys = hasParents
    ? sql.exec<Column & { parent: string; target: string | null; seq: number }>(references, table).toArray()
    : [];
  return {
    // `ANY` is numeric unless its table is strict.
    references: keys
      .filter(({ type }) => !keepsText(type) || /^ANY$/i.test(type))
      .map(({ name, parent, target, seq }) => ({
        from: name,
        parent: folded(parent),
        to: target === null ? seq + 1 : folded(target),
      })),
    texts: columns.filter(({ type }) => keepsText(type)).map(({ name, pk }) => ({ name: folded(name), position: pk })),
  };
}

/**
 * When SQLite searches a numeric index for the children of a row, it converts that row's key in place. Triggers after the change
 * then see the text `007` as the number 7 (seen in workerd, 2026-12).
 */
export function convertedKeys(table: Table, all: readonly Table[]): readonly ConvertedKey[] {
  return all.flatMap((child) =>
    child.keyTypes.references.flatMap(({ from, parent, to }) => {
      if (parent !== folded(table.name)) return [];
      const column = table.keyTypes.texts.find(({ name, position }) => to === name || to === position);
      return column === undefined ? [] : { column: column.name, child: `${child.name}.${from}` };
    }),
  );
}

function keepsText(type: string): boolean {
  return affinityOf(type) !== "numeric" && /CHAR|CLOB|TEXT|BLOB|^ANY$|^$/i.test(type);
}
