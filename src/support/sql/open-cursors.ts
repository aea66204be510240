/**
 * Keeps the cursors that a class or a state machine has opened during one call, so that none stays open after it.
 *
 * A user's method can read the first row of a query and return. The statement then stays open on the node's connection,
 * and SQLite refuses to drop any table, as a snapshot or a migration must. Some runtimes have no way to close a cursor.
 * So each cursor is registered here, and `close` ends the remaining ones by reading them to their end, or by
 * making them fail.
 */

import type { Sql, SqlCursor, SqlRow } from "./sql.ts";
import { ReadCursor, tryClose, type UnreadRows } from "./read-cursor.ts";

/**
 * In a runtime whose cursors have no `close`, only the end of its rows or an error closes one. We read up to this many
 * rows to reach the end, and then make the cursor fail.
 */
const manyUnreadRows = 10_000;
/**
 * A cursor that reads no table any more can't be made to fail, and may have no end. We give up after this many rows.
 */
const maxUnreadRows = 1_000_000;

/**
 * The class gets the platform's own cursors for this many queries of a call. They are faster than ours, but do not show
 * when they have ended, so each stays in memory until the call is over.
 */
const manyCursors = 1000;

/**
 * How much one cursor reads ahead. Each cursor that has more rows halves the limit for the next ones, so all of them
 * together buffer at most twice as much.
 */
const maxAheadBytes = 16_000_000;

type Unfinished = Pick<ReadCursor<SqlRow>, "abandon" | "readAhead">;

interface Runner {
  /** Runs work, and then undoes its writes. */
  undone(work: () => unknown): unknown;
}

export class OpenCursors {
  readonly unread: UnreadRows = { bytes: 0 };
  private readonly open = new Set<SqlCursor<SqlRow>>();
  /** The cursors that have read ahead, and have more rows. */
  private readonly unfinished: Unfinished[] = [];
  /** The other cursors with unread rows, if the class may await the outside and then go on reading them. */
  private readonly lasting = new Set<Unfinished>();
  private hasUndoneAfterRead = false;
  private readonly sql: Sql;
  private readonly runner: Runner;

  constructor(sql: Sql, runner: Runner) {
    this.sql = sql;
    this.runner = runner;
  }

  get areOpen(): boolean {
    return this.open.size > 0;
  }

  /**
   * Returns the cursor that the class gets.
   *
   * @param readsAhead whether to read its rows at once, up to `maxAheadBytes`
   * @param mayWait whether the class can read it after a wait
   */
  keep<Row extends SqlRow>(
    cursor: SqlStorageCursor<Row>,
    readsAhead: boolean,
    mayWait: boolean,
  ): SqlStorageCursor<Row> {
    const ahead = readsAhead ? new ReadCursor(cursor, this.unread, maxAheadBytes / 2 ** this.unfinished.length) : null;
    if (ahead?.rest === null) return ahead;
    if (ahead !== null) this.unfinished.push(ahead);
    this.open.add(cursor);
    if (ahead === null && !mayWait && this.open.size <= manyCursors) return cursor;
    const watched = ahead ?? new ReadCursor(cursor, this.unread, 0);
    if (ahead === null && mayWait) this.lasting.add(watched);
    watched.onEnd = () => [this.open.delete(cursor), this.lasting.delete(watched)];
    return watched;
  }

  /** Buffers the unread rows of a class that may wait. Call it before anything that can close that class's cursors. */
  readLasting(): void {
    for (const cursor of this.lasting) {
      try {
        cursor.readAhead(maxAheadBytes);
      } catch {
        // The class may never ask for the row that failed.
        cursor.abandon();
      }
    }
  }

  /** Call it when the class has undone a transaction. */
  undone(): void {
    this.hasUndoneAfterRead ||= this.open.size > 0;
  }

  /**
   * Returns whether a rollback has aborted the cursors of the class. Once the platform's transaction has had a
   * `CREATE`, `ALTER` or `DROP`, SQLite aborts all cursors when the class undoes a transaction of its own. The node
   * runs such statements too, as when it first leads, and the outcome of a call must not depend on that. So the caller
   * then runs the call again. The check consumes rows, so call it only when the code has ended.
   */
  areAborted(): boolean {
    if (!this.hasUndoneAfterRead) return false;
    this.hasUndoneAfterRead = false;
    if ([...this.open].every((cursor) => endsWithin(cursor, 1) === true)) return false;
    const probe = this.sql.exec("SELECT 1 FROM sqlite_schema");
    this.runner.undone(() => undefined);
    return endsWithin(probe, maxUnreadRows) === "failed";
  }

  /** An open cursor would keep the node from dropping tables, as snapshots and migrations do. */
  close(): void {
    for (const cursor of [...this.unfinished.splice(0), ...this.lasting]) cursor.abandon();
    this.lasting.clear();
    // SQLite opens no savepoint beside a write that has rows left.
    const most = (cursor: SqlCursor<SqlRow>): number => (cursor.rowsWritten > 0 ? Infinity : manyUnreadRows);
    const long = [...this.open].filter((cursor) => !tryClose(cursor) && endsWithin(cursor, most(cursor)) === false);
    this.open.clear();
    if (long.length === 0) return;
    // When SQLite undoes a definition, it aborts all statements that read tables.
    this.runner.undone(() => this.sql.exec("CREATE VIEW raft_watch_abort AS SELECT 1"));
    for (const cursor of long) endsWithin(cursor, maxUnreadRows);
  }
}

/**
 * Skips up to `most` rows, and returns whether the cursor has ended by then, or `"failed"` if it has thrown an error.
 */
function endsWithin(cursor: Iterable<unknown>, most: number): boolean | "failed" {
  try {
    const rows = cursor[Symbol.iterator]();
    for (let left = most; left > 0; left -= 1) if (rows.next().done === true) return true;
    return false;
  } catch {
    // The class has not asked for the row that failed.
    return "failed";
  }
}
