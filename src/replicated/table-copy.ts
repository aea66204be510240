/** Copies the tables of a plain object while it serves, range by range, and then again what has changed. */

import { countingTables, isVirtual, machineTables, readSequences } from "../node/snapshot/definitions.ts";
import { encodePage } from "../node/snapshot/page-codec.ts";
import { quoted, readSchema, readShape, type TableShape, toRead } from "../node/snapshot/table-shape.ts";
import { type Exact, joined, readExact } from "../sql/exact.ts";
import type { Sql } from "../state-machine.ts";
import { orderedBy, rangeOf, type TablePage } from "./table-import.ts";
import { optionOf } from "./watched-schema.ts";

type Row = readonly Exact[];

/** A part of a table as it was sent. */
interface Range {
  readonly table: TableShape;
  readonly after: Row | null;
  readonly upTo: Row | null;
  /** Of its page. Null if it was not sent yet. */
  readonly digest: string | null;
}

/** A page has one row at least, and a row has 2 MB at most. */
const pageBytes = 200_000;
const pageRows = 5000;
/** Other calls come in between after this much was read. */
const breakAfterBytes = 2_000_000;

export class TableCopy {
  private readonly sql: Sql;
  private readonly copy: number;
  private readonly send: (page: TablePage) => Promise<void>;
  private ranges: readonly Range[];
  private readonly counting: readonly string[];

  /**
   * @param copy a number that is larger than that of all earlier copies
   * @param send returns when the page has taken effect
   */
  constructor(sql: Sql, copy: number, send: (page: TablePage) => Promise<void>) {
    this.sql = sql;
    this.copy = copy;
    this.send = send;
    this.ranges = tablesOf(sql).map(whole);
    this.counting = countingTables(readSchema(sql));
  }

  /** Sends what has changed since the last call, and returns the number of pages. The first call sends everything. */
  async update(): Promise<number> {
    let ranges: Range[] = [];
    let open = [...this.ranges];
    let [sent, readBytes] = [0, 0];
    for (let before = open.shift(); before !== undefined; before = open.shift()) {
      const { table } = before;
      for (let after = before.after, isOver = false; !isOver;) {
        const { rows, bytes, last } = this.read(table, after, before.upTo);
        isOver = last === null;
        const upTo = last ?? before.upTo;
        const page = this.pageOf(table, after, upTo, rows);
        const digest = digestOf(page);
        const isSame = after === before.after && isOver && digest === before.digest;
        if (!isSame) sent += 1;
        const again = isSame ? null : await this.sendRange(table, page);
        if (again !== null) {
          const isOther = (range: Range): boolean => range.table !== table;
          ranges = ranges.filter(isOther);
          open = [whole(again), ...open.filter(isOther)];
          break;
        }
        ranges.push({ table, after, upTo, digest });
        after = upTo;
        readBytes += bytes;
        if (readBytes < breakAfterBytes) continue;
        readBytes = 0;
        await new Promise((resolve) => void setTimeout(resolve, 0));
      }
    }
    this.ranges = ranges;
    return sent;
  }

  /** Returns the table in the form in which it has to be sent again from its beginning, or null. */
  private async sendRange(table: TableShape, page: TablePage): Promise<TableShape | null> {
    try {
      await this.send(page);
      return null;
    } catch (error) {
      const hasRowids = table.hasHiddenKey && String(error).includes(`has no column ${table.key[0]}.`);
      if (hasRowids) return byPrimaryKey(this.sql, table, error);
      if (!String(error).includes("UNIQUE constraint failed")) throw error;
      // A row has a unique value that an old row of a later range still has there.
      await this.send(this.pageOf(table, null, null, []));
      return table;
    }
  }

  private pageOf(
    { name, key, columns }: TableShape,
    after: Row | null,
    upTo: Row | null,
    rows: readonly Row[],
  ): TablePage {
    const bounds = [after, upTo].map((bound) => ({ table: "", columns: key, rows: bound === null ? [] : [bound] }));
    const exact = encodePage([...bounds, { table: "", columns, rows }], pageBytes);
    const page = { copy: this.copy, table: name, key, columns, exact };
    if (upTo !== null || !this.counting.includes(name)) return page;
    return { ...page, sequence: readSequences(this.sql, [name]).get(name) ?? null };
  }

  /** Reads rows in the order of their keys. `last` is the key of the last one if there are more. */
  private read(
    table: TableShape,
    after: Row | null,
    upTo: Row | null,
  ): { readonly rows: readonly Row[]; readonly bytes: number; readonly last: Row | null } {
    const { name, key, collations, columns } = table;
    const { condition, values } = rangeOf(table, after, upTo);
    const source = `FROM ${quoted(name)} ${condition} ORDER BY ${key.map((column, at) => quoted(column) + (collations[at] ?? "")).join(", ")} LIMIT ?`;
    const size = joined(
      columns.map((column) => `ifnull(octet_length(${quoted(column)}), 0)`),
      "+",
    );
    const sizes = this.sql
      .exec<{ size: number }>(`SELECT ${size} AS size ${source}`, ...values, pageRows + 1)
      .toArray();
    let [count, bytes] = [0, 0];
    for (; count < Math.min(sizes.length, pageRows) && bytes < pageBytes; count += 1) {
      bytes += (sizes[count]?.size ?? 0) + 5 * columns.length;
    }
    const rows = readExact(this.sql, toRead(table, columns), source, [...values, count]);
    return { rows, bytes, last: count < sizes.length ? (rows.at(-1)?.slice(0, key.length) ?? null) : null };
  }
}

function whole(table: TableShape): Range {
  return { table, after: null, upTo: null, digest: null };
}

/** All tables of the object's own. A replicated object derives its full-text indexes from them. */
function tablesOf(sql: Sql): readonly TableShape[] {
  const virtual = readSchema(sql).find((entry) => isVirtual(entry) && (optionOf(entry, "content") ?? "") === "");
  if (virtual !== undefined) {
    throw new Error(`The virtual table ${virtual.name} has rows of its own, which can't be moved.`);
  }
  return machineTables(sql).map((name) => readShape(sql, name));
}

/** For a table that an earlier release has created without rowids. Throws `error` if it has no primary key. */
function byPrimaryKey(sql: Sql, table: TableShape, error: unknown): TableShape {
  const select = "SELECT name FROM pragma_table_info(?) WHERE pk > 0 ORDER BY pk";
  const key = sql
    .exec<{ name: string }>(select, table.name)
    .toArray()
    .map(({ name }) => name);
  if (key.length === 0) throw error;
  return { ...orderedBy(table, key), hasHiddenKey: false, columns: [...new Set([...key, ...table.columns.slice(1)])] };
}

/** Two hashes of 32 bits (FNV-1a), which begin with different numbers. */
function digestOf({ exact: bytes = new Uint8Array(0), sequence }: TablePage): string {
  let [one, other] = [0x811c_9dc5, 0x0f1e_2d3c];
  for (const byte of bytes) {
    one = Math.imul(one ^ byte, 0x0100_0193);
    other = Math.imul(other ^ byte, 0x85eb_ca6b) ^ (other >>> 15);
  }
  return `${bytes.length} ${one >>> 0} ${other >>> 0} ${sequence}`;
}
