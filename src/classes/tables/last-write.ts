/**
 * Keeps `last_insert_rowid()` and `changes()` those of the class, although the library writes between its statements.
 *
 * Suppose that a method inserts a row, calls `this.schedule()`, and then reads `last_insert_rowid()`. The schedule is a
 * row too, on the same connection, so the method would get its id. So we save both values before the library writes.
 * SQL can't assign them, so we restore them by inserting that rowid into a scratch table, as many times as `changes()`
 * should report.
 */

import type { Sql } from "../../support/sql/sql.ts";

/** The scratch table. It has a row only within transactions that are undone. */
const table = "raft_watch_last";

export type LastValues = { readonly id: string; readonly count: number };

export class LastWrite {
  private readonly sql: Sql;
  /**
   * `present`: the connection has the class's values. `none`: the class has not written in this call. Otherwise this
   * holds the values that were saved before the library wrote.
   */
  private state: "none" | "present" | LastValues = "none";

  constructor(sql: Sql) {
    this.sql = sql;
  }

  createTable(): void {
    this.sql.exec(`CREATE TABLE IF NOT EXISTS ${table} (id INTEGER PRIMARY KEY)`);
  }

  /** Call it before the library writes. */
  hold(): void {
    if (this.state !== "present") return;
    const select = "SELECT CAST(last_insert_rowid() AS TEXT) AS id, changes() AS count";
    this.state = this.sql.exec<{ id: string; count: number }>(select).toArray()[0] ?? "none";
  }

  /**
   * Call it before a statement of the class. SQL can set these values only by writing as many rows.
   *
   * @param withCount whether the statement may read `changes()`
   */
  restore(withCount: boolean): void {
    if (typeof this.state === "string") return;
    const count = withCount ? this.state.count : 1;
    this.sql.exec(
      `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?)
        INSERT OR REPLACE INTO ${table} SELECT CAST(? AS INTEGER) FROM n`,
      count,
      this.state.id,
    );
    if (count === 0) this.sql.exec(`DELETE FROM ${table} WHERE 0`);
    this.state = "present";
  }

  /** Returns the values when the class begins to wait, so that `resume` can restore them when its code continues. */
  suspend(): LastValues | null {
    this.hold();
    return typeof this.state === "string" ? null : this.state;
  }

  resume(values: LastValues): void {
    this.state = values;
  }

  /** Call it when a statement of the class has written. */
  written(): void {
    this.state = "present";
  }

  /** Call it when the code of the class has ended. */
  forget(): void {
    this.state = "none";
  }
}
