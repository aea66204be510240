/**
 * Notes how much of a call a plain object would have committed, because `ctx.abort()` keeps that much.
 *
 * Suppose that a method of a class from `replicate()` writes A, awaits `storage.sync()`, writes B, and calls
 * `ctx.abort()`. A plain object keeps A and loses B. Here the whole call is one transaction, so undoing it would lose A
 * too. So its `Run` notes how long the record of changes was at each "point" where the platform would have committed.
 * After an abort, the call is undone, and the changes up to the last point are made again.
 */

import type { ClassSql, SqlHost } from "../tables/class-sql.ts";
import type { Change, WriteSetRecorder } from "../tables/write-set-recorder.ts";

/**
 * Each point records the rows that have changed since the previous one, so a row that a loop updates enters the record
 * many times. Beyond these limits no further point is noted until the class aborts.
 */
const most = { points: 100, bytes: 1_000_000 };

export interface Point {
  /** How many changes the record had at this point. */
  readonly length: number;
  readonly orphans?: ClassSql["orphans"];
}

export interface Aborted extends Omit<Point, "length"> {
  readonly error: Error;
  readonly changes: readonly Change[];
}

interface CommitHost extends Pick<SqlHost, "capture"> {
  readonly recorder: WriteSetRecorder;
}

/**
 * workerd commits at `deleteAll`, and when a call has awaited `sync`, `transaction` or `blockConcurrencyWhile`. An awaited `put`
 * and `transactionSync` commit nothing (2026-12).
 */
export class CommitPoints {
  aborted: Aborted | null = null;
  private readonly host: CommitHost;
  private readonly sql: ClassSql;
  private readonly start: Pick<WriteSetRecorder, "length" | "bytes">;
  private last: Point;
  private count = 0;
  private isOverdue = false;
  private transactions = 0;

  constructor(host: CommitHost, sql: ClassSql) {
    const { length, bytes } = host.recorder;
    this.host = host;
    this.sql = sql;
    this.start = { length, bytes };
    this.last = { length };
  }

  /** Call it where a plain object would have begun a transaction. */
  wrote(): void {
    this.sql.pragmas.isUncommitted = true;
  }

  /**
   * Begins a transaction of the class, and returns the function that ends it. No point is noted in between, so an abort
   * keeps all of the transaction or none of it.
   */
  beginTransaction(): () => void {
    this.transactions += 1;
    this.wrote();
    return () => void (this.transactions -= 1);
  }

  reached(): void {
    if (this.aborted !== null || this.transactions > 0) return;
    const { recorder, capture } = this.host;
    this.sql.pragmas.isUncommitted = false;
    this.count += 1;
    this.isOverdue = this.count > most.points || recorder.bytes - this.start.bytes + capture.openBytes > most.bytes;
    if (!this.isOverdue) this.note();
  }

  abort(error: Error, lastChanges: readonly Change[] = []): void {
    if (this.aborted !== null) return;
    if (this.isOverdue && this.transactions === 0) this.note();
    const changes = this.host.recorder.since(this.start.length).slice(0, this.last.length - this.start.length);
    this.aborted = { ...this.last, error, changes: [...changes, ...lastChanges] };
  }

  private note(): void {
    if (!this.sql.recordSoFar()) return;
    this.last = { length: this.host.recorder.length, orphans: this.sql.orphans };
  }
}
