/**
 * Remembers the last refusal that no caller has seen, such as that of `fetch` in an alarm.
 *
 * A refusal usually reaches the caller of the method. But an alarm or background work has no caller, so its author
 * might never learn of it. So the node stores the last such refusal, and its status shows that for a week.
 */

import { hasTable } from "../../support/sql/definitions.ts";
import type { UnseenRefusal } from "../../node/contract/internal.ts";
import type { Sql } from "../../support/sql/sql.ts";
import type { ReplicatedClass } from "../base/replicated-class.ts";
import { alarmMethod } from "../effects/schedules.ts";

/** This table is not replicated, so each node has its own last refusal. */
const table = "raft_watch_refusal";
const shownMs = 7 * 86_400_000;
/**
 * The same refusal is not stored again within this time, because one that occurs in each call would write a row each
 * time.
 */
const repeatMs = 60_000;
const maxReasonLength = 1000;

type Row = { method: string; reason: string; atMs: number };

export class Refusals {
  private readonly sql: Sql;
  private readonly object: ReplicatedClass;
  private row: Row | undefined;
  private isStored = true;

  /** @param sql a handle whose writes do not enter the log */
  constructor(sql: Sql, object: ReplicatedClass) {
    this.sql = sql;
    this.object = object;
    const select = `SELECT method, reason, at_ms AS atMs FROM ${table}`;
    if (hasTable(sql, table)) [this.row] = sql.exec<Row>(select).toArray();
  }

  get last(): UnseenRefusal | undefined {
    if (this.row === undefined) return undefined;
    const { method, reason, atMs } = this.row;
    return Date.now() - atMs < shownMs ? { method, reason, atMs } : undefined;
  }

  /**
   * Remembers a refusal. Returns false if it repeats the last one within `repeatMs`.
   *
   * @param name the method's name, or empty for code outside of a call
   */
  add(name: string, text: string): boolean {
    const [method, reason] = [name === alarmMethod ? "alarm" : name, text.slice(0, maxReasonLength)];
    const { row } = this;
    if (row?.method === method && row.reason === reason && Date.now() - row.atMs < repeatMs) return false;
    this.row = { method, reason, atMs: Date.now() };
    this.isStored = false;
    return true;
  }

  /** Remembers a refusal, and logs it unless it repeats the last one. */
  warn(method: string, reason: string): void {
    if (this.add(method, reason)) this.object.failed(method, reason);
  }

  /** Writes the last refusal to the table, or deletes one that is no longer shown. Do not call it within a transaction that will be undone. */
  store(): void {
    const { row, sql } = this;
    if (row !== undefined && this.last === undefined && hasTable(sql, table)) {
      sql.exec(`DELETE FROM ${table}`);
      this.row = undefined;
      return;
    }
    if (this.isStored || row === undefined || !hasTable(sql, "replicated_state")) return;
    // The last column is unused, but stored tables have it.
    sql.exec(`CREATE TABLE IF NOT EXISTS ${table} (id INTEGER PRIMARY KEY, method, reason, at_ms, fails_call)`);
    sql.exec(`REPLACE INTO ${table} VALUES (1, ?, ?, ?, 0)`, row.method, row.reason, row.atMs);
    this.isStored = true;
  }
}
