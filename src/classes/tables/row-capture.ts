/**
 * Finds the rows that statements change, whatever computes them, and records them for the other nodes.
 *
 * Only the leader runs a user's method that writes. Suppose that it executes `UPDATE seats SET code = random() WHERE id
 * = 7`. If the log had that statement, each node would store another code. So triggers write the key of each changed
 * row into a side table. Such an entry is a "note". When the method has ended, `record` reads the noted rows, and adds
 * statements that store exactly these values to the command's record.
 *
 * Because of the triggers, statements behave as SQLite's do on tables with triggers. That can change the order in which
 * an `UPDATE` visits rows, undo all rows of a statement that fails on a type or in a cascade, and affect `REPLACE` in a
 * table that refers to itself. Unlike in SQLite, no cascade of `DROP TABLE` runs the triggers of that table.
 */

import { keyIndexes, readSequences, settingSequence } from "../../support/sql/definitions.ts";
import { creatingNotes, exportPrefix, notesTable, triggerPrefix } from "../../support/sql/reserved-names.ts";
import { cutPrefixes } from "../../support/sql/table-cut.ts";
import { listed, quoted } from "../../support/sql/table-shape.ts";
import type { Value } from "../../support/sql/insert-rows.ts";
import { folded } from "../../support/sql/tokens.ts";
import type { Sql, SqlRow } from "../../support/sql/sql.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import { failureOf } from "../base/replicated-class.ts";
import type { Frame } from "../../support/sql/pragmas.ts";
import { finalState } from "./final-state.ts";
import { createFence } from "./fence.ts";
import { LastWrite } from "./last-write.ts";
import { readEdits } from "./noted-rows.ts";
import { tablesToTry } from "./ordinary-tables.ts";
import { changedBy, replacedUnseen } from "./reach.ts";
import {
  bytesPerChange,
  type Change,
  changeOf,
  endsDefinitions,
  maxChangeBytes,
  maxChangedRows,
  type WriteSetRecorder,
  repeat,
  tooManyRows,
  WroteTooMuch,
} from "./write-set-recorder.ts";
import { repeatable, statementsMark, type Written } from "./repeatable.ts";
import { countInserted, statementsOf, type TableEdits, withoutChecks, withoutTriggers } from "./row-edits.ts";
import { withSamples } from "./samples.ts";
import { buildSearch, hasPartialSearch, isFollowed } from "./search-building.ts";
import { keysToIndex, minIndexedRows } from "./searched-keys.ts";
import { mayVary, readStatements, replaces, type Statement } from "../../support/sql/statement.ts";
import {
  noted,
  readWatchedSchema,
  refuseConvertedKeys,
  triggersOn,
  type WatchedSchema,
  type WatchedTable,
} from "./watched-schema.ts";

/** The writes of the class that `record` has not yet turned into changes for the log. */
interface Open {
  /** The counter of each table with `AUTOINCREMENT` before these writes. */
  readonly sequences: ReadonlyMap<string, string | null>;
  /** The number of rows in the table of notes. The first row is only a switch: the triggers work while it exists. */
  readonly notes: number;
  /** The latest statement, linked to the earlier ones. They are kept in case the rows are too many for the log. */
  readonly last: Written | null;
  /**
   * The size that these statements would have in the log. Beyond `maxChangeBytes` they can't take the place of the
   * rows, so they are no longer kept.
   */
  readonly bytes: number;
  /**
   * The latest SQL texts that `bytes` includes. A loop repeats one text with other bindings, and the log has it only
   * once. So it is counted once, and its statements share the copy in this map.
   */
  readonly texts: BoundedMap<string, string>;
  /**
   * Whether a statement may have used `REPLACE`, so that a new row may have replaced one with its key. The other nodes
   * must then delete each new key before they insert it. A trigger can't find out whether that has happened, because
   * SQLite computes the rowid once for the triggers before an insert, and again for the row.
   */
  readonly mayReplace: boolean;
}

/** What the class does to a database that had none of its definitions. */
export interface History {
  /** The length of the record at its beginning. */
  readonly from: number;
  /** The changes of the class. The others in the record are the library's, such as stored values. */
  readonly changes: Set<Change>;
  definitions: number;
}

/** From this many definitions on, the log gets the outcome of a history (`finalState`), so its writes need no notes. */
const manyDefinitions = 30;

export function isLong(history: History | null): boolean {
  return history !== null && history.definitions >= manyDefinitions;
}

/**
 * One `DELETE` can change a million rows, and is far shorter than their keys. So beyond this many notes, the log gets
 * the statements in place of the rows, provided that they do the same on every node (`repeatable`).
 */
const manyNotes = 10_000;
/** The assumed size of a noted row that has not been read yet. */
const usualRowBytes = 200;
const maxTexts = 64;
const maxRowid = String(2n ** 63n - 1n);
/**
 * SQLite reports a table with `AUTOINCREMENT` that has run out of rowids as a full disk. `isOutOfRowids` tells the two
 * apart, but by then the failed statement is undone. So any rowid from this one on counts as exhausted, because one
 * statement can count from here to the last rowid, with rows that it ignores or deletes again.
 */
const highRowid = 2n ** 63n - 2n ** 32n;
const lastRowidMark = "raft_has_the_last_rowid";

/**
 * The notes are rows of a table, so a statement or a transaction that SQLite undoes loses its notes too. `record` reads
 * the rows with the noted keys as they are at the end, however often they have changed. This class knows nothing of
 * methods. Its owner only has to call `save` at the start of each transaction, so that the fields here are undone with
 * it.
 */
export class RowCapture {
  /**
   * Whether the class has had a virtual table, such as a full-text index (a "search"), if only in a transaction that
   * was undone. `Runner` then needs an extra step to undo a transaction.
   */
  hasHadSearches = false;
  /** How many records have statements in place of rows. The leader must repeat such a record before it proposes it. */
  statementRecords = 0;
  readonly lastWrite: LastWrite;
  /** Null unless the steps of a migration are running that may be replaced by their outcome. */
  history: History | null = null;
  private readonly sql: Sql;
  private readonly recorder: WriteSetRecorder;
  /** The tables of the class as they were last read. Null after a definition, which our triggers may no longer fit. */
  private watched: WatchedSchema | null = null;
  /**
   * During a migration, the only tables that have the library's triggers; otherwise null. Each definition removes all triggers,
   * and to create them all again each time would take a long history of migrations many seconds.
   */
  private only: readonly WatchedTable[] | null = null;
  private open: Open | null = null;
  /**
   * Whether the tables have the triggers that write notes. Only a leader needs those, so a node creates them when it
   * first leads. Null until this is decided after a start: the triggers then stay as they were found.
   */
  private isNoting: boolean | null = null;

  /** @param sql the node's database itself, whose statements do not enter the record */
  constructor(sql: Sql, recorder: WriteSetRecorder) {
    this.sql = sql;
    this.recorder = recorder;
    createFence(sql);
    this.lastWrite = new LastWrite(sql);
    recorder.beforeWrite = () => this.lastWrite.hold();
    // Even the first query must not find the rows that a snapshot or 0.10.0 has indexed.
    if (hasPartialSearch(sql)) this.watch();
  }

  /** Call it before code of the class may write, outside of a transaction that is undone. Returns whether it has created anything. */
  startNoting(): boolean {
    if (this.isNoting === true) return false;
    const countDefinitions = (): number => this.sql.exec("SELECT 1 FROM sqlite_schema").toArray().length;
    const before = countDefinitions();
    this.sql.exec(creatingNotes);
    this.lastWrite.createTable();
    this.isNoting = true;
    this.watched = null;
    this.watch();
    return countDefinitions() !== before;
  }

  /** Call it before the statements that 0.2.0 has left in the log, outside of a transaction that is undone. */
  stopNoting(): void {
    if (this.isNoting === false) return;
    this.isNoting = false;
    this.watched = null;
    this.watch();
  }

  /** Returns the tables of the class, and outside of a migration creates their triggers if these are missing. */
  watch(): WatchedSchema {
    if (this.watched !== null) return this.watched;
    const schema = readWatchedSchema(this.sql);
    if (this.only === null) this.watchAll(schema);
    this.hasHadSearches ||= schema.searches.length > 0;
    this.watched = schema;
    return schema;
  }

  /** A text that changes with each write. Compare two of them to learn whether the class has written in between. */
  get mark(): string {
    return `${this.recorder.length} ${this.open?.notes ?? 1}`;
  }

  /** A rough size of the writes that are not recorded yet. */
  get openBytes(): number {
    return this.open === null ? 0 : this.open.bytes + this.open.notes * usualRowBytes;
  }

  /** Whether the transaction has survived the failure of a write. */
  get isIntact(): boolean {
    return this.open !== null && this.sql.exec(`SELECT 1 FROM ${notesTable} LIMIT 1`).toArray().length > 0;
  }

  /**
   * Whether a change has failed because a table has had the last rowid, which SQLite reports as a full disk. Call it in a
   * transaction that is undone.
   */
  isOutOfRowids(change: Change): boolean {
    const { counting, tables } = this.watch();
    if ([...readSequences(this.sql, counting).values()].some((last) => BigInt(last ?? 0) >= highRowid)) return true;
    const counted = tables.filter(({ name }) => counting.includes(name));
    if (counted.length === 0) return false;
    try {
      for (const { name, number, key } of counted) {
        const hasHigh = `SELECT 1 FROM ${quoted(name)} WHERE ${listed(key)} >= ${highRowid} LIMIT 1`;
        if (this.sql.exec(hasHigh).toArray().length > 0) return true;
        // The failed statement can have used such a rowid itself, even without storing its row.
        for (const event of ["INSERT", "UPDATE"]) {
          this.sql.exec(`CREATE TRIGGER raft_watch_last_${number}_${event} BEFORE ${event} ON ${quoted(name)}
            WHEN ${listed(key, "NEW.")} >= ${highRowid} BEGIN SELECT RAISE(ABORT, '${lastRowidMark}'); END`);
        }
      }
      repeat([change], this.sql);
      return false;
    } catch (error) {
      return String(error).includes(lastRowidMark);
    }
  }

  /** Call it when a transaction begins. Returns the function to call if the transaction is undone. */
  save(): () => void {
    const { watched, only, open, recorder } = this;
    const { length } = recorder;
    return () => {
      Object.assign(this, { watched, only, open });
      recorder.undoTo(length);
    };
  }

  /**
   * Runs a statement that changes rows. Returns the result of `run`, and how many rows of notes it has written.
   *
   * @param change the same statement with its bindings; null if it would do something else on another node
   */
  write<Result>(statement: Statement, change: Change | null, run: () => Result): readonly [Result, number] {
    const schema = this.watchFor(statement, true);
    const open = this.open ?? this.begin();
    // Without notes, only this shows that the class has written, and how much.
    if (isLong(this.history)) this.add(change ?? changeOf(statement.text));
    if (isLong(this.history) && this.recorder.bytes > maxChangeBytes) throw new WroteTooMuch();
    if (open.bytes > maxChangeBytes && open.notes > maxChangedRows) throw new WroteTooMuch();
    const listedTables = replacedUnseen(statement, schema);
    for (const table of listedTables) this.listKeys(table);
    this.lastWrite.restore(schema.hasVaryingCode || mayVary(statement.tokens));
    const count = (succeeded: boolean): number => {
      this.lastWrite.written();
      const own = this.lastNote();
      for (const table of listedTables) this.noteMissing(table);
      const notes = listedTables.length === 0 ? own : this.lastNote();
      const isRelevant = succeeded || notes > open.notes;
      const [shared, addedBytes] = succeeded && change !== null ? withSharedText(change, open.texts) : [null, 0];
      const bytes = open.bytes + addedBytes;
      const isKept = shared !== null && bytes <= maxChangeBytes;
      const written = isKept ? { change: shared, before: open.last } : { change: null, before: null };
      const mayReplace = open.mayReplace || schema.hasReplacements || replaces(statement.tokens);
      this.open = { ...open, notes, last: isRelevant ? written : open.last, bytes, mayReplace };
      return own - open.notes;
    };
    let result: Result;
    try {
      result = run();
    } catch (error) {
      count(false);
      throw error;
    }
    return [result, count(true)];
  }

  /** Runs a statement that changes definitions, which every node repeats. */
  define<Result>({ text, tokens }: Statement, values: readonly Value[], frame: Frame, run: () => Result): Result {
    // Each definition records the rows before it, and the limits of rows apply to each such part. So the total is
    // checked here.
    if (this.recorder.bytes > maxChangeBytes) throw new WroteTooMuch("It");
    this.lastWrite.hold();
    this.record(false);
    this.hasHadSearches ||= tokens[1]?.key === "virtual";
    const change = changeOf(text, values);
    // It deletes the rows first, and so runs the actions of foreign keys. No triggers note what those do.
    const schema = tokens[0]?.key === "drop" && tokens[1]?.key === "table" ? this.watch() : null;
    const framed = [...frame.before.map((one) => changeOf(one)), change, ...frame.after.map((one) => changeOf(one))];
    const changes = schema === null ? framed : withoutTriggers(framed, schema, false);
    const position = changes.indexOf(change);
    this.unwatch();
    repeat(changes.slice(0, position), this.sql);
    try {
      const result = run();
      for (const one of schema === null ? changes : withoutChecks(changes, schema)) this.add(one);
      if (this.history !== null) this.history.definitions += 1;
      return result;
    } finally {
      repeat(changes.slice(position + 1), this.sql);
    }
  }

  /** Runs statements of the library that change definitions. Every node repeats them, and no trigger notes their rows. */
  redefine(work: (recorded: Sql) => void): void {
    this.lastWrite.hold();
    this.record(false);
    this.unwatch();
    const [recorded, { length }] = [this.recorder.watch(this.sql), this.recorder];
    work({
      exec: <Row extends SqlRow>(text: string, ...values: Value[]) => {
        try {
          return recorded.exec<Row>(text, ...values);
        } catch (error) {
          // A write that ends with `FAIL` keeps its changes.
          const isWrite = readStatements(text)[0]?.kind === "write";
          if (isWrite) this.recorder.add({ ...changeOf(text, values), failure: failureOf(error) });
          throw error;
        }
      },
    });
    for (const change of this.recorder.since(length)) this.history?.changes.add(change);
  }

  /** Replaces the changes of the class in the record by the statements that create and fill its present tables. */
  condense({ from, changes }: History): void {
    const { recorder } = this;
    const ofLibrary = recorder.since(from).filter((change) => !changes.has(change));
    recorder.undoTo(from);
    for (const change of [...finalState(this.sql, this.watch()), ...ofLibrary]) recorder.add(change);
  }

  /**
   * Records what has changed since the last call. Returns the tables that may have changed.
   *
   * @param indexes whether full-text indexes follow the rows. After a migration they are built anew
   */
  record(indexes: boolean): readonly WatchedTable[] {
    const { open, sql } = this;
    if (open === null) return [];
    const schema = this.watch();
    const statements = (takesDates: boolean): readonly Change[] | null =>
      (indexes && schema.searches.length > 0) || this.mayHaveDrawnRowids(schema)
        ? null
        : repeatable(open.last, schema, takesDates);
    const instead = open.notes > manyNotes ? statements(false) : null;
    const edits =
      instead !== null || open.notes > maxChangedRows ? null : readEdits(sql, schema, open.notes, open.mayReplace);
    const changes =
      edits === null
        ? (instead ?? statements(true))
        : [...this.storing(edits, schema, indexes), ...this.sequences(open, edits)];
    if (changes === null && open.bytes > maxChangeBytes) throw new WroteTooMuch();
    if (changes === null) throw tooManyRows();
    if (edits === null) this.statementRecords += 1;
    const checked = edits === null ? withSamples(changes, sql, schema, open.notes) : changes;
    for (const change of checked) this.add(change);
    sql.exec(`DELETE FROM ${notesTable}`);
    this.open = null;
    return edits?.map(({ table }) => table) ?? schema.tables;
  }

  /** Makes these edits without the triggers and foreign keys of the class, and records them. */
  edit(edits: TableEdits, more: readonly Change[]): void {
    const changes = [...statementsOf([edits], this.watch(), true), ...more];
    this.repeat(changes);
    for (const change of changes) this.recorder.add(change);
  }

  /** Repeats the changes of a command. */
  repeat(changes: readonly Change[]): void {
    if (changes.some(({ statement }) => statement === statementsMark)) this.startNoting();
    const { hasForeignKeys } = this.watch();
    if (this.only !== null) for (const text of new Set(changes.map((one) => one.statement))) this.watchWrites(text);
    try {
      repeat(changes, this.sql);
    } catch (error) {
      if (hasForeignKeys) this.sql.exec("PRAGMA defer_foreign_keys = OFF");
      throw error;
    }
  }

  /** Repeats the changes of a command whose calls have run definitions, in the same steps as its leader. */
  repeatDefining(changes: readonly Change[]): void {
    const end = changes.findIndex(endsDefinitions);
    if (end < 0) return this.repeat(changes);
    this.repeatMigration(changes.slice(0, end));
    this.repeatDefining(changes.slice(end + 1));
  }

  /**
   * Repeats the changes of a migration, between which the triggers must follow the definitions.
   *
   * @param isTrial whether the transaction will be undone. Most tables then get their triggers only with a write
   */
  repeatMigration(changes: readonly Change[], isTrial = false): void {
    if (changes.some(({ statement }) => statement === statementsMark)) this.startNoting();
    const { sql } = this;
    try {
      for (const [at, change] of changes.entries()) {
        const isWatched = change.statement === changes[at - 1]?.statement && this.watched !== null;
        for (const statement of readStatements(change.statement)) {
          if (statement.kind === "define") this.unwatch();
          else if (statement.kind === "write" && !isWatched) this.watchFor(statement);
        }
        try {
          repeat([change], sql);
        } catch (error) {
          // In 0.2.0 a constructor added its columns past the log, so the leader can have lacked one that this node has.
          const addsColumn = /^alter\b.*\badd\b/is.test(change.statement);
          if (!addsColumn || !String(error).includes("duplicate column name")) throw error;
        }
      }
    } finally {
      sql.exec("PRAGMA defer_foreign_keys = OFF");
      sql.exec("PRAGMA legacy_alter_table = OFF");
    }
    const schema = this.watch();
    const tried = isTrial ? tablesToTry(schema) : schema.tables;
    if (tried.length === schema.tables.length) this.watchAll(schema, true);
    else this.watchTables(tried, schema);
  }

  /**
   * Returns the statements that store these edits. They change a row's unique values by deleting and inserting it, and
   * SQLite then searches the rows that refer to it, which the class's own statement did not need. Without an index each
   * search reads a whole table. So for many rows, the statements create temporary indexes on the foreign keys.
   */
  private storing(edits: readonly TableEdits[], schema: WatchedSchema, indexes: boolean): readonly Change[] {
    const changes = statementsOf(edits, schema, indexes);
    const large = edits.filter((one) => countInserted(one) >= minIndexedRows).map(({ table }) => table);
    if (large.length === 0 || edits.every((one) => one.deleted.length === 0 || countInserted(one) === 0)) {
      return changes;
    }
    const changing = edits.map(({ table }) => table);
    const { before, after } = keyIndexes(this.sql, keysToIndex(this.sql, large, schema, changing));
    return [...before.map((one) => changeOf(one)), ...changes, ...after.map((one) => changeOf(one))];
  }

  /** @param isMigrated whether the rows may have changed without their full-text indexes */
  private watchAll(schema: WatchedSchema, isMigrated = false): void {
    const all = (notes: boolean): readonly string[] =>
      schema.tables.flatMap((table) => triggersOn(this.sql, table, schema, notes));
    const wanted = all(this.isNoting === true);
    const own = this.triggers([triggerPrefix]).filter(({ name }) => !name.startsWith(exportPrefix));
    const present = own.map(({ text }) => text);
    // A leader that wakes finds its triggers before it knows that it leads.
    if (present.join() !== wanted.join() && (this.isNoting !== null || present.join() !== all(true).join())) {
      this.dropTriggers(own);
      for (const trigger of wanted) this.sql.exec(trigger);
    }
    for (const rule of schema.rules) if (isMigrated || !isFollowed(rule, present)) buildSearch(this.sql, rule);
    this.only = null;
  }

  /** Like `watch`, and creates the triggers that this statement needs. */
  private watchFor(statement: Statement, isOfClass = false): WatchedSchema {
    const schema = this.watch();
    const { only } = this;
    if (only === null) return schema;
    const changed = changedBy(statement, schema).filter((table) => !only.includes(table));
    // The end of a migration may no longer have these definitions.
    if (isOfClass) for (const table of changed) refuseConvertedKeys(table, schema);
    const isIndexed = ({ name }: WatchedTable): boolean => schema.rules.some(({ content }) => content === folded(name));
    this.watchTables(isLong(this.history) ? changed.filter(isIndexed) : changed, schema);
    return schema;
  }

  private watchWrites(text: string): void {
    for (const statement of readStatements(text)) if (statement.kind === "write") this.watchFor(statement);
  }

  private watchTables(tables: readonly WatchedTable[], schema: WatchedSchema): void {
    const { only, sql } = this;
    if (only === null) return;
    const missing = tables.filter((table) => !only.includes(table));
    const triggers = missing.flatMap((table) => triggersOn(sql, table, schema, this.isNoting === true));
    for (const trigger of triggers) sql.exec(trigger);
    this.only = [...only, ...missing];
  }

  private add(change: Change): void {
    this.recorder.add(change);
    this.history?.changes.add(change);
  }

  private begin(): Open {
    const { counting } = this.watch();
    this.lastWrite.hold();
    this.sql.exec(`INSERT INTO ${notesTable} (rowid) VALUES (1)`);
    const texts = new BoundedMap<string, string>(maxTexts);
    return { sequences: readSequences(this.sql, counting), notes: 1, last: null, bytes: 0, texts, mayReplace: false };
  }

  private lastNote(): number {
    return this.sql.exec<{ notes: number }>(`SELECT max(rowid) AS notes FROM ${notesTable}`).toArray()[0]?.notes ?? 0;
  }

  /**
   * `REPLACE` can delete rows that no trigger notes. To find those, this function lists all keys of the table before
   * the statement, and `noteMissing` looks for them afterwards. The list has negative rowids, so it does not count as
   * notes.
   */
  private listKeys({ name, number, key }: WatchedTable): void {
    const position = `(SELECT min(min(rowid), 0) FROM ${notesTable}) - row_number() OVER ()`;
    this.lastWrite.hold();
    this.sql.exec(`INSERT INTO ${notesTable} (rowid, number, ${keyColumns(key)})
      SELECT ${position}, ${number}, ${listed(key)} FROM ${quoted(name)}`);
  }

  /** Notes the listed keys whose rows are gone. */
  private noteMissing({ name, number, key, collations }: WatchedTable): void {
    const isListed = `rowid < 0 AND number = ${number}`;
    const same = collations.map((collation, at) => `n.k${at}${collation}`).join(", ");
    this.lastWrite.hold();
    this.sql.exec(`INSERT INTO ${notesTable} (number, what, ${keyColumns(key)})
      SELECT number, '${noted.removed}', ${keyColumns(key)} FROM ${notesTable} AS n WHERE ${isListed}
      AND NOT EXISTS (SELECT 1 FROM ${quoted(name)} AS t WHERE (${listed(key, "t.")}) = (${same}))`);
    this.sql.exec(`DELETE FROM ${notesTable} WHERE ${isListed}`);
  }

  /**
   * Whether an insert may have got a random rowid, as SQLite chooses one when a table has the highest possible rowid.
   * The same statement would then store another row on each node.
   */
  private mayHaveDrawnRowids({ tables }: WatchedSchema): boolean {
    const finds = (source: string): boolean =>
      this.sql.exec(`SELECT 1 FROM ${source} = ${maxRowid} LIMIT 1`).toArray().length > 0;
    const hasHighest = ({ name, number, key }: WatchedTable): boolean =>
      key.length === 1 &&
      finds(`${quoted(name)} WHERE ${listed(key)}`) &&
      this.sql
        .exec(`SELECT 1 FROM ${notesTable} WHERE number = ${number} AND what = '${noted.added}' LIMIT 1`)
        .toArray().length > 0;
    return finds(`${notesTable} WHERE k0`) || tables.some(hasHighest);
  }

  /**
   * Drops the library's triggers before a definition, because SQLite refuses to drop a column that a trigger names.
   * That includes the triggers of a snapshot that is being sent, which exist here only in transactions that are undone.
   */
  private unwatch(): void {
    this.watched = null;
    if (this.only?.length === 0) return;
    this.only = [];
    this.dropTriggers(this.triggers([triggerPrefix, ...cutPrefixes]));
  }

  private triggers(prefixes: readonly string[]): readonly { readonly name: string; readonly text: string }[] {
    const select = "SELECT name, sql AS text FROM sqlite_schema WHERE type = 'trigger' ORDER BY rowid";
    const all = this.sql.exec<{ name: string; text: string }>(select).toArray();
    return all.filter(({ name }) => prefixes.some((prefix) => name.startsWith(prefix)));
  }

  private dropTriggers(triggers: readonly { readonly name: string }[]): void {
    for (const { name } of triggers) this.sql.exec(`DROP TRIGGER ${quoted(name)}`);
  }

  /**
   * Returns the statements that give the other nodes the same counters of `AUTOINCREMENT`. The edits alone would not:
   * if the class has inserted a row and deleted it again, its counter has moved, but no other node inserts that row.
   */
  private sequences({ sequences: before }: Open, edits: readonly TableEdits[]): readonly Change[] {
    const hasInserts = (name: string): boolean =>
      edits.some((one) => one.table.name === name && countInserted(one) > 0);
    const changed = [...readSequences(this.sql, [...before.keys()])].filter(
      ([name, last]) => last !== before.get(name) || hasInserts(name),
    );
    return changed.flatMap(([name, last]) => settingSequence(name, last)).map((statement) => changeOf(statement));
  }
}

function keyColumns(key: readonly string[]): string {
  return key.map((_, at) => `k${at}`).join(", ");
}

/** The log has each text once, and so must the memory. Also returns what the change adds to the log. */
function withSharedText({ statement, bindings, failure }: Change, texts: Open["texts"]): readonly [Change, number] {
  const known = texts.get(statement);
  const shared = known ?? statement;
  texts.set(shared, shared);
  const textBytes = known === undefined ? statement.length : 0;
  return [{ statement: shared, bindings, failure }, textBytes + bindings.length + bytesPerChange];
}
