/**
 * Stores the author of each row of the history.
 *
 * The author is the name of the caller that made a change, which the API shows as `updated_by`. The history has no
 * column for it. The table `kv_authors` only records the positions at which the author changes. The rows from one such
 * position to the next are a run.
 */

import type { Sql } from "../../../support/sql/sql.ts";
import type { ClusterMs, Update, WallMs } from "../../model/model.ts";
import type { History } from "./history.ts";
import type { PendingDeletions } from "./pending-deletions.ts";
import { authorsVersion, type Meta } from "../schema.ts";

/** The author of the changes that no named caller has made, such as the deletion of keys whose lease has ended. */
export const noAuthor = "";

/** An SQL expression for the author of a row of the history, given an expression for its position. */
function authorAt(position: string): string {
  return `ifnull((SELECT a.author FROM kv_authors AS a WHERE a.position <= ${position}
    ORDER BY a.position DESC LIMIT 1), '')`;
}

/**
 * Given the positions of deleted rows, finds their runs that have no row left, each with the start of the next run. The
 * statement skips a run that may still get rows of a pending deletion.
 */
const emptyRuns = `WITH touched AS (
    SELECT DISTINCT (SELECT a.position FROM kv_authors AS a WHERE a.position <= e.value
      ORDER BY a.position DESC LIMIT 1) AS first FROM json_each(?1) AS e
  ), closed AS (
    SELECT t.first, (SELECT min(a.position) FROM kv_authors AS a WHERE a.position > t.first) AS next FROM touched AS t
      WHERE t.first IS NOT NULL
  )
  SELECT first, next FROM closed WHERE next <= ?2
    AND NOT EXISTS (SELECT 1 FROM kv_revisions AS r WHERE r.position >= first AND r.position < next)`;
/** Given the positions of some runs, finds those that have the same author as the run before them. */
const repeatedRuns = `SELECT n.position AS position FROM json_each(?) AS e JOIN kv_authors AS n ON n.position = e.value
  WHERE n.author = ${authorAt("n.position - 1")}`;

type Run = {
  position: number;
  author: string;
};

/**
 * Only a change of the author needs a row, so a store without named authors has none, and a single writer costs
 * nothing.
 */
export class Authors {
  /** Converts the cluster time of a row to a date. Only queries may use it. */
  toWallMs: (timeMs: ClusterMs) => WallMs = (timeMs: number) => timeMs;
  private readonly sql: Sql;
  private readonly rows: Sql;
  private readonly meta: Meta;
  private readonly history: History;
  private readonly pending: PendingDeletions;
  /** The newest run. Null if there are none. */
  private last: Run | null;

  /** @param rows the connection that reads the history */
  constructor(sql: Sql, rows: Sql, meta: Meta, history: History, pending: PendingDeletions) {
    this.sql = sql;
    this.rows = rows;
    this.meta = meta;
    this.history = history;
    this.pending = pending;
    this.last = this.lastRun();
  }

  /** The author of the row at a position, and of all others of its command. */
  at(position: number): string {
    const statement = `SELECT ${authorAt("?")} AS author`;
    return this.sql.exec<{ author: string }>(statement, position).toArray()[0]?.author ?? noAuthor;
  }

  /** The times and authors of rows of the history, by position. Deleted rows are left out. */
  updatesAt(positions: readonly number[], convert = this.toWallMs): ReadonlyMap<number, Update> {
    const statement = `SELECT r.position AS position, r.time_ms AS time_ms, ${authorAt("r.position")} AS author
      FROM json_each(?) AS e CROSS JOIN kv_revisions AS r ON r.position = e.value`;
    const found = this.rows.exec<{ position: number; time_ms: number; author: string }>(
      statement,
      JSON.stringify(positions),
    );
    return new Map(
      found.toArray().map(({ position, time_ms: timeMs, author }) => [position, { timeMs: convert(timeMs), author }]),
    );
  }

  /** Records that an author has written or reserved all positions from this one on. */
  record(author: string, position: number): void {
    if (author === this.newest) return;
    // Compaction leaves the newest run, even without rows.
    if (this.last !== null && this.isEmpty(this.last, position)) this.delete([this.last.position]);
    if (author === this.newest) return;
    if (this.last === null) this.raiseVersion(authorsVersion);
    this.sql.exec("INSERT INTO kv_authors (position, author) VALUES (?, ?)", position, author);
    this.last = { position, author };
  }

  /** Deletes runs that have no rows left, given the positions of deleted rows. */
  compact(deleted: readonly number[]): void {
    if (this.last === null) return;
    const firstUnwritten = Math.min(this.pending.firstUnwritten, Number.MAX_SAFE_INTEGER);
    const runs = this.rows
      .exec<{ first: number; next: number }>(emptyRuns, JSON.stringify(deleted), firstUnwritten)
      .toArray();
    if (runs.length === 0) return;
    this.delete(runs.map(({ first }) => first));
    // The runs before and after them may have the same author.
    const next = JSON.stringify(runs.map((run) => run.next));
    this.delete(
      this.sql
        .exec<{ position: number }>(repeatedRuns, next)
        .toArray()
        .map(({ position }) => position),
    );
  }

  private get newest(): string {
    return this.last?.author ?? noAuthor;
  }

  /**
   * Whether a run has no row before this position. A run that the compaction has not reached yet still has its rows.
   */
  private isEmpty(run: Run, position: number): boolean {
    if (run.position > this.meta.forgottenPosition) return false;
    const first = this.history.after(run.position - 1);
    return first === null || first.position >= position;
  }

  private delete(positions: readonly number[]): void {
    if (positions.length === 0) return;
    const selected = JSON.stringify(positions);
    this.sql.exec("DELETE FROM kv_authors WHERE position IN (SELECT value FROM json_each(?))", selected);
    this.last = this.lastRun();
    if (this.last === null) this.raiseVersion(-authorsVersion);
  }

  private lastRun(): Run | null {
    const statement = "SELECT position, author FROM kv_authors ORDER BY position DESC LIMIT 1";
    return this.sql.exec<Run>(statement).toArray()[0] ?? null;
  }

  private raiseVersion(by: number): void {
    this.sql.exec("UPDATE kv_meta SET schema_version = schema_version + ?", by);
  }
}
