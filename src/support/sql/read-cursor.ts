/**
 * A cursor that reads the rows of a statement ahead, because SQLite can't end a transaction while some are unread.
 *
 * The leader runs a user's method in a transaction, records its changes for the log, and then undoes it, because the
 * entry may never commit. But the platform's cursors read their rows on demand, and a method can leave one unfinished,
 * as with an `INSERT … RETURNING` whose result it ignores. So `ClassSql` gives the class this cursor wherever the
 * statement has to end early. It keeps the rows in memory, within limits.
 *
 * Queries read ahead too where a `DROP` or a rollback could abort their cursors, as in a migration. A call whose cursor
 * a failed `transactionSync` has aborted runs again in that way. Such a query buffers up to 16 MB, and less while
 * earlier ones are unfinished (`OpenCursors`). It misses later changes of the buffered rows. If its cursor is aborted,
 * reading beyond those rows throws an error.
 */

import type { SqlRow, SqlValue } from "./sql.ts";
import { openIterator } from "./open-iterator.ts";

/** The memory that is counted for each buffered value, in addition to its text or bytes. */
const slotBytes = 48;
/**
 * The most bytes that all cursors of one call keep in memory together. Beyond it, a new cursor may still keep
 * `minBytes`, because the class may never read the earlier ones.
 */
const maxUnreadBytes = 32_000_000;
const minBytes = 64_000;

/** Counts the memory of the rows that all cursors of one call have buffered, and that the class has not read yet. */
export interface UnreadRows {
  bytes: number;
}

const tooManyReturned = {
  next(): never {
    throw new RangeError(
      `Statements that write can return at most ${maxUnreadBytes} bytes at a time. Return fewer columns, or SELECT the rows.`,
    );
  },
};

/** Ends a statement without keeping its rows. */
export function skipRows(cursor: Iterable<unknown>): void {
  const rows = cursor[Symbol.iterator]();
  while (rows.next().done !== true);
}

/** Returns false in a runtime whose cursors have no `close`, such as workerd 1.20261023. */
export function tryClose(cursor: Iterable<unknown> & { close?(): void }): boolean {
  cursor.close?.();
  return cursor.close !== undefined;
}

export class ReadCursor<Row extends SqlRow> implements SqlStorageCursor<Row> {
  rowsWritten: number;
  /** The rows beyond `maxBytes`, which the platform's cursor still has. */
  rest: Iterator<SqlValue[]> | null;
  /** Called when the platform's cursor has no more rows. */
  onEnd: (() => unknown) | null = null;
  /** Called when the platform's cursor has thrown. */
  onError: ((error: unknown) => void) | null = null;
  /** Reads the platform's cursor. Most are only asked for `toArray`, which needs neither this iterator nor the names. */
  private readonly source = { next: () => (this.iterator ??= this.cursor.raw()[Symbol.iterator]()).next() };
  private iterator: Iterator<SqlValue[]> | undefined;
  private names: string[] | undefined;
  private readonly cursor: SqlStorageCursor<Row>;
  /** The rows that were read ahead, in reverse order, so that `pop` returns the next one. */
  private readonly rows: SqlValue[][] = [];
  private readonly unread: UnreadRows;

  /** @param maxBytes missing if the statement must end now, as one with `RETURNING` must */
  constructor(cursor: SqlStorageCursor<Row>, unread: UnreadRows = { bytes: 0 }, maxBytes?: number) {
    this.cursor = cursor;
    this.unread = unread;
    this.rest = this.source;
    if (maxBytes !== 0) this.readAhead(maxBytes);
    if (maxBytes === undefined && this.readOn() !== undefined) {
      skipRows(cursor.raw());
      this.rest = tooManyReturned;
    }
    this.rowsWritten = cursor.rowsWritten;
  }

  /** Buffers further rows. Does nothing while the class has not taken all buffered ones. */
  readAhead(maxBytes?: number): void {
    if (this.rows.length > 0) return;
    const { unread } = this;
    const freeBytes = Math.max(minBytes, maxUnreadBytes - unread.bytes);
    const endBytes = unread.bytes + Math.min(freeBytes, maxBytes ?? freeBytes);
    try {
      while (unread.bytes < endBytes) {
        const row = this.readOn();
        if (row === undefined) break;
        this.rows.push(row);
        unread.bytes += bytesOf(row);
      }
    } finally {
      this.rows.reverse();
    }
  }

  get columnNames(): string[] {
    return (this.names ??= this.cursor.columnNames);
  }

  get rowsRead(): number {
    return this.cursor.rowsRead;
  }

  /** Called before the platform's cursor is closed, so that the missing rows are not taken for the end. */
  abandon(): void {
    this.rest &&= {
      next: () => {
        throw new Error(
          "This cursor was closed before all its rows were read. Read them before a DROP or a wait, or in pages with WHERE and LIMIT. " +
            "durable-raft also closes a cursor when its call ends, so keep the result of toArray() instead.",
        );
      },
    };
  }

  /** Discards the rows that the class has not taken. */
  close(): void {
    for (const row of this.rows.splice(0)) this.unread.bytes -= bytesOf(row);
    if (this.rest === null) return;
    this.rest = null;
    // Otherwise the end of the call ends the statement.
    if (tryClose(this.cursor)) this.onEnd?.();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  next(): IteratorResult<Row, undefined> {
    const row = this.take();
    return row === undefined ? { done: true, value: undefined } : { done: false, value: this.named(row) };
  }

  toArray(): Row[] {
    if (this.rows.length > 0 || this.rest !== this.source) return [...this];
    const rows = this.reporting(() => this.cursor.toArray());
    this.end();
    return rows;
  }

  one(): Row {
    const row = this.take();
    if (row !== undefined && this.take() === undefined) return this.named(row);
    skipRows(this.raw());
    throw new Error(
      `Expected exactly one result from SQL query, but got ${row === undefined ? "no" : "multiple"} results.`,
    );
  }

  raw<Values extends SqlValue[]>(): IterableIterator<Values> {
    return openIterator(() => this.take() as Values | undefined);
  }

  [Symbol.iterator](): IterableIterator<Row> {
    return openIterator(() => this.next().value);
  }

  private take(): SqlValue[] | undefined {
    const row = this.rows.pop();
    if (row === undefined) return this.readOn();
    this.unread.bytes -= bytesOf(row);
    return row;
  }

  private readOn(): SqlValue[] | undefined {
    const next = this.reporting(() => this.rest?.next());
    if (next?.done === true) this.end();
    return next?.value as SqlValue[] | undefined;
  }

  private reporting<Result>(read: () => Result): Result {
    try {
      return read();
    } catch (error) {
      this.onError?.(error);
      throw error;
    }
  }

  private end(): void {
    this.rest = null;
    this.onEnd?.();
  }

  private named(row: readonly SqlValue[]): Row {
    return Object.fromEntries(this.columnNames.map((name, position) => [name, row[position] ?? null])) as Row;
  }
}

function bytesOf(row: readonly SqlValue[]): number {
  let bytes = slotBytes * row.length;
  for (const value of row) {
    // One character beyond Latin-1 makes V8 use two bytes for each.
    if (typeof value === "string") bytes += (/[\u0100-\uFFFF]/.test(value) ? 2 : 1) * value.length;
    else if (value instanceof ArrayBuffer) bytes += slotBytes + value.byteLength;
  }
  return bytes;
}
