/** The rows that a statement has returned, read ahead: as long as some are not, SQLite can't end a transaction. */

import type { SqlRow, SqlValue } from "../../state-machine.ts";

/** What a value takes beside its text or bytes. */
const slotBytes = 48;
/** What is kept of the rows of a statement that must end at once, such as one with `RETURNING`. */
const maxReturnedBytes = 32_000_000;

const tooManyReturned = {
  next(): never {
    throw new RangeError(
      `A statement that writes can return at most ${maxReturnedBytes} bytes. Return fewer columns, or SELECT the rows.`,
    );
  },
};

/** Ends a statement without keeping its rows. */
export function skipRows(cursor: Iterable<unknown>): void {
  const rows = cursor[Symbol.iterator]();
  while (rows.next().done !== true);
}

export class ReadCursor<Row extends SqlRow> implements SqlStorageCursor<Row> {
  readonly columnNames: string[];
  readonly rowsRead: number;
  rowsWritten: number;
  /** The rows beyond `maxBytes`, which the platform's cursor still has. */
  rest: Iterator<SqlValue[]> | null;
  private readonly rows: SqlValue[][] = [];
  private position = 0;

  /** @param maxBytes missing if the statement must end now */
  constructor(cursor: SqlStorageCursor<Row>, maxBytes?: number) {
    this.columnNames = cursor.columnNames;
    this.rest = cursor.raw()[Symbol.iterator]();
    for (let bytes = 0; bytes < (maxBytes ?? maxReturnedBytes);) {
      const row = this.readOn();
      if (row === undefined) break;
      this.rows.push(row);
      for (const value of row) {
        bytes +=
          slotBytes + (typeof value === "string" ? value.length : value instanceof ArrayBuffer ? value.byteLength : 0);
      }
    }
    if (maxBytes === undefined && this.readOn() !== undefined) {
      skipRows(cursor.raw());
      this.rest = tooManyReturned;
    }
    this.rowsRead = cursor.rowsRead;
    this.rowsWritten = cursor.rowsWritten;
  }

  /** Called before the platform's cursor is closed, so that the missing rows are not taken for the end. */
  abandon(): void {
    this.rest &&= {
      next: () => {
        throw new Error("This cursor was closed before all its rows were read. Read them before a DROP.");
      },
    };
  }

  next(): IteratorResult<Row, undefined> {
    const row = this.take();
    return row === undefined ? { done: true, value: undefined } : { done: false, value: this.named(row) };
  }

  toArray(): Row[] {
    return [...this];
  }

  one(): Row {
    const rows = this.toArray();
    const [row] = rows;
    if (row !== undefined && rows.length === 1) return row;
    throw new Error(
      `Expected exactly one result from SQL query, but got ${row === undefined ? "no" : "multiple"} results.`,
    );
  }

  *raw<Values extends SqlValue[]>(): IterableIterator<Values> {
    for (let row = this.take(); row !== undefined; row = this.take()) yield row as Values;
  }

  *[Symbol.iterator](): IterableIterator<Row> {
    for (const row of this.raw()) yield this.named(row);
  }

  private take(): SqlValue[] | undefined {
    this.position += 1;
    return this.rows[this.position - 1] ?? this.readOn();
  }

  private readOn(): SqlValue[] | undefined {
    const next = this.rest?.next();
    if (next?.done === true) this.rest = null;
    return next?.value as SqlValue[] | undefined;
  }

  private named(row: readonly SqlValue[]): Row {
    return Object.fromEntries(this.columnNames.map((name, position) => [name, row[position] ?? null])) as Row;
  }
}
