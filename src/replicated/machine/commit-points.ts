/** Notes how much of a call a plain object would have committed, because `ctx.abort()` keeps that much. */

import type { ClassSql, SqlHost } from "../tables/class-sql.ts";
import type { Change, Recorder } from "../tables/recorder.ts";

/** A row enters the record again after each point. So beyond these limits no point is noted until the class aborts. */
const most = { points: 100, bytes: 1_000_000 };

export interface Point {
  /** That of the record. */
  readonly length: number;
  readonly orphans?: ClassSql["orphans"];
  /** Stores the messages to sockets that the call had sent. */
  readonly sendMessages?: (() => void) | undefined;
}

export interface Aborted extends Omit<Point, "length"> {
  readonly error: Error;
  readonly changes: readonly Change[];
}

interface CommitHost extends Pick<SqlHost, "capture"> {
  readonly recorder: Recorder;
}

/**
 * workerd commits at `deleteAll`, and when a call has awaited `sync`, `transaction` or `blockConcurrencyWhile`. An awaited `put`
 * and `transactionSync` commit nothing (2026-12).
 */
export class CommitPoints {
  aborted: Aborted | null = null;
  private readonly host: CommitHost;
  private readonly sql: ClassSql;
  private readonly keepMessages: () => Point["sendMessages"];
  private readonly start: Pick<Recorder, "length" | "bytes">;
  private last: Point;
  private count = 0;
  private isOverdue = false;
  private transactions = 0;

  constructor(host: CommitHost, sql: ClassSql, keepMessages: () => Point["sendMessages"]) {
    const { length, bytes } = host.recorder;
    this.host = host;
    this.sql = sql;
    this.keepMessages = keepMessages;
    this.start = { length, bytes };
    this.last = { length };
  }

  /** Call it where a plain object would have begun a transaction. */
  wrote(): void {
    this.sql.pragmas.isUncommitted = true;
  }

  /** Returns the function that ends the transaction. No part of it is kept without the rest. */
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
    this.last = { length: this.host.recorder.length, orphans: this.sql.orphans, sendMessages: this.keepMessages() };
  }
}
