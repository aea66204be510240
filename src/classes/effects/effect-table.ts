/**
 * Stores effects in their queues (`stored-names.ts`).
 *
 * A queue has a row in `replicated_targets` for as long as it has effects. Only its first effect is retried, so the
 * count of tries and the pause belong to that row.
 */

import type { Sql } from "../../support/sql/sql.ts";
import type { Clock, CommandContext } from "../base/parts.ts";
import { decodeValue, encodeValue } from "../codec/values.ts";
import type { PlainEffect } from "./effect.ts";
import { Failures } from "./failures.ts";
import type { EffectFailure, Retried, Terms } from "./retry-policy.ts";
import { isAside } from "./stored-names.ts";

export interface DueEffect extends Retried {
  /** The name of its queue. */
  readonly target: string;
  /** Grows from one effect to the next. */
  readonly number: number;
  /** The same at each try. */
  readonly id: string;
}

/** An effect as an export has it. */
export interface CarriedEffect extends Pick<DueEffect, "target" | "id" | "endsMs" | "method"> {
  readonly effect: Uint8Array;
}

export type QueueRow = { target: string; effects: number; tries: number; is_paused: number };
type EffectRow = { number: number; id: string; ends_ms: number; method: string | null; effect: ArrayBuffer };

/** After this long without a result, the group wakes, and its leader looks whether the effect is under way. */
export const patienceMs = 60_000;
/** The values of `is_paused`. 0.10.0 selects only the first two, and so leaves the effects that are set aside alone. */
export const queueStates = { open: 0, paused: 1, aside: 2 } as const;
const queueColumns = "target, effects, tries, is_paused";

export class EffectTable {
  readonly failures: Failures<EffectFailure>;
  private readonly sql: Sql;

  constructor(sql: Sql) {
    this.sql = sql;
    this.failures = new Failures(sql, "effect");
    sql.exec(`CREATE TABLE IF NOT EXISTS replicated_effects (target TEXT NOT NULL, number INTEGER NOT NULL,
      id TEXT NOT NULL, ends_ms INTEGER NOT NULL, method TEXT, effect BLOB NOT NULL,
      PRIMARY KEY (target, number)) WITHOUT ROWID`);
    sql.exec(`CREATE TABLE IF NOT EXISTS replicated_targets (target TEXT NOT NULL PRIMARY KEY,
      effects INTEGER NOT NULL, tries INTEGER NOT NULL, is_paused INTEGER NOT NULL, due_ms INTEGER NOT NULL)
      WITHOUT ROWID`);
    sql.exec("CREATE INDEX IF NOT EXISTS replicated_targets_due ON replicated_targets (is_paused, due_ms)");
  }

  /** Returns the first effect of the queue behind the one with this number, and its stored size. */
  next(target: string, after: number): (DueEffect & { readonly bytes: number }) | null {
    const [row] = this.sql
      .exec<EffectRow & { tries: number }>(
        `SELECT number, id, ends_ms, method, effect, tries FROM replicated_effects JOIN replicated_targets USING (target)
          WHERE target = ? AND number > ? ORDER BY number LIMIT 1`,
        target,
        after,
      )
      .toArray();
    if (row === undefined) return null;
    const { number, id, ends_ms: endsMs, method, tries } = row;
    const bytes = row.effect.byteLength + (method?.length ?? 0);
    return { target, number, id, endsMs, method, tries, bytes, ...decodeEffect(new Uint8Array(row.effect)) };
  }

  firstNumber(target: string): number | undefined {
    const select = "SELECT number FROM replicated_effects WHERE target = ? ORDER BY number LIMIT 1";
    return this.sql.exec<{ number: number }>(select, target).toArray()[0]?.number;
  }

  /** Ids have no index, so this reads all effects. */
  find(id: string): Pick<DueEffect, "target" | "number"> | undefined {
    const select = "SELECT target, number FROM replicated_effects WHERE id = ? LIMIT 1";
    return this.sql.exec<{ target: string; number: number }>(select, id).toArray()[0];
  }

  idsIn(target: string): readonly Pick<DueEffect, "id" | "target" | "number">[] {
    const select = "SELECT id, target, number FROM replicated_effects WHERE target = ?";
    return this.sql.exec<{ id: string; target: string; number: number }>(select, target).toArray();
  }

  queue(target: string): QueueRow | undefined {
    const select = `SELECT ${queueColumns} FROM replicated_targets WHERE target = ?`;
    return this.sql.exec<QueueRow>(select, target).toArray()[0];
  }

  /** Returns the first name of a queue from this one on. The names of failures begin with `#`, and so sort before all. */
  nameFrom(name: string): string | undefined {
    const select = "SELECT target FROM replicated_targets WHERE target >= ? ORDER BY target LIMIT 1";
    return this.sql.exec<{ target: string }>(select, name === "" ? "$" : name).toArray()[0]?.target;
  }

  /** Returns the queues in this state that are due by that cluster time, the earliest first. */
  queues(state: keyof typeof queueStates, limit: number, byMs = Number.MAX_SAFE_INTEGER): readonly QueueRow[] {
    const select = `SELECT ${queueColumns} FROM replicated_targets WHERE is_paused = ? AND due_ms <= ?
      ORDER BY due_ms, target LIMIT ?`;
    return this.sql.exec<QueueRow>(select, queueStates[state], byMs, limit).toArray();
  }

  /** Returns the open queues that have begun last. */
  newestQueues(limit: number): readonly QueueRow[] {
    const select = `SELECT ${queueColumns} FROM replicated_targets WHERE is_paused = 0 ORDER BY due_ms DESC LIMIT ?`;
    return this.sql.exec<QueueRow>(select, limit).toArray();
  }

  get nextDueMs(): number | null {
    const next = `SELECT min(first_ms) AS next_ms FROM (
      SELECT min(due_ms) AS first_ms FROM replicated_targets WHERE is_paused = 0 UNION ALL
      SELECT min(due_ms) FROM replicated_targets WHERE is_paused = 1)`;
    return this.sql.exec<{ next_ms: number | null }>(next).toArray()[0]?.next_ms ?? null;
  }

  /** Counts the effects that are set aside, in at most this many queues. A negative limit is none. */
  countAside(limit = -1): number {
    const select =
      "SELECT total(effects) AS count FROM (SELECT effects FROM replicated_targets WHERE is_paused = 2 LIMIT ?)";
    return this.sql.exec<{ count: number }>(select, limit).toArray()[0]?.count ?? 0;
  }

  /** Adds an effect to the end of its queue. */
  insert({ target, id, endsMs, method, effect }: CarriedEffect, number: number, clock: Clock): void {
    this.count(target, clock, isAside(target) ? decodeEffect(effect).terms.aside?.sinceMs : undefined);
    this.sql.exec(
      "INSERT INTO replicated_effects VALUES (?, ?, ?, ?, ?, ?)",
      target,
      number,
      id,
      endsMs,
      method,
      effect,
    );
  }

  /** Moves an effect to the end of another queue. */
  move(due: DueEffect, to: string, endsMs: number, command: CommandContext): void {
    const { target, number, terms } = due;
    this.leave(due);
    this.count(to, command, terms.aside?.sinceMs);
    const update = "UPDATE replicated_effects SET target = ?, number = ?, ends_ms = ? WHERE target = ? AND number = ?";
    this.sql.exec(update, to, command.nextNumber(), endsMs, target, number);
  }

  setTerms({ target, number, effect }: DueEffect, terms: Terms): void {
    const update = "UPDATE replicated_effects SET effect = ? WHERE target = ? AND number = ?";
    this.sql.exec(update, encodeValue({ ...effect, terms }, ""), target, number);
  }

  remove(due: Pick<DueEffect, "target" | "number">): void {
    this.leave(due);
    this.sql.exec("DELETE FROM replicated_effects WHERE target = ? AND number = ?", due.target, due.number);
  }

  /** Lets the leader send the effects of a queue. */
  open(target: string, tries: number, { clusterMs }: Clock): void {
    const update = "UPDATE replicated_targets SET tries = ?, due_ms = ?, is_paused = 0 WHERE target = ?";
    this.sql.exec(update, tries, clusterMs + patienceMs, target);
  }

  pause(target: string, tries: number, pauseMs: number, { clusterMs }: Clock): void {
    const update = "UPDATE replicated_targets SET tries = ?, due_ms = ?, is_paused = 1 WHERE target = ?";
    this.sql.exec(update, tries, clusterMs + pauseMs, target);
  }

  pauseAll({ clusterMs }: Clock): void {
    this.sql.exec(
      "UPDATE replicated_targets SET is_paused = 1, due_ms = min(due_ms, ?) WHERE is_paused = 0",
      clusterMs,
    );
  }

  /** Waits for another while for the results of at most this many open queues that are due. */
  renewPatience(limit: number, { clusterMs }: Clock): void {
    const update = `UPDATE replicated_targets SET due_ms = ?1 + ${patienceMs} WHERE target IN (
      SELECT target FROM replicated_targets WHERE is_paused = 0 AND due_ms <= ?1 ORDER BY due_ms, target LIMIT ?2)`;
    this.sql.exec(update, clusterMs, limit);
  }

  /** Counts one more effect. A queue that is set aside has the time of its first failure in place of a due time. */
  private count(target: string, { clusterMs, timeMs }: Clock, failedMs = timeMs): void {
    const insert =
      "INSERT INTO replicated_targets VALUES (?, 1, 1, ?, ?) ON CONFLICT DO UPDATE SET effects = effects + 1";
    // 0.10.0 restores such a queue as an open one.
    if (isAside(target)) this.sql.exec(`${insert}, is_paused = 2`, target, queueStates.aside, failedMs);
    else this.sql.exec(insert, target, queueStates.open, clusterMs + patienceMs);
  }

  private leave({ target, number }: Pick<DueEffect, "target" | "number">): void {
    if (this.failures.get(target, number) !== undefined) this.failures.delete(target);
    this.sql.exec("UPDATE replicated_targets SET effects = effects - 1 WHERE target = ?", target);
    this.sql.exec("DELETE FROM replicated_targets WHERE target = ? AND effects = 0", target);
  }
}

/** The terms are a further field of the stored effect, which 0.10.0 ignores. */
function decodeEffect(bytes: Uint8Array): Pick<DueEffect, "effect" | "terms"> {
  const { terms = {}, ...effect } = decodeValue(bytes) as PlainEffect & { readonly terms?: Terms };
  return { effect, terms };
}
