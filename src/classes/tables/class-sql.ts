/**
 * The database as the code of a class sees it during one call.
 *
 * Only the leader runs a user's method that writes, and the other nodes get a record of the rows that it has changed.
 * So a call's `ctx.storage.sql.exec()` arrives here, where writes are captured for that record, and statements that
 * can't be replicated are refused.
 */

import { hasSequences } from "../../support/sql/definitions.ts";
import { noteLargeRead, tryLargeRead } from "../../support/sql/large-reads.ts";
import { isReservedName } from "../../support/sql/reserved-names.ts";
import { quoted, readSchema } from "../../support/sql/table-shape.ts";
import type { Value } from "../../support/sql/insert-rows.ts";
import { folded } from "../../support/sql/tokens.ts";
import type { Sql, SqlRow } from "../../support/sql/sql.ts";
import { Pragmas, type SegmentPragmas, within } from "../../support/sql/pragmas.ts";
import type { DeferredCall } from "../sandbox/deferred-calls.ts";
import { compileChecks, withinFence } from "./fence.ts";
import { countOrphans, noOrphans, type Orphans } from "../../support/sql/orphans.ts";
import { OpenCursors } from "../../support/sql/open-cursors.ts";
import { ReadCursor } from "../../support/sql/read-cursor.ts";
import { hasActions } from "../../support/sql/key-actions.ts";
import { mayHaveFailedInAction } from "./reach.ts";
import { type Change, changeOf } from "./write-set-recorder.ts";
import {
  failureOf,
  isStorageFailure,
  lacksOfRowids,
  type ReplicatedClass,
  type Scope,
  StorageFailure,
} from "../base/replicated-class.ts";
import type { RowCapture } from "./row-capture.ts";
import { addsExisting, createsExisting, refuseSearchSettings, refuseVaryingRows } from "./schema-checks.ts";
import { inexactSearches, refuseInexactSearches } from "./search-building.ts";
import { asIndex, completionOf } from "./search-definitions.ts";
import { redirected } from "./search-rows.ts";
import {
  addsColumn,
  createsTrigger,
  mayVary,
  readStatements,
  replaces,
  type Statement,
  tableAfter,
} from "../../support/sql/statement.ts";
import type { Runner } from "../base/steps.ts";
import { requireChecks, requireSameTable, tableWithNewMeaning } from "./table-rules.ts";
import { thrownText } from "../base/thrown-text.ts";
import { type WatchedTable, writtenSearchesIn } from "./watched-schema.ts";
import type { LastValues } from "./last-write.ts";

export interface SqlHost {
  /** The node's database itself. Writes through this handle enter the record only by way of `capture`. */
  readonly sql: Sql;
  readonly capture: RowCapture;
  readonly runner: Runner;
  readonly object?: Pick<ReplicatedClass, "isWrapped">;
}

/**
 * The state of SQLite's connection that one segment leaves to the next. The node uses the connection in between, so
 * `last_insert_rowid()` and the pragmas would otherwise be lost at each wait.
 */
export interface ConnectionState {
  /**
   * The pragmas for the next statement of a lazy segment, in which each statement has a run of its own. Null once the
   * segment has ended.
   */
  readonly pragmas: SegmentPragmas | null;
  readonly lastWrite: LastValues | null;
}

/**
 * The SQL of one run of a class's code. Other nodes get only the recorded changes, so each statement is classified
 * before it runs, and is refused if they could not repeat its effect. For a class that may wait, `resume` and `suspend`
 * carry the state of the connection from one segment to the next.
 *
 * The fields that are not readonly collect what has happened. The caller reads them afterwards to decide whether to
 * keep the changes, to give them a dry run, or to run the code again.
 *
 * - `changes` sets the limit. With `nothing`, every write is refused. With `rows`, only `mayDefine` allows
 *   definitions. With `tables`, the code is a migration and may change both.
 * - Every write and every definition of the class runs through `capture`. The record is complete only when `finish` has
 *   returned.
 * - The code can catch any error, so an error alone does not undo a call. If the record may be wrong, or the code could
 *   go on without a change that a plain object would have made, `spoiled` is set. It is never cleared, and `finish`
 *   throws it. A class that may wait reports a statement that has not run to `refuseCall` instead.
 * - A failure of the storage stays in `failure` for the same reason, and the run throws it at its end.
 */
export class ClassSql implements Sql {
  /** Set when the storage has failed, even if the method caught the error. */
  failure: StorageFailure | null = null;
  /** The last error of a statement, which a library may have replaced with a vaguer one. */
  lastError: unknown = null;
  /** The first change that was refused although a plain object would have made it, even if the code caught the error. */
  refusedChange: Error | null = null;
  hasRefusedWrite = false;
  /** Whether the code has called `deleteAll`, after which the next command sets the tables up again. */
  hasErased = false;
  /** Whether code that is no migration may run definitions, as that of a wrapped class or of one without hooks may. */
  mayDefine: boolean;
  /** Runs before each definition of such code. */
  beforeDefinition: (() => void) | null = null;
  /** Whether such code has run a definition. From then on it follows the rules of a migration. */
  hasDefined = false;
  /** Whether the code has run a definition after `deleteAll`, as a migrator does that begins again. */
  hasRedefined = false;
  /** Whether a transaction of the class was undone because one of its statements had failed. */
  hasUndoneError = false;
  /**
   * Whether each query reads its rows at once, up to a limit, so that no later `DROP` or rollback can abort its cursor.
   */
  readsAhead: boolean;
  /**
   * Whether a rollback has aborted a cursor of the class, so that the call must run again (`OpenCursors.areAborted`).
   */
  hasLostCursor = false;
  /** The last error that the platform has thrown for a statement of the class. */
  private platformError: unknown = null;
  /**
   * The rows that violate deferred foreign keys when the code has returned. The caller fails the call if there are more
   * than before.
   */
  orphans = noOrphans;
  /** In a migration, those rows before its code could add any. Null until its first change. */
  orphansBefore: Orphans | null = null;
  /** The tables that the code may have changed, when it has returned. */
  changed: readonly WatchedTable[] = [];
  private hasWritten = false;
  /** The full-text indexes whose triggers were inexact before the first definition of this run, and may stay so. */
  private inexact: readonly string[] | null = null;
  /** What the code has called on bindings. */
  readonly deferred: DeferredCall[] = [];
  private hasReplacing = false;
  readonly cursors: OpenCursors;
  private refuseCall: ((error: Error) => void) | null = null;
  private hasResumedWrite = false;
  readonly pragmas: Pragmas;
  private readonly runner: Runner;
  /** Why the whole call must be undone, even if the code goes on. */
  private spoiled: string | null = null;
  private readonly sql: Sql;
  private readonly capture: RowCapture;
  private readonly isWrapped: boolean;
  private readonly changes: Scope["changes"];

  constructor({ sql, capture, runner, object }: SqlHost, changes: Scope["changes"]) {
    this.sql = sql;
    this.capture = capture;
    this.runner = runner;
    this.cursors = new OpenCursors(sql, runner);
    this.pragmas = new Pragmas(sql);
    this.changes = changes;
    this.isWrapped = object?.isWrapped === true;
    this.mayDefine = changes === "rows" && this.isWrapped;
    // A migration can drop a table before it has read its rows.
    this.readsAhead = changes === "tables";
  }

  /** Returns the platform's cursor, as the class of a plain object knows it. */
  exec<Row extends SqlRow>(text: string, ...bindings: Value[]): SqlStorageCursor<Row> {
    try {
      const statements = readStatements(text).map(withinFence);
      // The bindings and the rows are those of the last one.
      const { bytes } = this.cursors.unread;
      for (const statement of statements.slice(0, -1)) {
        this.run<Row>(statement, null);
        this.cursors.unread.bytes = bytes;
      }
      return this.run<Row>(statements.at(-1) as Statement, bindings);
    } catch (error) {
      this.lastError = error;
      if (isStorageFailure(error)) {
        this.failure = new StorageFailure(String(error), { cause: error });
      } else if (error instanceof Error && this.isRefusedChange(error, text)) {
        if (this.refuseCall === null) this.refusedChange ??= error;
        // A limit or an overflow of the stack can come between a change and its record.
        if (this.refuseCall === null || error instanceof RangeError) this.spoiled ??= error.message;
        else this.refuseCall(error);
      }
      throw error;
    }
  }

  /**
   * Whether the library has refused a change that a plain object would have made. The call must then fail even if its
   * code catches the error, because the code could go on to drop the rows that it believes it has copied.
   */
  private isRefusedChange(error: Error, text: string): boolean {
    if (this.changes === "nothing" || error === this.platformError || failureOf(error).startsWith("SQLITE_")) {
      return false;
    }
    const statements = readStatements(text);
    if (this.changes === "tables" || this.mayDefine) return statements.some(({ kind }) => kind !== "read");
    // Methods of libraries repeat their definitions, which then fail or do nothing in a plain object, too.
    if (statements[0] !== undefined && addsExisting(statements[0], this.capture.watch())) return false;
    const tables = this.capture.watch().tables.map(({ name }) => folded(name));
    return statements.some(
      (one) =>
        ["write", "pragma"].includes(one.kind) ||
        tables.includes(tableAfter("drop", one) ?? "") ||
        (addsColumn(one) && !addsExisting(one, this.capture.watch())) ||
        (one.tokens[0]?.key === "create" &&
          !createsExisting(one, this.capture.watch(), ["table", "index", "view", "trigger"])),
    );
  }

  /** Begins a segment of a class that may wait. @param refuseCall takes the error of a statement that has not run */
  resume(connection: ConnectionState | null, refuseCall: (error: Error) => void): void {
    this.refuseCall = refuseCall;
    if (connection === null) return;
    if (connection.pragmas !== null) this.pragmas.resume(connection.pragmas);
    if (connection.lastWrite === null) return;
    this.capture.lastWrite.resume(connection.lastWrite);
    this.hasResumedWrite = true;
  }

  /** Ends that segment, before `finish`. @param goesOn whether code may read its cursors after a wait */
  suspend(goesOn: boolean): ConnectionState {
    if (goesOn) this.cursors.readLasting();
    return { pragmas: this.pragmas.suspend(), lastWrite: this.capture.lastWrite.suspend() };
  }

  /** Runs a transaction of the class. */
  attempt<Result>(transaction: () => Result): Result {
    const { lastError } = this;
    try {
      return this.pragmas.inTransaction(transaction);
    } catch (error) {
      this.cursors.undone();
      this.hasUndoneError ||= this.lastError !== lastError;
      throw error;
    }
  }

  /**
   * Begins a transaction of the class that awaits, and returns the function that undoes it. A real one would let other objects run
   * meanwhile. So the whole call is undone in its place. A class that may wait has real ones (`CriticalSections`).
   */
  begin(): () => void {
    const { mark } = this.capture;
    return () => {
      if (this.capture.mark === mark) return;
      this.spoiled ??=
        "ctx.storage.transaction() can undo its writes only with the whole call. Use transactionSync() to undo a part.";
    };
  }

  /**
   * Whether a node might fail to store the changed rows: a check may refuse one, or a change may have caused others, by a trigger,
   * a foreign key, or `REPLACE` on a second unique key.
   */
  get mayFailAgain(): boolean {
    const { hasReactions, hasReplacements, mayRefuseRows, tables } = this.capture.watch();
    if (hasReactions || (mayRefuseRows && this.hasWritten)) return true;
    if (tables.every(({ conflicts }) => conflicts.length === 1)) return false;
    return hasReplacements || this.hasReplacing;
  }

  /** Records the changed rows. Call it when the code has returned. */
  finish(): void {
    this.checkCursors();
    if (this.spoiled !== null) throw new Error(this.spoiled);
    if (this.changes !== "nothing") this.record();
  }

  /** Records the changed rows while the code goes on. Returns false if they can't be kept. Then `finish` throws the reason. */
  recordSoFar(): boolean {
    try {
      this.capture.lastWrite.hold();
      if (this.spoiled === null) this.record();
    } catch (error) {
      this.spoiled ??= thrownText(error);
    }
    return this.spoiled === null;
  }

  /** Accepts the triggers that the tables have now. An export must be restored as it was stored. */
  acceptSearches(): void {
    this.inexact = inexactSearches(this.sql);
  }

  private record(): void {
    if (this.inexact !== null) refuseInexactSearches(this.sql, this.inexact);
    const migrates = this.changes === "tables" || this.hasDefined;
    this.changed = [...new Set([...this.changed, ...this.capture.record(!migrates)])];
    const isUnchecked = this.pragmas.hasIgnoredKeys || (this.changes === "tables" && this.orphansBefore === null);
    this.orphans = isUnchecked ? noOrphans : this.findOrphans(migrates ? null : this.changed);
  }

  refuseWrite(): never {
    this.hasRefusedWrite = true;
    this.spoiled ??= writeInRead;
    throw new Error(writeInRead);
  }

  /** Call it when the code has ended, in any way. */
  close(): void {
    this.checkCursors();
    this.cursors.close();
    this.pragmas.close();
    this.capture.lastWrite.forget();
  }

  /** @param bindings null for a statement that is not the last of its text, and whose rows nothing reads */
  private run<Row extends SqlRow>(given: Statement, bindings: readonly Value[] | null): SqlStorageCursor<Row> {
    const statement = this.redirect(given);
    const { kind, text, tokens } = statement;
    const { capture, changes } = this;
    compileChecks(this.sql, statement, bindings ?? []);
    if (changes !== "nothing") this.hasReplacing ||= replaces(tokens);
    if (!this.isWrapped) for (const [at, value] of (bindings ?? []).entries()) requireText(value, at);
    const values = (bindings ?? []).map(valueOf);
    const isFirstWrite = !this.pragmas.isUncommitted && (kind === "write" || kind === "define");
    const open = (chosen = text): SqlStorageCursor<Row> => {
      try {
        tryLargeRead(this.sql, statement, values);
        return this.sql.exec<Row>(chosen, ...values) as SqlStorageCursor<Row>;
      } catch (error) {
        this.platformError = error;
        noteLargeRead(statement, error);
        if (isFirstWrite) this.pragmas.firstWriteFailed(chosen, values);
        throw error;
      }
    };
    if (kind === "read") {
      if ((this.hasWritten || this.hasResumedWrite) && (mayVary(tokens) || capture.watch().hasVaryingCode)) {
        capture.lastWrite.restore(true);
      }
      const cursor = open();
      // SQLite has the last word on what a statement does. It makes all changes before the first row.
      if (tokens[0]?.key !== "select" && cursor.rowsWritten > 0) {
        this.spoiled ??= `This statement was classified as a read, but it wrote: ${text.slice(0, 100)}`;
      }
      return bindings === null
        ? new ReadCursor(cursor)
        : this.cursors.keep(cursor, this.readsAhead, this.refuseCall !== null);
    }
    if (kind !== "pragma") this.pragmas.isUncommitted = true;
    // Statistics would make a node choose other plans than the rest.
    if (kind === "upkeep" || (kind === "pragma" && tokens.some(({ value }) => value === "optimize"))) {
      return new ReadCursor(open("SELECT 1 WHERE 0"));
    }
    if (kind === "pragma") return new ReadCursor(open(this.takePragma(statement)));
    if (changes === "tables") this.orphansBefore ??= this.findOrphans(null);
    if (kind === "define") {
      this.hasRedefined ||= this.hasErased;
      if (this.mayDefine) {
        this.beforeDefinition?.();
        if (this.isDefined(statement)) return new ReadCursor(open("SELECT 1 WHERE 0"));
        // Constructors catch this error on each start, which should not cost a migration.
        if (this.repeats(statement)) this.runner.undone(open);
        this.hasDefined = true;
      } else if (changes !== "tables") {
        if (this.isDefined(statement)) return new ReadCursor(open("SELECT 1 WHERE 0"));
        this.refuseMissingTable(statement);
        // A lazy migrator can ignore the error, and note in a field that it has run.
        this.hasRefusedWrite ||= changes === "nothing" && !this.repeats(statement);
        throw new Error(
          "Tables can only be changed in onCreate() and onMigrate(), so that they fit the version of the class. " +
            'A class without these methods and without "once-per-version" can change them in ' +
            "blockConcurrencyWhile() and in any method that is not in reads.",
        );
      }
      refuseVaryingRows(statement, () => capture.watch());
      if (this.inexact === null) this.acceptSearches();
      // SQLite drops nothing while rows are still to be read.
      if (tokens[0]?.key === "drop") this.cursors.close();
      const cursor = this.pragmas.inDefinition(statement, () =>
        this.define(statement, values, () => new ReadCursor(open())),
      );
      this.checkDefinition(statement);
      return cursor;
    }
    if (changes === "nothing") this.refuseWrite();
    refuseSearchSettings(statement, capture.watch());
    const frame = this.pragmas.frameOfWrite(statement, capture.watch());
    const change = changeOf(text, values);
    this.hasWritten = true;
    try {
      const [cursor, notes] = capture.write(statement, frame === null ? change : null, () =>
        within(this.sql, frame, () => new ReadCursor(open(), this.cursors.unread)),
      );
      cursor.rowsWritten -= notes;
      if (tokens.some(({ value }) => value === "sqlite_sequence")) this.refuseOtherSequences();
      return cursor;
    } catch (error) {
      this.pragmas.refuseAction(error);
      if (failureOf(error) === "SQLITE_FULL" && this.isOutOfRowids(change)) lacksOfRowids.add(error as object);
      this.pragmas.explainMissingParent(error, capture.watch());
      if (mayHaveFailedInAction(error, statement, capture.watch())) {
        this.spoiled ??= `FAIL can leave the action of a foreign key half done, so the call is undone. Use ABORT. ${String(error)}`;
      }
      throw error;
    }
  }

  private takePragma(statement: Statement): string {
    const { hasDeferred } = this.pragmas;
    const text = this.pragmas.take(statement);
    if (this.orphansBefore === null || hasDeferred === this.pragmas.hasDeferred) return text;
    // Until now, SQLite has checked the other foreign keys itself.
    const others = this.capture.watch().tables.filter((one) => one.parents.length > 0 && !defers(one.definition));
    const names = others.map(({ name }) => name);
    this.orphansBefore = new Map([...this.orphansBefore, ...countOrphans(this.sql, names)]);
    return text;
  }

  /** An ordinary FTS5 table has its rows in another table. */
  private redirect(statement: Statement): Statement {
    if (this.changes === "nothing") return statement;
    if (statement.kind === "write") return redirected(statement, this.capture.watch().writtenSearches);
    if (createsTrigger(statement.tokens)) return redirected(statement, writtenSearchesIn(readSchema(this.sql)));
    return asIndex(statement);
  }

  /**
   * Whether this definition can be skipped, because what it creates exists. Libraries run `CREATE … IF NOT EXISTS` once
   * in each instance, and after `deleteAll` a migrator begins again on tables that are only emptied.
   */
  private isDefined(statement: Statement): boolean {
    if (createsExisting(statement, this.capture.watch(), ["exists"])) return true;
    return this.hasErased && !this.hasDefined && this.repeats(statement);
  }

  /** Whether it adds something that exists. A trigger does not count, because it would have run for earlier rows. */
  private repeats(statement: Statement): boolean {
    const schema = this.capture.watch();
    return createsExisting(statement, schema, ["table", "index", "view"]) || addsExisting(statement, schema);
  }

  /** The definition has run, so a migration that catches the refusal must fail as well. */
  private checkDefinition(statement: Statement): void {
    try {
      requireSameTable(this.sql, statement);
    } catch (error) {
      this.spoiled ??= thrownText(error);
      throw error;
    }
  }

  /** A library that only reports its errors, as TinyBase does, would let the call return without its rows. */
  private refuseMissingTable(statement: Statement): void {
    const name = tableAfter("create", statement);
    if (name === undefined || this.changes !== "rows") return;
    if (this.capture.watch().entries.some((entry) => folded(entry.name) === name)) return;
    this.spoiled ??= `Create the table ${name} in onCreate() or onMigrate(). The method has caught the refusal to create it.`;
  }

  /**
   * Fails the call if `sqlite_sequence` has a row for anything but a table with `AUTOINCREMENT`, because other nodes
   * get only the counters of those tables.
   */
  private refuseOtherSequences(): void {
    const { counting } = this.capture.watch();
    const select = "SELECT ifnull(name, '') || '' AS name FROM sqlite_sequence";
    const rows = hasSequences(this.sql) ? this.sql.exec<{ name: string }>(select).toArray() : [];
    const other = rows.find(({ name }) => !counting.includes(name) && !isReservedName(name));
    if (other === undefined) return;
    this.spoiled ??= `sqlite_sequence can't have a row for ${other.name}, which is not a table with AUTOINCREMENT.`;
  }

  private isOutOfRowids(change: Change): boolean {
    return this.capture.isIntact && this.runner.undone(() => this.capture.isOutOfRowids(change));
  }

  /** `DROP TABLE` runs the actions of foreign keys, and nothing would note what they do. So its rows are deleted before. */
  private define<Result>(statement: Statement, values: readonly Value[], run: () => Result): Result {
    const { capture, pragmas } = this;
    const define = (): Result =>
      capture.define(
        statement,
        values,
        pragmas.frameOf(statement, () => capture.watch()),
        run,
      );
    const complete = this.completionOf(statement);
    if (complete !== null) {
      return this.runner.attempt(() => {
        const result = define();
        complete();
        return result;
      });
    }
    const dropped = pragmas.hasForeignKeys ? tableAfter("drop", statement) : undefined;
    if (dropped === undefined) return define();
    const schema = capture.watch();
    const table = schema.tables.find(({ name }) => folded(name) === dropped);
    const own = schema.entries.filter((entry) => entry.type === "trigger" && folded(entry.tbl_name) === dropped);
    if (table === undefined || !hasActions(dropped, schema, "delete")) return define();
    return this.runner.attempt(() => {
      for (const { name } of own) this.exec(`DROP TRIGGER ${quoted(name)}`);
      this.exec(`DELETE FROM ${quoted(table.name)}`);
      return define();
    });
  }

  /** Returns the function to run after this definition, in one transaction with it. */
  private completionOf(statement: Statement): (() => void) | null {
    const { sql, capture, pragmas } = this;
    const shadowing = tableWithNewMeaning(sql, statement);
    if (shadowing !== undefined) return () => requireChecks(sql, shadowing);
    const define = (text: string): void => {
      const [one] = readStatements(text) as [Statement];
      const frame = pragmas.frameOf(one, () => capture.watch());
      capture.define(one, [], frame, () => sql.exec(text));
    };
    return completionOf(statement, { sql, define });
  }

  private checkCursors(): void {
    if (this.readsAhead || !this.cursors.areAborted()) return;
    this.hasLostCursor = true;
    this.spoiled ??= "A cursor was aborted by the rollback of a transaction.";
  }

  /**
   * SQLite checks deferred foreign keys when it commits, and this transaction is undone before.
   *
   * @param changed null after definitions, which can affect any table
   */
  private findOrphans(changed: readonly WatchedTable[] | null): Orphans {
    // To read all tables after each of a hundred steps takes longer than the steps do.
    const select = "SELECT 1 FROM sqlite_schema WHERE type = 'table' AND sql LIKE '%deferred%' LIMIT 1";
    if (changed === null && !this.pragmas.hasDeferred && this.sql.exec(select).toArray().length === 0) return noOrphans;
    const { hasForeignKeys, tables } = this.capture.watch();
    if (!hasForeignKeys) return noOrphans;
    const names = (changed ?? tables).map(({ name }) => folded(name));
    const checked = tables.filter(({ name, parents, definition }) => {
      const isDeferred = parents.length > 0 && (this.pragmas.hasDeferred || defers(definition));
      return isDeferred && [folded(name), ...parents].some((one) => names.includes(one));
    });
    return countOrphans(
      this.sql,
      checked.map(({ name }) => name),
    );
  }
}

function defers(definition: string): boolean {
  return /\bDEFERRED\b/i.test(definition);
}

/** The platform stores the bytes of all arrays, and the text of other objects. */
function valueOf(value: unknown): Value {
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  if (value instanceof SharedArrayBuffer) return Uint8Array.from(new Uint8Array(value));
  // oxlint-disable-next-line typescript/no-base-to-string
  return isStored(value) ? value : String(value);
}

/** Refuses an object whose text has none of its content. A wrapped class stores that text, as a plain object does. */
function requireText(value: unknown, at: number): void {
  if (typeof value !== "object") return;
  if (Array.isArray(value)) for (const item of value) requireText(item, at);
  const stored = valueOf(value);
  if (stored !== Object.prototype.toString.call(value)) return;
  const remedy =
    value instanceof Promise ? "Await it." : "Pass text, a number or bytes, such as JSON.stringify(value).";
  throw new TypeError(`Parameter ${at + 1} of this statement would turn into the text "${stored}". ${remedy}`);
}

function isStored(value: unknown): value is Value {
  return value === null || value instanceof ArrayBuffer || !["object", "function", "boolean"].includes(typeof value);
}

const writeInRead = "This method is one of the class's reads, so it may not write.";
