/**
 * Reads one table as it was at a certain moment, in the order of its key, while it continues to change.
 *
 * A snapshot or an export is sent in many pages, and commands go on changing the table in between. Copying the table
 * first would double its size. So a cut copies on write: triggers save a row into a side table before its first change,
 * and a read merges those saved rows with the unchanged ones. The cursor is a further table, with the key up to which
 * the receiver has the rows.
 */

import { type Exact, insertExact, joined, maxValues, readExact } from "./exact.ts";
import type { Value } from "./insert-rows.ts";
import type { Sql } from "./sql.ts";
import { notesTable } from "./reserved-names.ts";
import { compareKey, differs, listed, mentionOfRow, quoted, type TableShape, toRead } from "./table-shape.ts";
import { fittingRows, readSizes, sizeOfRow } from "./key-ranges.ts";

export interface CutRows {
  readonly rows: readonly (readonly Exact[])[];
  /** The approximate size of the rows. */
  readonly bytes: number;
  /** Whether these are the last rows. */
  readonly done: boolean;
}

/**
 * A table for the saved rows. It has the key and some of the other columns. A wide table needs several, because all its
 * columns and the added ones could be more than a table may have.
 */
interface Side {
  readonly table: string;
  readonly columns: readonly string[];
}

/** The prefixes of the tables and triggers that the cuts of snapshots add to the database. */
export const cutPrefixes = ["raft_cut_", "raft_cursor_"];

/** The most rows on a page. */
const maxRows = 1024;
/** A page of the database. */
const pageBytes = 4096;

/**
 * Any statement may write to the table, and the cut stays complete. A row that is inserted after the cut was opened is
 * marked as absent in the side table. Rows up to the cursor were already read, and are no longer saved. While no cut is
 * open there are no triggers, so writes cost nothing extra.
 *
 * SQLite applies the conflict clause of the statement that fires a trigger to the statements of the trigger (its
 * documentation of `CREATE TRIGGER`). So the triggers check before they write, instead of using a conflict clause of
 * their own.
 */
export class TableCut {
  private readonly sql: Sql;
  readonly shape: TableShape;
  private readonly sides: readonly Side[];
  private readonly cursor: string;
  private readonly isBare: boolean;
  private readonly prefix: string;
  /**
   * The key of the last row that the receiver has. Null if it has yet to be read from the cursor, or if the receiver
   * has no row.
   */
  private received: readonly Exact[] | null = null;
  /** About how many rows to measure for the next page. */
  private likelyRows = maxRows;

  /**
   * @param isBare whether the table does not change while it is read. Such a cut needs no triggers, and stores nothing
   * @param prefix begins the names of the tables and triggers that the cut adds to the database
   */
  constructor(sql: Sql, shape: TableShape, isBare = false, prefix = "raft_") {
    this.prefix = prefix;
    this.sql = sql;
    this.isBare = isBare;
    this.shape = shape;
    const { name, key, columns } = shape;
    const others = columns.slice(key.length);
    const most = maxValues - 1 - 2 * key.length;
    this.sides = Array.from({ length: Math.max(1, Math.ceil(others.length / most)) }, (_, at) => ({
      table: quoted(`${this.prefix}cut_${name}${at === 0 ? "" : ` (${at})`}`),
      columns: [...key, ...others.slice(at * most, (at + 1) * most)],
    }));
    this.cursor = quoted(`${this.prefix}cursor_${name}`);
  }

  /**
   * Whether the side table in the database has the columns that this class expects. A cut from a release up to 0.2.0
   * may not: those ordered each table by its primary key, and used a single side table.
   */
  get fits(): boolean {
    const { name, columns } = this.shape;
    const select = "SELECT name FROM pragma_table_info(?) WHERE name <> 'raft_absent'";
    const saved = this.sql.exec<{ name: string }>(select, `${this.prefix}cut_${name}`).toArray();
    return saved.length === this.sides[0]?.columns.length && saved.every((column, at) => column.name === columns[at]);
  }

  /** Whether changed rows are still saved. A migration drops the triggers. */
  get hasTriggers(): boolean {
    const select = "SELECT 1 FROM sqlite_schema WHERE type = 'trigger' AND name = ?";
    return this.sql.exec(select, `${this.prefix}cut_${this.shape.name}_before_delete`).toArray().length > 0;
  }

  /** About how much `open` stores: a page for each table, and the text of the triggers in pages that may be half empty. */
  get openBytes(): number {
    const text = this.triggers().reduce((sum, { body }) => sum + body.length, 0);
    return (this.sides.length + 1) * pageBytes + 2 * text;
  }

  open(): void {
    this.received = null;
    const { sql, cursor } = this;
    const { key, collations } = this.shape;
    const defined = (columns: readonly string[]): string =>
      columns.map((column, at) => quoted(column) + (collations[at] ?? "")).join(", ");
    for (const { table, columns } of this.sides) {
      sql.exec(
        `CREATE TABLE ${table} (${defined(columns)}, raft_absent NOT NULL, PRIMARY KEY (${listed(key)})) WITHOUT ROWID`,
      );
    }
    sql.exec(`CREATE TABLE ${cursor} (${defined(key)})`);
    // A replicated class first runs its statements on the leader and undoes them, while `notesTable` has rows. The
    // triggers must not run then, because `rowsWritten` would count the saved rows.
    const hasNotes = sql.exec("SELECT 1 FROM pragma_table_info(?)", notesTable).toArray().length > 0;
    const unless = hasNotes ? `WHEN NOT EXISTS (SELECT 1 FROM ${notesTable})` : "";
    for (const { name, when, body } of this.triggers(hasNotes)) {
      if (body === "") continue;
      // The triggers of other state machines must see what they see without a cut. Their nodes drop a cut that causes an error.
      const mention = hasNotes && when === "BEFORE UPDATE" ? mentionOfRow(sql, this.shape.name) : "";
      sql.exec(`CREATE TRIGGER ${name} ${when} ON ${quoted(this.shape.name)} ${unless} BEGIN ${body}${mention} END`);
    }
    // The triggers can't find the rows that `OR REPLACE` deletes here, so all are saved now. A replicated class deletes them itself.
    for (const { table, columns } of this.shape.hasHiddenConflicts && !hasNotes ? this.sides : []) {
      sql.exec(`INSERT INTO ${table} SELECT ${listed(columns)}, 0 FROM ${quoted(this.shape.name)}`);
    }
  }

  /** Returns the rows after the cursor: as many as `maxBytes` allows, but at least one if there are any. */
  read(maxBytes: number): CutRows {
    const { count, bytes, done } = this.measure(maxBytes);
    if (count === 0) return { rows: [], bytes: 0, done: true };
    this.likelyRows = Math.min(maxRows, count + Math.ceil(count / 4));
    const { shape } = this;
    const [first = [], ...others] = this.sides.map((side, at) => {
      const columns = at === 0 ? side.columns : side.columns.slice(shape.key.length);
      // A subquery renames a column such as `true`, and the platform takes an unknown name in quotes for a text.
      const wanted = columns.map((column, position) => `t.${quoted(column)} AS raft_value_${position}`);
      const read = toRead(shape, columns).map(({ affinity }, position) => ({
        name: `raft_value_${position}`,
        affinity,
      }));
      const { statement, values } = this.selection(side, wanted.join(", "));
      return readExact(this.sql, read, `FROM (${statement})`, [...values, count]);
    });
    const whole = (row: Exact[], at: number): Exact[] => row.concat(...others.map((rows) => rows[at] ?? []));
    return { rows: others.length === 0 ? first : first.map(whole), bytes, done };
  }

  /** Continues after a row that was read. */
  advance(row: readonly Exact[]): void {
    this.received = row.slice(0, this.shape.key.length);
  }

  /** Moves the cursor to where reading continues. From then on, changes of the rows before it are no longer saved. */
  save(): void {
    const { sql, shape, cursor, received } = this;
    if (received === null) return;
    sql.exec(`DELETE FROM ${cursor}`);
    insertExact(sql, { table: cursor, columns: shape.key.map(quoted), insertion: "INSERT" }, [received]);
    const values: Value[] = [];
    const isRead = compareKey(shape, "<=", received, values);
    for (const { table } of this.sides) sql.exec(`DELETE FROM ${table} WHERE ${isRead}`, ...values);
  }

  close(): void {
    for (const { name } of this.triggers()) this.sql.exec(`DROP TRIGGER IF EXISTS ${name}`);
    for (const { table } of this.sides) this.sql.exec(`DROP TABLE IF EXISTS ${table}`);
    this.sql.exec(`DROP TABLE IF EXISTS ${this.cursor}`);
  }

  /** How many of the next rows fit, and their size. */
  private measure(maxBytes: number): { count: number; bytes: number; done: boolean } {
    const sizes = this.sizes(this.likelyRows);
    const { count, bytes } = fittingRows(sizes, maxBytes);
    if (count < sizes.length) return { count, bytes, done: false };
    if (count < this.likelyRows) return { count, bytes, done: true };
    if (count === maxRows) return { count, bytes, done: false };
    this.likelyRows = maxRows;
    return this.measure(maxBytes);
  }

  /** The sizes of the next rows. */
  private sizes(limit: number): readonly number[] {
    const ofSides = this.sides.map((side) => {
      const { statement, values } = this.selection(side, sizeOfRow(side.columns, "t."));
      return readSizes(this.sql, statement, [...values, limit]);
    });
    return ofSides.reduce((sums, sizes) => sums.map((sum, at) => sum + (sizes[at] ?? 0)));
  }

  /**
   * A statement that merges unchanged rows of the table with saved rows, in the order of the key. Its last parameter is
   * their number.
   */
  private selection(side: Side, wanted: string): { readonly statement: string; readonly values: readonly Value[] } {
    const { shape } = this;
    const { name, key, collations } = shape;
    if (!this.isBare) this.received ??= readExact(this.sql, toRead(shape, key), `FROM ${this.cursor}`)[0] ?? null;
    const values: Value[] = [];
    const unread = this.received === null ? "1" : compareKey(shape, ">", this.received, values, "t.");
    const order = collations.map((collation, position) => `${position + 1}${collation}`).join(", ");
    // The key comes first, only for sorting. Its names are unique, so that no column name appears twice.
    const columns = `${key.map((column, position) => `t.${quoted(column)} AS raft_${position}`).join(", ")}, ${wanted}`;
    const present = `SELECT ${columns} FROM ${quoted(name)} AS t WHERE ${unread}`;
    if (this.isBare) return { statement: `${present} ORDER BY ${order} LIMIT ?`, values };
    const statement = `${present} AND NOT ${this.isSaved(side, "t.")}
      UNION ALL SELECT ${columns} FROM ${side.table} AS t WHERE ${unread} AND raft_absent = 0 ORDER BY ${order} LIMIT ?`;
    return { statement, values: [...values, ...values] };
  }

  private triggers(isOfClass = false): { readonly name: string; readonly when: string; readonly body: string }[] {
    const { shape } = this;
    const name = (event: string): string => quoted(`${this.prefix}cut_${shape.name}_${event}`);
    // With `OR REPLACE`, a new row may delete others that have an equal unique key.
    const inTheWay = (condition = ""): string =>
      shape.conflicts
        .map((conflict) => this.saveRow("t.", `FROM ${quoted(shape.name)} AS t WHERE ${condition}${conflict} AND`))
        .join(" ");
    // That search can fail, and the leader of a class has made it only for updates of these columns.
    const moves = isOfClass ? `(${joined([...shape.uniqueColumns].map(differs), "OR")}) AND ` : "";
    const save = `${this.saveRow("OLD.", "WHERE")} `;
    // A cascade can change the row under its new key before the triggers after the update run.
    const isKey = shape.key.map((column) => `NEW.${quoted(column)} IS NOT NULL AND `).join("");
    const markEarly = /\breferences\b/i.test(shape.definition) ? ` ${this.markNew(isKey)}` : "";
    return [
      { name: name("before_insert"), when: "BEFORE INSERT", body: shape.hasHiddenConflicts ? "" : inTheWay() },
      { name: name("after_insert"), when: "AFTER INSERT", body: this.markNew() },
      { name: name("before_update"), when: "BEFORE UPDATE", body: save + inTheWay(moves) + markEarly },
      { name: name("after_update"), when: "AFTER UPDATE", body: this.markNew() },
      { name: name("before_delete"), when: "BEFORE DELETE", body: save },
    ];
  }

  private saveRow(row: string, source: string): string {
    const save = (side: Side): string =>
      `INSERT INTO ${side.table} SELECT ${listed(side.columns, row)}, 0 ${source} ${this.isOpen(side, row)};`;
    return this.sides.map(save).join(" ");
  }

  private markNew(condition = ""): string {
    const { key } = this.shape;
    const mark = (side: Side): string =>
      `INSERT INTO ${side.table} (${listed(key)}, raft_absent) SELECT ${listed(key, "NEW.")}, 1 WHERE ${condition}${this.isOpen(side, "NEW.")};`;
    return this.sides.map(mark).join(" ");
  }

  private isOpen(side: Side, row: string): string {
    const { key } = this.shape;
    const isRead = `EXISTS (SELECT 1 FROM ${this.cursor} AS c WHERE (${listed(key, "c.")}) >= (${listed(key, row)}))`;
    return `NOT ${isRead} AND NOT ${this.isSaved(side, row)}`;
  }

  /** The plus keeps SQLite from converting the saved keys to the type of the column, for which it would read them all. */
  private isSaved(side: Side, row: string): string {
    const same = this.shape.key.map((column) => `s.${quoted(column)} = +${row}${quoted(column)}`).join(" AND ");
    return `EXISTS (SELECT 1 FROM ${side.table} AS s WHERE ${same})`;
  }
}
