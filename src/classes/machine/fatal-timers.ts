/**
 * Pauses a node's timers or effects after a method that they ran has crashed the node, as by exceeding the platform's
 * memory or time.
 *
 * Suppose that a scheduled method runs out of memory. The platform resets the leader, the schedule is still due, and
 * the next leader runs it before any call. So all nodes would crash one after another, and no call could cancel the
 * schedule. So `CommandPreparer` "watches" a suspicious method: the node stores a row before the method, and deletes it
 * afterwards. If the node finds the row when it starts, the method has crashed it, and it pauses its timers or effects.
 * Calls run meanwhile.
 */

import { hasTable } from "../../support/sql/definitions.ts";
import type { Sql } from "../../support/sql/sql.ts";

/**
 * This table is not replicated. It has a row while a watched method runs, and during the pause after one that has
 * crashed the node.
 */
const table = "raft_watch_timer";
/**
 * A method that is this late may have crashed earlier leaders, and is watched. Others are not, because watching costs
 * two commits.
 */
const minLateMs = 2000;
const minPauseMs = 30_000;
const maxPauseMs = 600_000;
/**
 * The pause of timers grows with the lateness of the method. That of effects is fixed, because nothing shows for how
 * long the result of an effect has been crashing leaders.
 */
const effectPauseMs = 60_000;

/** The ids of the rows. */
const timers = 1;
const effects = 2;

/**
 * A due timer goes before all calls, and a new leader makes the waiting effects at once. Without a pause each leader would run the
 * fatal method first, and no call could cancel it.
 */
export class FatalTimers {
  private readonly sql: Sql;
  /**
   * Only the first late timer after a start is watched. If a later one crashes the node, it is the first after the
   * restart.
   */
  private hasWatched = false;
  private watched: number | null = null;
  private ends: Map<number, number> | null = null;

  /** @param sql a handle whose writes do not enter the log */
  constructor(sql: Sql) {
    this.sql = sql;
  }

  /** The cluster time before which this node starts no timer. */
  get pauseEndsMs(): number {
    return this.pauses.get(timers) ?? 0;
  }

  /**
   * Whether this node makes no effects. The timer of a waiting effect keeps proposing commands, and the first one after
   * the end of the pause lifts it (`pass`).
   */
  get pausesEffects(): boolean {
    return this.pauses.has(effects);
  }

  /** Returns whether the next method is watched. Then it must not run before this write is durable. */
  begin(clusterMs: number, lateness: () => number): boolean {
    const lateMs = this.hasWatched ? 0 : lateness();
    if (lateMs < minLateMs) return false;
    this.hasWatched = true;
    this.watch(timers, clusterMs + Math.min(Math.max(lateMs, minPauseMs), maxPauseMs));
    return true;
  }

  /**
   * Like `begin`, for the method that takes the result of an effect, which an earlier leader may have crashed on. Such
   * results come in any order, so all of them are watched, and not only the first.
   */
  beginResults(clusterMs: number): boolean {
    if (this.watched !== null) return false;
    this.watch(effects, clusterMs + effectPauseMs);
    return true;
  }

  /** Call it when the watched method has ended, in any way. */
  end(): void {
    if (this.watched !== null) this.remove(this.watched);
    this.watched = null;
  }

  /** Call it with the time of each applied command. */
  pass(clusterMs: number): void {
    if (clusterMs >= (this.pauses.get(effects) ?? Infinity)) this.remove(effects);
  }

  private watch(id: number, endMs: number): void {
    this.end();
    this.pauses.delete(id);
    this.watched = id;
    this.sql.exec(`CREATE TABLE IF NOT EXISTS ${table} (id INTEGER PRIMARY KEY, end_ms INTEGER NOT NULL)`);
    this.sql.exec(`INSERT OR REPLACE INTO ${table} VALUES (?, ?)`, id, endMs);
  }

  private remove(id: number): void {
    this.pauses.delete(id);
    this.sql.exec(`DELETE FROM ${table} WHERE id = ?`, id);
  }

  /**
   * The cluster times at which the pauses end, by the ids of their rows. They were stored before this node last
   * started.
   */
  private get pauses(): Map<number, number> {
    this.ends ??= new Map(this.readPauses().map(({ id, end_ms: endMs }) => [id, endMs]));
    return this.ends;
  }

  private readPauses(): readonly { id: number; end_ms: number }[] {
    if (!hasTable(this.sql, table)) return [];
    return this.sql.exec<{ id: number; end_ms: number }>(`SELECT id, end_ms FROM ${table}`).toArray();
  }
}
