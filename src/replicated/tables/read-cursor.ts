/** The rows that a statement has returned, all read: as long as some are not, SQLite can't end a transaction. */

import type { SqlRow, SqlValue } from "../../state-machine.ts";

export class ReadCursor<Row extends SqlRow> implements SqlStorageCursor<Row> {
  readonly columnNames: string[];
  readonly rowsRead: number;
  rowsWritten: number;
  private readonly rows: readonly SqlValue[][];
  private position = 0;

  constructor(cursor: SqlStorageCursor<Row>) {
    this.columnNames = cursor.columnNames;
    this.rows = [...cursor.raw()];
    this.rowsRead = cursor.rowsRead;
    this.rowsWritten = cursor.rowsWritten;
  }

  next(): IteratorResult<Row, undefined> {
    const row = this.rows[this.position];
    if (row === undefined) return { done: true, value: undefined };
    this.position += 1;
    return { done: false, value: this.named(row) };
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
    while (this.position < this.rows.length) {
      const row = this.rows[this.position];
      this.position += 1;
      yield row as Values;
    }
  }

  *[Symbol.iterator](): IterableIterator<Row> {
    for (const row of this.raw()) yield this.named(row);
  }

  private named(row: readonly SqlValue[]): Row {
    return Object.fromEntries(this.columnNames.map((name, position) => [name, row[position] ?? null])) as Row;
  }
}
