/**
 * Estimates `sql.databaseSize` of a plain object with the data of a class.
 *
 * The node's database also holds the Raft log, which grows when the class deletes. The platform has no `dbstat` that would tell the
 * pages of one table, so the rows are measured.
 */

import { isVirtual } from "../../support/sql/definitions.ts";
import { joined } from "../../support/sql/exact.ts";
import { isReservedName } from "../../support/sql/reserved-names.ts";
import { quoted, readSchema } from "../../support/sql/table-shape.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { valuesTable } from "./stored-values.ts";

const pageBytes = 4096;
/** The pointer, the lengths and the rowid of a usual row. */
const cellBytes = 6;
/** In an index, a longer row keeps only a part in its page, and the rest takes whole pages (SQLite's file format, section 1.6). */
const indexCell = { minBytes: 489, maxBytes: 1002 };
/** A database with at most this many rows is measured at each use. */
const fewRows = 1000;
/**
 * A larger database is measured again only when this fraction of its rows or its bytes may have changed. So a loop that
 * deletes rows until `databaseSize` is small enough takes linear time.
 */
const tolerance = 1 / 100;

type Tree = { readonly columns: readonly string[]; readonly isIndex: boolean };
type Size = { readonly rows: number; readonly bytes: number };

export class DataSize {
  private readonly sql: Sql & { readonly databaseSize: number };
  private last: (Size & { readonly changes: number; readonly storedBytes: number }) | null = null;

  /** @param sql the node's database, which has the Raft log beside the class's tables */
  constructor(sql: DataSize["sql"]) {
    this.sql = sql;
  }

  get bytes(): number {
    const { sql, last } = this;
    const changes = Number(sql.exec("SELECT total_changes() AS count").toArray()[0]?.["count"]);
    const storedBytes = sql.databaseSize;
    const isCurrent =
      last !== null &&
      last.rows > fewRows &&
      Math.abs(changes - last.changes) < tolerance * last.rows &&
      Math.abs(storedBytes - last.storedBytes) < tolerance * last.bytes;
    this.last = isCurrent ? last : { ...measure(sql), changes, storedBytes };
    return this.last.bytes;
  }
}

function measure(sql: Sql): Size {
  const total = { rows: 0, bytes: pageBytes };
  for (const entry of readSchema(sql)) {
    const { type, name } = entry;
    if (type !== "table" || isVirtual(entry) || (isReservedName(name) && name !== valuesTable)) continue;
    for (const tree of treesOf(sql, name)) {
      const { rows, bytes } = measureTree(sql, name, tree);
      // A plain object creates its table of values at the first `put`.
      if (name === valuesTable && rows === 0) continue;
      total.rows += rows;
      total.bytes += pageBytes * Math.max(1, Math.ceil(bytes / pageBytes));
    }
  }
  return total;
}

/** Returns the stored columns of a table, and those of each index. A table without rowids is the index of its primary key. */
function treesOf(sql: Sql, table: string): readonly Tree[] {
  const names = (source: string, owner: string): string[] =>
    Array.from(sql.exec<{ name: string }>(`SELECT name FROM ${source}`, owner), ({ name }) => name);
  const keyOf = (index: string): string[] => names("pragma_index_xinfo(?) WHERE name IS NOT NULL", index);
  const isIndex = keyOf(table).length > 0;
  const indexes = names(`pragma_index_list(?)${isIndex ? " WHERE origin <> 'pk'" : ""}`, table);
  return [
    { columns: names("pragma_table_xinfo(?) WHERE hidden <> 2", table), isIndex },
    ...indexes.map((index) => ({ columns: keyOf(index), isIndex: true })),
  ];
}

/** `typeof` and `octet_length` read only the header of a row, however large its values are. */
function measureTree(sql: Sql, table: string, { columns, isIndex }: Tree): Size {
  const values = columns.map(quoted).map(
    (column) => `CASE typeof(${column}) WHEN 'null' THEN 0 WHEN 'real' THEN 8
      WHEN 'integer' THEN octet_length(${column}) / 2 ELSE octet_length(${column}) END`,
  );
  const cell = joined([String(cellBytes + columns.length), ...values], "+");
  // A page holds only whole rows, unless a row is larger than the page. With `OFFSET`, SQLite computes each `cell` only once.
  const packed = (bytes: string): string => `ifnull(${pageBytes}.0 / (${pageBytes} / ${bytes}), ${bytes})`;
  const spilled = `((cell - ${indexCell.maxBytes + 1}) / ${pageBytes} + 1) * ${pageBytes}`;
  const long = `${spilled} + ${packed(`max(${indexCell.minBytes}, cell - ${spilled})`)}`;
  const bytes = isIndex
    ? `CASE WHEN cell > ${indexCell.maxBytes} THEN ${long} ELSE ${packed("cell")} END`
    : packed("cell");
  const select = `SELECT count(*) AS rows, total(${bytes}) AS bytes
    FROM (SELECT ${cell} AS cell FROM ${quoted(table)} LIMIT -1 OFFSET 0)`;
  return sql.exec<Size>(select).toArray()[0] as Size;
}
