/** The part of Cloudflare's SQL API on which everything here runs. */

/** A value as SQLite stores it. */
export type SqlValue = ArrayBuffer | string | number | null;

/** One row, by column name. */
export type SqlRow = Record<string, SqlValue>;

/** The result of a statement: rows, read lazily, and their cost. The shape of Cloudflare's `SqlStorageCursor`. */
export interface SqlCursor<Row extends SqlRow> extends Iterable<Row> {
  toArray(): Row[];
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
