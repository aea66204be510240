/**
 * Stores why, how often and since when an effect, a schedule or the alarm has failed.
 *
 * A node of 0.10.0 would take a new table for one of the class, and could not insert into a table with a new column. So
 * a failure is a row of `replicated_targets` with a value of `is_paused` that 0.10.0 never selects. Its other columns
 * have the name of the work, its `serial`, the failure as JSON, and the time of the first failure, which is indexed.
 *
 * A restore or a leader of 0.10.0 ends work without deleting its failure. So a failure counts only while the work of
 * its name has the same `serial`: the number of the first effect of a queue, or the time at which a method was first due.
 */

import type { Sql } from "../../support/sql/sql.ts";

export interface Failure {
  /** This time and the following ones are on the clock that methods see. */
  readonly sinceMs: number;
  readonly attempts: number;
  readonly error: string;
  readonly nextMs: number;
}

type Kind = keyof typeof kinds;

/** `substr` would end a text at a zero byte, which the name of an object can have. */
const queueOfRow = "CAST(substr(CAST(f.target AS BLOB), 9) AS TEXT)";
const kinds = {
  effect: {
    state: 3,
    isCurrent: `f.effects IS (SELECT min(number) FROM replicated_effects AS e WHERE e.target = ${queueOfRow})`,
  },
  schedule: {
    state: 4,
    isCurrent: "f.effects IS (SELECT time_ms FROM replicated_schedules WHERE id = CAST(substr(f.target, 11) AS INT))",
  },
  // Its serial is among the encoded arguments, so only `Schedules` can compare it.
  alarm: { state: 5, isCurrent: "EXISTS (SELECT 1 FROM replicated_schedules WHERE id <= 0)" },
} as const;
const maxErrorLength = 300;
const sweptPerCommand = 100;

const keyOf = (kind: Kind, name: string): string => `#${kind} ${name}`;

/** Returns the failure after one more attempt. */
export function failedAgain(earlier: Failure | undefined, error: string, timeMs: number, pauseMs: number): Failure {
  return {
    sinceMs: earlier?.sinceMs ?? timeMs,
    attempts: (earlier?.attempts ?? 0) + 1,
    error: error.slice(0, maxErrorLength).toWellFormed(),
    nextMs: timeMs + pauseMs,
  };
}

export class Failures<Stored extends Failure = Failure> {
  private readonly sql: Sql;
  private readonly kind: Kind;
  /** The rows of this kind, as `f`. */
  private readonly rows: string;

  constructor(sql: Sql, kind: Kind) {
    this.sql = sql;
    this.kind = kind;
    this.rows = `replicated_targets AS f WHERE f.is_paused = ${kinds[kind].state}`;
  }

  get(name: string, serial: number): Stored | undefined {
    const select = "SELECT tries AS json FROM replicated_targets WHERE target = ? AND effects = ?";
    const [row] = this.sql.exec<{ json: string }>(select, keyOf(this.kind, name), serial).toArray();
    return row && (JSON.parse(row.json) as Stored);
  }

  set(name: string, serial: number, failure: Stored): void {
    const insert = "INSERT OR REPLACE INTO replicated_targets VALUES (?, ?, ?, ?, ?)";
    const { state } = kinds[this.kind];
    this.sql.exec(insert, keyOf(this.kind, name), serial, JSON.stringify(failure), state, failure.sinceMs);
  }

  /** Adds nothing to the log for work that has not failed. */
  delete(name: string): void {
    const key = keyOf(this.kind, name);
    if (this.sql.exec("SELECT 1 FROM replicated_targets WHERE target = ?", key).toArray().length === 0) return;
    this.sql.exec("DELETE FROM replicated_targets WHERE target = ?", key);
  }

  clear(): void {
    this.sql.exec("DELETE FROM replicated_targets WHERE is_paused = ?", kinds[this.kind].state);
  }

  /** Deletes some of the failures whose work has ended. */
  sweep(): void {
    const select = `SELECT target, ${kinds[this.kind].isCurrent} AS is_current FROM ${this.rows} ORDER BY due_ms LIMIT ?`;
    for (const row of this.sql.exec<{ target: string; is_current: number }>(select, sweptPerCommand).toArray()) {
      if (row.is_current === 0) this.delete(this.nameIn(row.target));
    }
  }

  /** Returns the first name from this one on. Its work may have ended. */
  nameFrom(name: string): string | undefined {
    const select = "SELECT target FROM replicated_targets WHERE target >= ? AND target < ? ORDER BY target LIMIT 1";
    const [row] = this.sql.exec<{ target: string }>(select, keyOf(this.kind, name), `#${this.kind}!`).toArray();
    return row && this.nameIn(row.target);
  }

  get oldest(): { readonly name: string; readonly failure: Stored } | undefined {
    const select = `SELECT target, tries AS json FROM ${this.rows} AND ${kinds[this.kind].isCurrent} ORDER BY due_ms LIMIT 1`;
    const [row] = this.sql.exec<{ target: string; json: string }>(select).toArray();
    return row && { name: this.nameIn(row.target), failure: JSON.parse(row.json) as Stored };
  }

  /** Counts the failures, and the effects behind them. A negative limit is none. */
  count(limit: number): { readonly failing: number; readonly waiting: number } {
    const queue = `(SELECT q.effects - 1 FROM replicated_targets AS q WHERE q.target = ${queueOfRow})`;
    const select = `SELECT count(*) AS failing, total(behind) AS waiting FROM (
      SELECT ${this.kind === "effect" ? queue : 0} AS behind FROM ${this.rows} AND ${kinds[this.kind].isCurrent} LIMIT ?)`;
    const [row] = this.sql.exec<{ failing: number; waiting: number }>(select, limit).toArray();
    return row ?? { failing: 0, waiting: 0 };
  }

  private nameIn(key: string): string {
    return key.slice(keyOf(this.kind, "").length);
  }
}
