/** Describes the tables that an operator may look at: those of the user's program, with its stored values and schedules. */

import type { TableSummary } from "../protocol/tables.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { isVirtual, machineTables, moduleOf, readSetAside, storesRows } from "../../support/sql/definitions.ts";
import { affinityOf, type ReadColumn } from "../../support/sql/exact.ts";
import { isShownName } from "../../support/sql/reserved-names.ts";
import { InvalidScan, maxExaminedRows, type OrderPart } from "./row-scan.ts";
import { quoted, readSchema, type SchemaEntry, shapeReader, type TableShape } from "../../support/sql/table-shape.ts";
import { folded } from "../../support/sql/tokens.ts";

export interface ShownColumn extends ReadColumn {
  /** As the definition spells it. `name` is the SQL that reads it. */
  readonly title: string;
  readonly type: string;
  readonly isGenerated: boolean;
}

/** An order in which SQLite can read a table without sorting. */
export interface Access {
  readonly source: string;
  readonly order: readonly OrderPart[];
}

export interface ShownTable {
  readonly name: string;
  /** A rowid that is not a column comes first. */
  readonly columns: readonly ShownColumn[];
  /** The order of the key, and then those of the indexes. */
  readonly accesses: readonly [Access, ...Access[]];
}

type ColumnRow = { name: string; type: string; hidden: number; is_required: number };
type PartRow = {
  index_name: string;
  origin: string;
  cid: number;
  name: string | null;
  coll: string;
  desc: number;
  key: number;
};

/** A count stops here, because SQLite has to read each row for it. */
const maxCounted = 1000;

export function listTables(sql: Sql): readonly TableSummary[] {
  const { entries, describe } = readShown(sql);
  const most = Math.min(maxCounted, Math.floor((4 * maxExaminedRows) / entries.length));
  return entries.map((entry) => {
    const [{ name }, kind] = [entry, kindOf(entry)];
    // The columns of a view are known only once it is compiled, which can fail.
    if (kind !== "table") return { name, kind, columns: [], rows: null, more: false };
    const { columns, accesses } = describe(entry);
    const select = `SELECT count(*) AS count FROM (SELECT 1 FROM ${accesses[0].source} LIMIT ?)`;
    const count = sql.exec<{ count: number }>(select, most + 1).toArray()[0]?.count ?? 0;
    const titles = columns.map(({ title, type }) => ({ name: title, type }));
    return { name, kind, columns: titles, rows: Math.min(count, most), more: count > most };
  });
}

/** Returns a function that finds a table. It throws an `InvalidScan` that lists the tables, unless this one has rows to show. */
export function tableFinder(sql: Sql): (name: string) => ShownTable {
  const { entries, describe } = readShown(sql);
  const byName = new Map(entries.map((entry) => [folded(entry.name), entry]));
  return (name) => {
    const entry = byName.get(folded(name));
    return entry !== undefined && kindOf(entry) === "table" ? describe(entry) : refuseTable(name, entry, entries);
  };
}

function refuseTable(name: string, entry: SchemaEntry | undefined, entries: readonly SchemaEntry[]): never {
  const tables = namesOf(entries.filter((one) => kindOf(one) === "table").map((one) => one.name));
  if (entry === undefined) {
    throw new InvalidScan(`There is no table ${JSON.stringify(name)}. The tables are: ${tables}.`);
  }
  const what = entry.type === "view" ? "a view" : "an index of another table";
  throw new InvalidScan(
    `${JSON.stringify(entry.name)} is ${what}, whose query has no bound. Query it in a dump, or read one of the tables: ${tables}.`,
  );
}

/** @throws an `InvalidScan` that lists the columns */
export function findColumn({ name, columns }: ShownTable, title: string): ShownColumn {
  const column = columns.find((one) => folded(one.title) === folded(title));
  if (column !== undefined) return column;
  const titles = namesOf(columns.map((one) => one.title));
  throw new InvalidScan(`${JSON.stringify(name)} has no column ${JSON.stringify(title)}. Its columns are: ${titles}.`);
}

function namesOf(names: readonly string[]): string {
  return names.map((name) => (/^\w+$/.test(name) ? name : JSON.stringify(name))).join(", ") || "none";
}

function readShown(sql: Sql): { entries: readonly SchemaEntry[]; describe: (entry: SchemaEntry) => ShownTable } {
  const [ordinary, schema] = [new Set(machineTables(sql)), readSchema(sql)];
  const shapeOf = shapeReader(sql, schema);
  const entries = schema
    .filter(
      (entry) => entry.type === "view" || isVirtual(entry) || (entry.type === "table" && ordinary.has(entry.name)),
    )
    .filter(({ name }) => isShownName(name))
    .concat(readSetAside(sql).flatMap((name) => readSchema(sql, name)))
    .toSorted((one, other) => (one.name < other.name ? -1 : 1));
  return { entries, describe: (entry) => describeTable(sql, entry, shapeOf) };
}

function kindOf(entry: SchemaEntry): TableSummary["kind"] {
  if (entry.type === "view") return "view";
  return isVirtual(entry) && !storesRows(entry) ? "index" : "table";
}

function describeTable(sql: Sql, entry: SchemaEntry, shapeOf: (name: string) => TableShape): ShownTable {
  const select = `SELECT name, type, hidden, "notnull" AS is_required FROM pragma_table_xinfo(?) WHERE hidden <> 1`;
  const declared = sql.exec<ColumnRow>(select, entry.name).toArray();
  const columns = declared.map(({ name, type, hidden }) => columnOf(name, type, `t.${quoted(name)}`, hidden > 0));
  return isVirtual(entry)
    ? describeVirtual(entry, columns)
    : describeOrdinary(sql, shapeOf(entry.name), declared, columns);
}

function columnOf(title: string, type: string, name: string, isGenerated = false): ShownColumn {
  return { title, type, name, affinity: affinityOf(type), isGenerated };
}

function byRowid(source: string, name: string): Access {
  return { source, order: [{ name, affinity: "numeric", collation: "", isDescending: false, mayBeNull: false }] };
}

/** A module reads whole values to measure them, and an R*Tree has no order. The tables in which they are stored do better. */
function describeVirtual({ name, sql: created }: SchemaEntry, columns: readonly ShownColumn[]): ShownTable {
  if (moduleOf(created) === "fts5") {
    const texts = columns.map((column, at) => ({ ...column, name: `t.c${at}` }));
    const accesses = [byRowid(`${quoted(`${name}_content`)} AS t`, "t.id")] as const;
    return { name, columns: [columnOf("rowid", "INTEGER", "t.id"), ...texts], accesses };
  }
  const source = `${quoted(`${name}_rowid`)} AS k CROSS JOIN ${quoted(name)} AS t ON ${columns[0]?.name} = k.rowid`;
  return { name, columns, accesses: [byRowid(source, "k.rowid")] };
}

function describeOrdinary(
  sql: Sql,
  { name, key, hasHiddenKey }: TableShape,
  declared: readonly ColumnRow[],
  columns: readonly ShownColumn[],
): ShownTable {
  const rowid = columnOf(key[0] ?? "", "INTEGER", `t.${quoted(key[0] ?? "")}`);
  const select = `SELECT i.name AS index_name, i.origin, c.cid, c.name, c.coll, c."desc", c.key
    FROM pragma_index_list(?) AS i, pragma_index_xinfo(i.name) AS c WHERE NOT i.partial ORDER BY i.name, c.seqno`;
  const indexes = Map.groupBy(sql.exec<PartRow>(select, name).toArray(), (part) => part.index_name);
  const accesses: [Access, ...Access[]] = [byRowid(`${quoted(name)} AS t NOT INDEXED`, rowid.name)];
  for (const [index, parts] of indexes) {
    // The number -1 stands for the rowid, and -2 for an expression.
    if (parts.some(({ cid }) => cid === -2)) continue;
    const isTable = parts[0]?.origin === "pk" && !hasHiddenKey;
    const order = parts
      .filter((part) => !isTable || part.key === 1)
      .map(({ cid, coll, desc }) => ({
        ...(columns[cid] ?? rowid),
        collation: ` COLLATE ${quoted(coll)}`,
        isDescending: desc === 1,
        mayBeNull: declared[cid]?.is_required === 0,
      }));
    const access = { source: `${quoted(name)} AS t INDEXED BY ${quoted(index)}`, order };
    if (isTable) accesses[0] = access;
    else if (order.length <= maxOrderParts) accesses.push(access);
  }
  return { name, columns: hasHiddenKey ? [rowid, ...columns] : columns, accesses };
}

/** A statement can have 100 parameters, and some need each part of an index twice. */
const maxOrderParts = 32;
