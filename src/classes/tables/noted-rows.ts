/**
 * Reads the rows whose keys the triggers have noted, as edits for the other nodes.
 *
 * A note has the table and the key of a row, and whether it was added, removed or updated. One row can have many notes.
 * So when the method has ended, the notes are grouped by key, and each row is read once as it is then.
 */

import { notesTable } from "../../support/sql/reserved-names.ts";
import { compareKey, listed, quoted, toRead } from "../../support/sql/table-shape.ts";
import { type Exact, joined, maxValues, readExact, streamExact, sizeOf } from "../../support/sql/exact.ts";
import type { Value } from "../../support/sql/insert-rows.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import { type Change, maxChangeBytes, maxChangedValues } from "./write-set-recorder.ts";
import { ChangeList, type TableEdits } from "./row-edits.ts";
import { noted, type WatchedSchema, type WatchedTable } from "./watched-schema.ts";

/** Up to so many notes, JavaScript groups them faster than SQLite sets up its temporary tables. */
const fewNotes = 100;
/** New rows are encoded as statements whenever they have more values than this, because those take far less memory. */
const manyValues = 10_000;

interface Note {
  readonly key: readonly Exact[];
  readonly what: readonly string[];
}

/**
 * Returns null if the rows are too large.
 *
 * @param count the number of notes
 * @param mayReplace whether a new row may have replaced one with its key
 */
export function readEdits(
  sql: Sql,
  { tables }: WatchedSchema,
  count: number,
  mayReplace: boolean,
): readonly TableEdits[] | null {
  const select = `SELECT ${count > fewNotes ? "DISTINCT" : ""} number FROM ${notesTable}`;
  const numbers =
    tables.length === 1
      ? [0]
      : sql
          .exec(select)
          .toArray()
          .map((row) => row["number"]);
  const all: TableEdits[] = [];
  let [bytes, values] = [0, 0];
  for (const table of tables.filter(({ number }) => numbers.includes(number))) {
    const edits: TableEdits = { table, deleted: [], columns: table.columns, inserted: [], updated: [] };
    all.push(edits);
    if (count > fewNotes && !keysFit(sql, table)) return null;
    const notes = readNotes(sql, table, count);
    const added = notes.filter(({ what }) => what.includes(noted.added)).length;
    values += added * table.columns.length;
    if (values > maxChangedValues) return null;
    if (added > 0) bytes += addInserts(sql, edits, maxChangeBytes - bytes, values > manyValues);
    const updates = new ChangeList(edits.updated);
    for (const note of notes) {
      const edited = addEdit(sql, edits, updates, note, mayReplace);
      bytes += edited.reduce<number>((sum, value) => sum + sizeOf(value) + 2, 0);
      values += edited.length;
      if (bytes + updates.textLength > maxChangeBytes || values > maxChangedValues) return null;
    }
    bytes += updates.textLength;
  }
  return all;
}

function keysFit(sql: Sql, { number, key }: WatchedTable): boolean {
  const names = key.map((_, at) => `k${at}`);
  const size = joined(
    names.map((name) => `ifnull(octet_length(${name}), 0)`),
    "+",
  );
  const select = `SELECT total(${size}) AS bytes, count(*) AS keys FROM (SELECT DISTINCT ${names.join(", ")} FROM ${notesTable} WHERE number = ?)`;
  const [found] = sql.exec<{ bytes: number; keys: number }>(select, number).toArray();
  return found !== undefined && found.bytes <= maxChangeBytes && found.keys * key.length <= maxChangedValues;
}

/** Returns what has happened to each key of a table. `count` is the number of notes over all tables. */
function readNotes(sql: Sql, table: WatchedTable, count: number): readonly Note[] {
  const keys = toRead(table, table.key).map(({ affinity }, at) => ({ name: `k${at}`, affinity }));
  const read = (what: string, end: string): Exact[][] =>
    readExact(sql, [{ name: what, affinity: "other" }, ...keys], `FROM ${notesTable} WHERE number = ? ${end}`, [
      table.number,
    ]);
  // Only numbers are grouped in JavaScript. Other keys can be equal for SQLite alone, as under `COLLATE NOCASE`.
  const mayBeNumbers = keys.length === 1 && keys[0]?.affinity === "numeric";
  const all = count <= fewNotes && mayBeNumbers ? read("what", "") : null;
  if (all?.every(([, key]) => typeof key === "number") === true) {
    const byKey = Map.groupBy(all, ([, key = null]) => key);
    return Array.from(byKey, ([key, notes]) => ({ key: [key], what: notes.map(([what]) => what as string) }));
  }
  const groups = table.collations.map((collation, at) => `k${at}${collation}`).join(", ");
  const grouped = read("group_concat(DISTINCT what)", `GROUP BY ${groups}`);
  const lists = new BoundedMap<string, readonly string[]>(fewNotes);
  const listOf = (what: string): readonly string[] => lists.ensure(what, () => what.split(","));
  return grouped.map((row) => ({ key: row.slice(1), what: listOf(row[0] as string) }));
}

/** Reads all new rows with one statement, unless they have more than `maxBytes`. Returns their size. */
function addInserts(sql: Sql, edits: TableEdits, maxBytes: number, areMany: boolean): number {
  const { table, inserted } = edits;
  const { name, number, key, collations, columns } = table;
  const keys = key.map((column, at) => quoted(column) + (collations[at] ?? "")).join(", ");
  const added = `SELECT ${collations.map((collation, at) => `k${at}${collation}`).join(", ")} FROM ${notesTable} WHERE number = ${number} AND what = '${noted.added}'`;
  // For a key of one column, SQLite picks an index only by the collation on the left of `IN`. For a key of several
  // columns, a collation on the left would rule out all indexes.
  const source = `FROM ${quoted(name)} WHERE (${key.length === 1 ? keys : listed(key)}) IN (${added})`;
  const size = joined(
    columns.map((column) => `ifnull(octet_length(${quoted(column)}), 0)`),
    "+",
  );
  const [measured] = sql.exec<{ bytes: number }>(`SELECT total(${size}) AS bytes ${source}`).toArray();
  const bytes = measured?.bytes ?? 0;
  if (bytes > maxBytes) return bytes;
  const rows = (areMany ? streamExact : readExact)(sql, toRead(table, columns), `${source} ORDER BY ${keys}`);
  const bulk = { rows: 0, changes: [] as Change[] };
  const list = new ChangeList(bulk.changes);
  for (const row of rows) {
    inserted.push(row);
    if (inserted.length * columns.length <= manyValues) continue;
    bulk.rows += inserted.length;
    list.insert(edits, inserted.splice(0));
  }
  edits.bulk = bulk;
  return bytes;
}

/** Adds what else has happened to a key. Returns the values that this has added. */
function addEdit(
  sql: Sql,
  edits: TableEdits,
  updates: ChangeList,
  { key, what }: Note,
  mayReplace: boolean,
): readonly Exact[] {
  const { table } = edits;
  const read = (columns: readonly string[]): Exact[] | undefined => {
    const values: Value[] = [];
    const source = `FROM ${quoted(table.name)} WHERE ${compareKey(table, "=", key, values)}`;
    return readExact(sql, toRead(table, columns), source, values)[0];
  };
  const columns = table.looseColumns.filter((_, at) => what.some((digits) => digits[at] === "1"));
  const isRemoved = what.includes(noted.removed);
  if (what.includes(noted.added)) {
    if (!isRemoved && !mayReplace) return [];
    edits.deleted.push(key);
    return key;
  }
  // One statement can't have so many values.
  if (!isRemoved && columns.length + key.length > maxValues) {
    const row = read(table.columns);
    edits.deleted.push(key);
    if (row !== undefined) edits.inserted.push(row);
    return row ?? key;
  }
  const values = isRemoved ? undefined : read(columns.length > 0 ? columns : table.key);
  if (values === undefined) edits.deleted.push(key);
  else if (columns.length > 0) updates.update(table, key, columns, values);
  else return [];
  return [...key, ...(values ?? [])];
}
