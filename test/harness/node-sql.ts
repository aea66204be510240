/** Implements `Sql` with the SQLite of Node.js, for tests outside workerd. */

import { DatabaseSync, type SQLInputValue, type StatementSync } from "node:sqlite";
import { zstdCompressSync, zstdDecompressSync } from "node:zlib";
import type { Sql, SqlCursor, SqlRow, SqlValue } from "../../src/support/sql/sql.ts";

/** SQLite's default. */
const pageBytes = 4096;

/** The codes with which the platform ends the messages of SQLite's errors. */
const codes: Readonly<Record<number, string>> = {
  1: "SQLITE_ERROR",
  6: "SQLITE_LOCKED",
  13: "SQLITE_FULL",
  18: "SQLITE_TOOBIG",
  19: "SQLITE_CONSTRAINT",
  20: "SQLITE_MISMATCH",
};

/** The limits of SQLite in a Durable Object (Durable Objects docs, "Limits"; workerd's `util/sqlite.c++`, 2026-12). */
const platformLimits = {
  /** Of a string, a blob and a row, in bytes. */
  length: 2_000_000,
  sqlLength: 100_000,
  column: 100,
  exprDepth: 100,
  compoundSelect: 5,
  functionArg: 32,
  likePatternLength: 50,
  variableNumber: 100,
  triggerDepth: 10,
};

interface Prepared {
  /** It returns its rows as arrays, which Node builds twice as fast as objects. */
  readonly statement: StatementSync;
  /** Of the columns, once it has returned a row. */
  names?: readonly string[];
}

/** Is told of all that happens to a database, so that it can repeat it on a copy. */
export interface SqlObserver {
  /** A statement or a transaction is about to begin. */
  before(sql: NodeSql): void;
  ran(sql: NodeSql, text: string, values: readonly (SqlValue | Uint8Array)[], returned: number): void;
  marked(sql: NodeSql, mark: "begin" | "commit" | "undo"): void;
  /** The database has been closed, or has got other pages. */
  replaced(sql: NodeSql): void;
}

/** A database in memory with the limits of `ctx.storage.sql`, which returns values like it: blobs as `ArrayBuffer`. */
export class NodeSql implements Sql {
  private readonly connection = new DatabaseSync(":memory:", { limits: platformLimits });
  /** The compressed pages, while it is parked. */
  private image: Uint8Array | null = null;
  private readonly statements = new Map<string, Prepared>();
  /** After a change of the schema, Node 24.18 returns the former number of columns for a `*`. So these last only until one. */
  private readonly starred = new Set<string>();
  /** Cursors with unread rows. workerd keeps their statements active until its garbage collection (2026-12). */
  readonly openCursors = new Set<object>();
  observer: SqlObserver | null = null;

  exec<Row extends SqlRow>(text: string, ...bindings: (SqlValue | Uint8Array)[]): SqlCursor<Row> {
    const active = this.openCursors.size > 0 && /^\s*DROP\b/i.test(text) ? this.beginRead() : null;
    try {
      return this.run(text, bindings);
    } catch (error) {
      // A failure can roll a change of the schema back.
      this.forgetStarred();
      const code = codes[((error as { errcode?: number }).errcode ?? 0) & 0xff];
      if (error instanceof Error && code !== undefined) error.message += `: ${code}`;
      throw error;
    } finally {
      active?.return?.();
    }
  }

  /** Like `transactionSync`: if `body` throws, all its changes are rolled back. Transactions can be nested. */
  transaction<Result>(body: () => Result): Result {
    const { commit, undo } = this.begin();
    try {
      const result = body();
      commit();
      return result;
    } catch (error) {
      undo();
      throw error;
    }
  }

  /** Like `storage.transaction`, for a body that ends before the next simulated event. */
  async transactionAsync<Result>(body: () => Promise<Result>): Promise<Result> {
    const { commit, undo } = this.begin();
    try {
      const result = await body();
      commit();
      return result;
    } catch (error) {
      undo();
      throw error;
    }
  }

  private begin(): Readonly<Record<"commit" | "undo", () => void>> {
    const [begin, commit, undo] = this.database.isTransaction
      ? ["SAVEPOINT nested", "RELEASE nested", "ROLLBACK TO nested; RELEASE nested"]
      : ["BEGIN", "COMMIT", "ROLLBACK"];
    this.observer?.before(this);
    this.database.exec(begin);
    this.observer?.marked(this, "begin");
    return {
      commit: () => {
        this.database.exec(commit);
        this.observer?.marked(this, "commit");
      },
      // SQLite itself undoes the whole transaction when the disk is full.
      undo: () => {
        this.forgetStarred();
        if (this.database.isTransaction) this.database.exec(undo);
        this.observer?.marked(this, "undo");
      },
    };
  }

  /** The size of all used pages, as `ctx.storage.sql.databaseSize`. */
  get databaseSize(): number {
    return (this.readNumber("PRAGMA page_count") - this.readNumber("PRAGMA freelist_count")) * pageBytes;
  }

  /** Writes fail beyond this size. */
  set maxBytes(bytes: number) {
    this.database.exec(`PRAGMA max_page_count = ${Math.floor(bytes / pageBytes)}`);
  }

  close(): void {
    this.observer?.replaced(this);
    if (this.image === null) this.connection.close();
    this.image = null;
  }

  get isInTransaction(): boolean {
    return this.image === null && this.connection.isTransaction;
  }

  /** Returns a copy of the pages. */
  serialize(): Uint8Array {
    return this.database.serialize();
  }

  /** Replaces the pages by such a copy. */
  deserialize(pages: Uint8Array): void {
    const maxPages = this.readNumber("PRAGMA max_page_count");
    this.observer?.replaced(this);
    this.statements.clear();
    this.connection.close();
    this.connection.open();
    this.connection.deserialize(pages);
    this.maxBytes = maxPages * pageBytes;
  }

  /** Closes the connection until its next use, so that many thousands of databases fit in memory. This resets `maxBytes`. */
  park(): void {
    this.image = new Uint8Array(zstdCompressSync(this.database.serialize()));
    this.statements.clear();
    this.connection.close();
  }

  private get database(): DatabaseSync {
    if (this.image !== null) {
      this.connection.open();
      this.connection.deserialize(zstdDecompressSync(this.image));
      this.image = null;
    }
    return this.connection;
  }

  private run<Row extends SqlRow>(text: string, bindings: readonly (SqlValue | Uint8Array)[]): SqlCursor<Row> {
    this.observer?.before(this);
    const prepared = this.prepare(text);
    const values = bindings.map((value) => (value instanceof ArrayBuffer ? new Uint8Array(value) : value));
    const isRead = text.startsWith("SELECT");
    if (!isRead && !/^(?:INSERT|UPDATE|DELETE)/.test(text)) this.forgetStarred();
    const before = isRead ? 0 : this.totalChanges();
    const rows = allRows(prepared.statement, values, isRead).map((row) => rowOf(prepared, row) as Row);
    this.observer?.ran(this, text, bindings, rows.length);
    return new Cursor(rows, isRead ? 0 : this.totalChanges() - before, this.openCursors) as unknown as SqlCursor<Row>;
  }

  /** Stands in for the open cursors, whose rows are already read: SQLite drops no table or index beside an active statement. */
  private beginRead(): Iterator<unknown> {
    const rows = this.prepare("SELECT name FROM sqlite_schema").statement.iterate();
    rows.next();
    return rows;
  }

  /** Counts changed rows of tables, without their indexes. */
  private totalChanges(): number {
    return this.readNumber("SELECT total_changes()");
  }

  private readNumber(text: string): number {
    return Number(this.prepare(text).statement.get()?.[0]);
  }

  private forgetStarred(): void {
    for (const text of this.starred) this.statements.delete(text);
    this.starred.clear();
  }

  private prepare(text: string): Prepared {
    const known = this.statements.get(text);
    if (known !== undefined) return known;
    // `prepare` would silently ignore all statements after the first. Statements inside a trigger are allowed.
    const isTrigger = /^CREATE TRIGGER/i.test(text);
    if (!isTrigger && /;\s*\S/.test(text.replaceAll(/'[^']*'|\/\*.*?\*\//g, ""))) {
      throw new Error(`only one statement at a time: ${text}`);
    }
    // SQLite plans with the value of a bare `LIMIT ?`, and so compiles the statement again at each call. The sign prevents that.
    const prepared = { statement: this.database.prepare(text.replaceAll(/(?<=\bLIMIT )\?/g, "+?")) };
    prepared.statement.setReturnArrays(true);
    if (/(?:SELECT|RETURNING|DISTINCT|[,.])\s*\*/i.test(text)) this.starred.add(text);
    this.statements.set(text, prepared);
    return prepared;
  }
}

/** Its `rowsWritten` omits indexes, and it has no `rowsRead`. `RowMeter` counts both as the platform does. */
/** Has only the members that the library uses. */
class Cursor<Row extends SqlRow> {
  readonly rowsWritten: number;
  private readonly rows: Row[];
  private readonly open: Set<object>;
  private position = 0;

  constructor(rows: Row[], rowsWritten: number, open: Set<object>) {
    this.rows = rows;
    this.rowsWritten = rowsWritten;
    this.open = open;
    if (rows.length > 0) open.add(this);
  }

  get columnNames(): string[] {
    return Object.keys(this.rows[0] ?? {});
  }

  *raw(): Iterable<SqlValue[]> {
    for (const row of this) yield Object.values(row);
  }

  toArray(): Row[] {
    this.open.delete(this);
    return this.rows.slice(this.position);
  }

  /** Like the platform's, it ends the statement with the last row, and not when a loop is left early. */
  *[Symbol.iterator](): Iterator<Row> {
    while (this.position < this.rows.length) {
      this.position += 1;
      if (this.position === this.rows.length) this.open.delete(this);
      yield this.rows[this.position - 1]!;
    }
  }
}

/** The platform rounds integers that a number can't hold, and Node.js throws. */
function allRows(
  statement: StatementSync,
  values: readonly SQLInputValue[],
  isRead: boolean,
): Record<string, unknown>[] {
  try {
    return statement.all(...values);
  } catch (error) {
    if (!isRead || (error as { code?: string }).code !== "ERR_OUT_OF_RANGE") throw error;
    statement.setReadBigInts(true);
    return statement.all(...values);
  }
}

function rowOf(prepared: Prepared, row: Record<number, unknown>): SqlRow {
  const names = (prepared.names ??= prepared.statement.columns().map(({ name }) => name));
  const converted: Record<string, SqlValue> = {};
  for (let at = 0; at < names.length; at += 1) converted[names[at]!] = valueOf(row[at]);
  return converted;
}

function valueOf(value: unknown): SqlValue {
  // Node gives each blob a buffer of its own.
  if (value instanceof Uint8Array) return value.buffer as ArrayBuffer;
  if (typeof value === "bigint") return Number(value);
  if (value === null || typeof value === "string" || typeof value === "number") return value;
  throw new Error(`not a value of SqlStorage: ${typeof value}`);
}
