/**
 * Keeps the effects that methods asked for until they have happened or were given up.
 *
 * An effect is stored in a replicated table together with the method's writes, so any leader can make it after the
 * commit (`EffectRunner`). The leader reports each try through the log. `apply` then deletes the effect and runs the
 * method that awaits its result, or plans the next try.
 *
 * Effects with the same target happen in order. So the count of tries and the pause after a failure belong to the
 * target.
 */

import { type ByteReader, ByteWriter, MalformedError } from "../../support/bytes/records.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { asPlain, asStored, type Effect, type EffectResult, type PlainEffect, targetOf } from "./effect.ts";
import { copyEffects, firstEffectCopy, noteEffect } from "./effect-copies.ts";
import { isHalfRestored } from "../base/marks.ts";
import type { Clock, CommandContext, Part } from "../base/parts.ts";
import type { Schedules } from "./schedules.ts";
import { decodeValue, encodeUpTo } from "../codec/values.ts";
import { thrownText } from "../base/thrown-text.ts";

export interface DueEffect {
  readonly target: string;
  /** Grows from one effect to the next. */
  readonly number: number;
  /** The same at each try. */
  readonly id: string;
  readonly effect: PlainEffect;
  /** When the effect is given up, on the clock that the object's methods see. */
  readonly endsMs: number;
  /** How many tries the target has had since it last answered, including this try. */
  readonly tries: number;
}

/** An effect as an export has it. */
export interface CarriedEffect extends Pick<DueEffect, "target" | "id" | "endsMs"> {
  readonly method: string | null;
  readonly effect: Uint8Array;
}

/** What a restore does with the effects that were pending at the time of its export. */
export type EffectChoice = "send" | "drop";

/** What came of one try. */
export interface Attempt extends Pick<DueEffect, "target" | "number" | "id"> {
  /** `failed` may work later, and `impossible` can't. Both have a text with the reason. */
  readonly kind: (typeof attemptKinds)[number];
  /** Made by `encodeValue`. */
  readonly value: Uint8Array;
}

const attemptKinds = ["returned", "threw", "failed", "impossible"] as const;

/** The view of the waiting effects that the leader's `EffectRunner` reads. */
export interface EffectQueue {
  /** The targets that are not in a pause between two tries. */
  targets(): readonly string[];
  /** The first effect for this target behind the one with this number. */
  next(target: string, after: number): DueEffect | null;
}

/** After this long without a result, the group wakes, and its leader looks whether the effect is under way. */
export const patienceMs = 60_000;
const firstPauseMs = 1000;
const maxPauseMs = 600_000;
const defaultWithinMs = 3_600_000;
const maxWithinMs = 7 * 86_400_000;
/** The most effects that can wait for one target. So many pile up only if it does not respond. */
const maxPerTarget = 10_000;
/** The most targets that one timer command handles. */
const targetsPerCommand = 20;
/** The most targets that `targets` returns at once. */
const targetsPerLook = 100;
/** SQLite's rows have at most 2 MB. */
const maxEffectBytes = 1_000_000;

const insertion = "INSERT INTO replicated_effects VALUES (?, ?, ?, ?, ?, ?)";

type EffectRow = { number: number; id: string; ends_ms: number; effect: ArrayBuffer; tries: number };
type TargetRow = { target: string; tries: number; is_paused: number };

export class Effects implements Part, EffectQueue {
  private readonly sql: Sql;
  private readonly schedules: Schedules;
  private readonly changed: (queue: EffectQueue) => void;
  private readonly givenUp: (id: string, reason: string) => void;
  /**
   * The range of the numbers of the effects that methods have added on this node since it started. Any other effect
   * comes from an earlier leader (`reportsInherited`).
   */
  private readonly own = { first: Infinity, last: 0 };

  /**
   * @param schedules stores a result as a scheduled call if its `then` method can't run yet, as when the leader's code
   * does not have it, or the object's data is moving
   * @param changed called on each node after commands were applied
   * @param givenUp reports an effect that has failed, if it has no `then` method to receive the error
   */
  constructor(
    sql: Sql,
    schedules: Schedules,
    changed: (queue: EffectQueue) => void,
    givenUp: (id: string, reason: string) => void,
  ) {
    this.sql = sql;
    this.schedules = schedules;
    this.changed = changed;
    this.givenUp = givenUp;
    sql.exec(`CREATE TABLE IF NOT EXISTS replicated_effects (target TEXT NOT NULL, number INTEGER NOT NULL,
      id TEXT NOT NULL, ends_ms INTEGER NOT NULL, method TEXT, effect BLOB NOT NULL,
      PRIMARY KEY (target, number)) WITHOUT ROWID`);
    sql.exec(`CREATE TABLE IF NOT EXISTS replicated_targets (target TEXT NOT NULL PRIMARY KEY,
      effects INTEGER NOT NULL, tries INTEGER NOT NULL, is_paused INTEGER NOT NULL, due_ms INTEGER NOT NULL)
      WITHOUT ROWID`);
    sql.exec("CREATE INDEX IF NOT EXISTS replicated_targets_due ON replicated_targets (is_paused, due_ms)");
  }

  /** Returns the id of the effect. */
  add(given: Effect, command: CommandContext): string {
    const plain = asPlain(given);
    const { then: method = null, withinMs = defaultWithinMs, ...effect } = plain;
    // SQLite would return another text for a lone surrogate, by which nothing finds the effect.
    const target = targetOf(plain, command.hosts).toWellFormed();
    if (!(withinMs >= 0 && withinMs <= maxWithinMs)) {
      throw new RangeError(`withinMs must be from 0 to ${maxWithinMs}.`);
    }
    const encoded = encodeUpTo(asStored(effect), "The effect contains", maxEffectBytes, tooLarge);
    // Within a call, `crypto` is replaced, and derives this id from the call's random seed.
    const id = crypto.randomUUID();
    const number = command.nextNumber();
    this.refuseLongQueue(target);
    this.count(target, command);
    this.own.first = Math.min(this.own.first, number);
    this.own.last = number;
    const endsMs = command.timeMs + Math.ceil(withinMs);
    this.sql.exec(insertion, target, number, id, endsMs, method, encoded);
    return id;
  }

  targets(): readonly string[] {
    if (isHalfRestored(this.sql)) return [];
    const oldest = "SELECT target FROM replicated_targets WHERE is_paused = 0 ORDER BY due_ms LIMIT ?";
    return this.sql
      .exec<{ target: string }>(oldest, targetsPerLook)
      .toArray()
      .map(({ target }) => target);
  }

  next(target: string, after: number): DueEffect | null {
    const row = this.sql
      .exec<EffectRow>(
        `SELECT number, id, ends_ms, effect, tries FROM replicated_effects JOIN replicated_targets USING (target)
          WHERE target = ? AND number > ? ORDER BY number LIMIT 1`,
        target,
        after,
      )
      .toArray()[0];
    if (row === undefined) return null;
    const effect = decodeValue(new Uint8Array(row.effect)) as PlainEffect;
    return { target, number: row.number, id: row.id, effect, endsMs: row.ends_ms, tries: row.tries };
  }

  nextTimerMs(): number | null {
    if (isHalfRestored(this.sql)) return null;
    const next = `SELECT min(first_ms) AS next_ms FROM (
      SELECT min(due_ms) AS first_ms FROM replicated_targets WHERE is_paused = 0 UNION ALL
      SELECT min(due_ms) FROM replicated_targets WHERE is_paused = 1)`;
    return this.sql.exec<{ next_ms: number | null }>(next).toArray()[0]?.next_ms ?? null;
  }

  /**
   * Returns by how much the earliest due effect has passed its deadline. The timer gives up such an effect, and so runs
   * the method that awaits its result.
   */
  lateMs(clusterMs: number, timeMs: number): number {
    const select = `SELECT min((SELECT ends_ms FROM replicated_effects AS e WHERE e.target = t.target ORDER BY number LIMIT 1))
      AS ends_ms FROM replicated_targets AS t WHERE is_paused = 0 AND due_ms <= ?`;
    return timeMs - (this.sql.exec<{ ends_ms: number | null }>(select, clusterMs).toArray()[0]?.ends_ms ?? timeMs);
  }

  /**
   * Whether a report has the result of an effect that was added before this machine started, or by another leader. The
   * method that takes such a result may have crashed earlier leaders (`FatalTimers`).
   */
  reportsInherited(reader: ByteReader): boolean {
    try {
      return decodeAttempts(reader).some(({ number }) => number < this.own.first || number > this.own.last);
    } catch (error) {
      if (error instanceof MalformedError) return false;
      throw error;
    }
  }

  /** Begins the next tries, and gives up those of which no leader has reported a result. */
  timeHasCome(command: CommandContext): void {
    if (isHalfRestored(this.sql) || !this.takeCopies(command)) return;
    const due = this.sql
      .exec<TargetRow>(
        `SELECT target, tries, is_paused FROM replicated_targets WHERE is_paused IN (0, 1) AND due_ms <= ?
          ORDER BY due_ms, target LIMIT ?`,
        command.clusterMs,
        targetsPerCommand,
      )
      .toArray();
    for (const { target, tries, is_paused: isPaused } of due) {
      command.afterMethods(() => {
        if (command.isFull) return;
        const first = isPaused === 0 ? this.next(target, 0) : null;
        if (first !== null && command.timeMs >= first.endsMs) this.giveUp(first, "there was no answer", command);
        else this.begin(target, tries + isPaused, command);
      });
    }
  }

  /** Applies what the leader reports of its tries. A result that comes again finds its effect no more. */
  apply(reader: ByteReader, command: CommandContext): void {
    // No method could take the results. The effects happen again after the restore.
    if (isHalfRestored(this.sql)) return;
    for (const { target, number, id, kind, value: encoded } of decodeAttempts(reader)) {
      const value = decodeValue(encoded);
      command.afterMethods(() => {
        // The leader makes the others again, with the same ids.
        if (command.isFull) return;
        // A result must not pass an earlier one that was left out.
        const row = this.next(target, kind === "failed" ? number - 1 : 0);
        if (row?.number !== number || row.id !== id) return;
        if (kind === "failed") this.failed(target, String(value), command);
        else if (kind === "impossible") this.giveUp(row, String(value), command);
        else if (kind === "returned") this.end(row, { id, ok: true, value }, command);
        else this.end(row, { id, ok: false, error: errorOf(value), givenUp: false }, command);
      });
    }
  }

  publish(): void {
    this.changed(this);
  }

  /**
   * Pauses all targets while the object is closed for maintenance, and copies the effects for its backup. A pause ends
   * with a try, so no effect is given up only because it has waited.
   */
  hold(clock: Clock): void {
    if (this.nextTimerMs() === null) return;
    const pause = "UPDATE replicated_targets SET is_paused = 1, due_ms = min(due_ms, ?) WHERE is_paused = 0";
    this.sql.exec(pause, clock.clusterMs);
    copyEffects(this.sql, clock);
  }

  /**
   * Takes the effects of an export. One that is still pending here is not added twice, and `drop` deletes it. The others
   * get a new deadline if theirs is near or has passed.
   */
  restore(effects: readonly CarriedEffect[], choice: EffectChoice, command: CommandContext): void {
    for (const [target, carried] of Map.groupBy(effects, (one) => one.target)) {
      const select = "SELECT id, number FROM replicated_effects WHERE target = ?";
      const rows = this.sql.exec<{ id: string; number: number }>(select, target).toArray();
      const pending = new Map(rows.map(({ id, number }) => [id, number]));
      for (const { id, endsMs, method, effect } of carried) {
        const number = pending.get(id);
        if (choice === "drop" && number !== undefined) this.remove(target, number);
        if (choice === "drop" || number !== undefined) continue;
        this.count(target, command);
        const deadlineMs = Math.max(endsMs, Math.ceil(command.timeMs) + defaultWithinMs);
        this.sql.exec(insertion, target, command.nextNumber(), id, deadlineMs, method, effect);
      }
    }
  }

  /** Deletes the copies from `hold`, and adds the effects that this object has never had. Returns false if copies remain. */
  private takeCopies(command: CommandContext): boolean {
    for (let copy = firstEffectCopy(this.sql); copy !== null; copy = firstEffectCopy(this.sql)) {
      if (command.isFull) return false;
      const { target, number, id } = copy;
      this.schedules.remove(copy.scheduleId);
      if (!noteEffect(this.sql, copy) || this.next(target, number - 1)?.id === id) continue;
      this.count(target, command);
      this.sql.exec(insertion, target, command.nextNumber(), id, copy.endsMs, copy.method, copy.effect);
    }
    return true;
  }

  private refuseLongQueue(target: string): void {
    const select = "SELECT effects FROM replicated_targets WHERE target = ?";
    const [row] = this.sql.exec<{ effects: number }>(select, target).toArray();
    // Before anything is written, because the method may catch the error.
    if ((row?.effects ?? 0) >= maxPerTarget) {
      throw new RangeError(`${maxPerTarget} effects are already waiting for a response from ${target}`);
    }
  }

  /** Counts one more effect for the target, and begins with it if there are no others. */
  private count(target: string, command: CommandContext): void {
    const insert =
      "INSERT INTO replicated_targets VALUES (?, 1, 1, 0, ?) ON CONFLICT DO UPDATE SET effects = effects + 1";
    this.sql.exec(insert, target, command.clusterMs + patienceMs);
  }

  private begin(target: string, tries: number, { clusterMs }: CommandContext): void {
    const update = "UPDATE replicated_targets SET tries = ?, due_ms = ?, is_paused = 0 WHERE target = ?";
    this.sql.exec(update, tries, clusterMs + patienceMs, target);
  }

  /** Only the first effect of a target is tried again and again, and the others wait for it. */
  private failed(target: string, reason: string, command: CommandContext): void {
    const first = this.next(target, 0);
    if (first === null) return;
    if (command.timeMs >= first.endsMs) {
      this.giveUp(first, reason, command);
      return;
    }
    const [row] = this.sql
      .exec<{ tries: number }>("SELECT tries FROM replicated_targets WHERE target = ?", target)
      .toArray();
    const pauseMs = Math.min(firstPauseMs * 2 ** Math.min((row?.tries ?? 1) - 1, 20), maxPauseMs);
    const update = "UPDATE replicated_targets SET due_ms = ?, is_paused = 1 WHERE target = ?";
    // The last try comes when the time ends.
    const leftMs = Math.max(0, first.endsMs - command.timeMs);
    this.sql.exec(update, command.clusterMs + Math.min(pauseMs, leftMs), target);
  }

  private giveUp(first: DueEffect, reason: string, command: CommandContext): void {
    const error = new Error(`The effect was abandoned: ${reason}.`);
    this.end(first, { id: first.id, ok: false, error, givenUp: true }, command);
  }

  /** Returns the method that awaits the effect's result. */
  private remove(target: string, number: number): string | null {
    const { sql } = this;
    const [row] = sql
      .exec<{ method: string | null }>(
        "DELETE FROM replicated_effects WHERE target = ? AND number = ? RETURNING method",
        target,
        number,
      )
      .toArray();
    sql.exec("UPDATE replicated_targets SET effects = effects - 1 WHERE target = ?", target);
    sql.exec("DELETE FROM replicated_targets WHERE target = ? AND effects = 0", target);
    return row?.method ?? null;
  }

  /** Deletes the effect, so that its method runs once, and begins with the next one. */
  private end({ target, number, id }: DueEffect, result: EffectResult, command: CommandContext): void {
    const method = this.remove(target, number);
    this.begin(target, 1, command);
    if (method === null) {
      if (!result.ok) this.givenUp(id, result.error.message);
      return;
    }
    const canRun = command.hasMethod(method) && !this.schedules.isPaused(command) && !this.schedules.hasBacklog(method);
    const schedule = (): boolean => this.schedules.tryToAdd(method, [result], command);
    if (!canRun && schedule()) return;
    command.run(method, [result], 0, (cause) => {
      if (schedule() && cause === "space") this.schedules.beginBacklog(method, command);
    });
  }
}

/** Encodes what came of tries, in their order. */
export function encodeAttempts(attempts: readonly Attempt[]): Uint8Array<ArrayBuffer> {
  return new ByteWriter()
    .list(attempts, (writer, { target, number, id, kind, value }) => {
      writer.text(target).u53(number).text(id).u8(attemptKinds.indexOf(kind)).bytes(value);
    })
    .finish();
}

function decodeAttempts(reader: ByteReader): readonly Attempt[] {
  const attempts = reader.list((): Attempt => {
    const [target, number, id] = [reader.text(), reader.u53(), reader.text()];
    return { target, number, id, kind: reader.choice(attemptKinds), value: reader.bytes() };
  });
  reader.end();
  return attempts;
}

function tooLarge(): RangeError {
  return new RangeError(`The effect has more than ${maxEffectBytes} bytes.`);
}

function errorOf(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(thrownText(thrown), { cause: thrown });
}
