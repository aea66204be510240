/** Pauses the timers of a node that a scheduled method has ended, as one does that exceeds the platform's memory or time. */

import type { Sql } from "../state-machine.ts";

/** Each node has its own. It has a row while a watched method runs. */
const table = "raft_watch_timer";
/** A method that is so late may have ended earlier leaders. Others are not watched, because that costs two commits. */
const minLateMs = 2000;
const minPauseMs = 30_000;
const maxPauseMs = 600_000;

/** A due timer goes before all calls. Without a pause each leader would run that method first, and no call could cancel it. */
export class FatalTimers {
  private readonly sql: Sql;
  /** One method for each instance is enough: if another one ends the node, it is the first of the next instance. */
  private hasWatched = false;
  private isWatching = false;
  private endMs: number | null = null;

  /** @param sql is not recorded */
  constructor(sql: Sql) {
    this.sql = sql;
  }

  /** The cluster time before which this node starts no timer. */
  get pauseEndsMs(): number {
    this.endMs ??= this.readEnd();
    return this.endMs;
  }

  /** Returns whether the next method is watched. Then it must not run before this write is durable. */
  begin(clusterMs: number, lateness: () => number): boolean {
    const lateMs = this.hasWatched ? 0 : lateness();
    if (lateMs < minLateMs) return false;
    this.hasWatched = true;
    this.isWatching = true;
    this.endMs = 0;
    this.sql.exec(`CREATE TABLE IF NOT EXISTS ${table} (id INTEGER PRIMARY KEY, end_ms INTEGER NOT NULL)`);
    const pauseMs = Math.min(Math.max(lateMs, minPauseMs), maxPauseMs);
    this.sql.exec(`INSERT OR REPLACE INTO ${table} VALUES (1, ?)`, clusterMs + pauseMs);
    return true;
  }

  /** Call it when the watched method has ended, in any way. */
  end(): void {
    if (!this.isWatching) return;
    this.isWatching = false;
    this.sql.exec(`DELETE FROM ${table}`);
  }

  private readEnd(): number {
    if (this.sql.exec("SELECT 1 FROM pragma_table_info(?) LIMIT 1", table).toArray().length === 0) return 0;
    return this.sql.exec<{ end_ms: number }>(`SELECT end_ms FROM ${table}`).toArray()[0]?.end_ms ?? 0;
  }
}
