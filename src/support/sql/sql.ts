/** The part of Cloudflare's SQL API on which everything here runs. */

/** A value as SQLite stores it. */
export type SqlValue = ArrayBuffer | string | number | null;

/** One row, by column name. */
export type SqlRow = Record<string, SqlValue>;

/** The result of a statement: rows, read lazily, and their cost. The shape of Cloudflare's `SqlStorageCursor`. */
export interface SqlCursor<Row extends SqlRow> extends Iterable<Row> {
  toArray(): Row[];
  /** Returns the only row. Throws if there is none, or more than one. */
  one(): Row;
  next(): IteratorResult<Row, undefined>;
  /** Returns the remaining rows as arrays. */
  raw<Values extends SqlValue[]>(): IterableIterator<Values>;
  [Symbol.iterator](): IterableIterator<Row>;
  /** Discards the remaining rows. */
  close(): void;
  readonly columnNames: string[];
  /** Rows read so far. It can differ between nodes, so don't store it. */
  readonly rowsRead: number;
  /** Rows written so far: one for each changed row of a table or an index. */
  readonly rowsWritten: number;
}

/**
 * Synchronous SQL: `ctx.storage.sql` in a Durable Object, `node:sqlite` in the simulator. Statements run in the
 * transaction of the current turn. An exception in `apply` undoes its command.
 */
export interface Sql {
  exec<Row extends SqlRow>(statement: string, ...bindings: (SqlValue | Uint8Array)[]): SqlCursor<Row>;
}

/** The result of a statement that was not run. */
export function emptyCursor<Row extends SqlRow>(): SqlCursor<Row> {
  const none = [].values();
  return {
    toArray: () => [],
    one: () => {
      throw new Error("Expected exactly one result from SQL query, but got no results.");
    },
    next: () => ({ done: true, value: undefined }),
    raw: () => none,
    [Symbol.iterator]: () => none,
    close: () => undefined,
    columnNames: [],
    rowsRead: 0,
    rowsWritten: 0,
  };
}
