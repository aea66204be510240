/**
 * Runs methods of a replicated object at a later time, until each has succeeded once.
 *
 * `this.schedule()` and `setAlarm()` add a row to a replicated table, in the same transaction as the method's other
 * writes. When the earliest row is due, the leader proposes the machine's timer. That command calls `timeHasCome`,
 * which deletes the row and runs its method, so both commit together. If the method throws, the same row is put back
 * with a later `due_ms`. So a retry takes no further space, and its id still cancels it.
 *
 * Each row has two times: `due_ms` in the cluster's time, by which timers run, and `time_ms` on the clock that methods
 * see.
 */

import { reopeningPauseMs } from "../../group/base/maintenance.ts";
import { hasTable } from "../../support/sql/definitions.ts";
import type { FailingSchedule } from "../../node/contract/internal.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { deleteMarks, isHalfRestored, isVacant, marksAfter, readMark, writeMark } from "../base/marks.ts";
import type { Clock, CommandContext, Part } from "../base/parts.ts";
import { decodeValue, encodeUpTo, encodeValue } from "../codec/values.ts";
import { type Change, changeOf } from "../tables/change.ts";
import { thrownText } from "../base/thrown-text.ts";
import { firstCopyId, firstEffectCopy } from "./effect-copies.ts";
import { failedAgain, type Failure, Failures } from "./failures.ts";
import { thenArguments, methodIn } from "./stored-names.ts";

/** The most methods that one command of the timer runs, so that other calls come in between. */
const methodsPerCommand = 20;
/** SQLite's rows have at most 2 MB. */
const maxArgumentBytes = 1_500_000;

/** The name by which the alarm runs. No class can have a method of this name. */
export const alarmMethod = "#alarm";
export const missingAlarm = (): TypeError => new TypeError("setAlarm() needs a method alarm() in the class.");
/**
 * The ids of the two rows of the alarm: the alarm itself, and its next retry. The ids of other schedules are positive.
 */
const alarmId = 0;
const retryId = -1;
/** As on the platform (Durable Objects docs, "Alarms"). */
export const alarmRetries = 6;
const firstRetryMs = 2000;
/**
 * While an alarm handler waits for the outside, its stored retry is postponed by this time whenever it becomes due.
 * Each postponement costs an entry.
 */
const putOffMs = 10_000;
/**
 * The pauses between retries double up to these times. From then on they are a share of the lateness, so work that fails
 * for good costs less and less. An object has one alarm, but can have any number of schedules.
 */
const slowPauseMs = { method: 3_600_000, alarm: 300_000 };
const slowPauseShare = 1 / 30;
/** This mark has the last id that a migration has given. Such ids count from 1, below those that come from an entry's index. */
const migrationsMark = "scheduled by migrations";
/**
 * An object's data can move to or from an ordinary Durable Object, page by page. Each page pauses the schedules for
 * this long, which is far longer than a move takes from one page to the next.
 */
const holdMs = 600_000;
export const holdMark = "held";
/**
 * A mark with this prefix and the name of a method is set when that method has failed because the storage is full. Its
 * value is the cluster time of the next try. Later schedules of the method wait behind it, and other methods go on, because
 * they may free space. The mark stays until all have run.
 */
const spacePrefix = "no space for ";
const maxSpaceWaitMs = 60_000;
const yearMs = 365 * 86_400_000;

const insertion = "INSERT INTO replicated_schedules VALUES (?, ?, ?, ?, ?)";
const retryDeletion = "DELETE FROM replicated_schedules WHERE id = ? AND args = ?";

type ScheduleRow = { id: number; due_ms: number; time_ms: number; method: string; args: ArrayBuffer };
type DueRow = Pick<ScheduleRow, "id" | "due_ms" | "method">;
type Backlog = { readonly method: string; readonly retryMs: number };

/** A schedule, or the alarm if its id is not positive. Its times are on the clock that methods see. */
export interface PlannedCall {
  readonly id: number;
  readonly method: string;
  readonly args: Uint8Array;
  /** When it was first due. */
  readonly sinceMs: number;
  readonly nextMs: number;
  readonly failure: Failure | undefined;
}

export class Schedules implements Part {
  private readonly failures: Readonly<Record<"schedule" | "alarm", Failures>>;
  private readonly sql: Sql;
  private readonly isWrapped: boolean;

  /**
   * @param isWrapped whether the writes of a handler stay if it throws. Its alarm then ends after the platform's retries,
   * because the next alarm that it has set is kept.
   */
  constructor(sql: Sql, isWrapped: boolean) {
    this.sql = sql;
    this.isWrapped = isWrapped;
    this.failures = { schedule: new Failures(sql, "schedule"), alarm: new Failures(sql, "alarm") };
    sql.exec(`CREATE TABLE IF NOT EXISTS replicated_schedules (id INTEGER PRIMARY KEY, due_ms INTEGER NOT NULL,
      time_ms INTEGER NOT NULL, method TEXT NOT NULL, args BLOB NOT NULL)`);
    sql.exec("CREATE INDEX IF NOT EXISTS replicated_schedules_due ON replicated_schedules (due_ms)");
  }

  /**
   * Returns the id of the schedule.
   *
   * @param command has no numbers in a migration
   */
  add(when: Date | number, method: string, args: readonly unknown[], command: Clock | CommandContext): number {
    const inMs =
      typeof when === "number" ? when : Number((when as Partial<Date> | undefined)?.getTime?.()) - command.timeMs;
    if (!Number.isFinite(inMs)) throw new TypeError("schedule() takes a valid Date, or milliseconds from now.");
    if (
      typeof when === "number" &&
      when > command.timeMs - yearMs &&
      when < command.timeMs + 10 * yearMs &&
      when > 30 * yearMs
    ) {
      throw new RangeError(
        "schedule() takes milliseconds from now, and this number looks like a time. Pass new Date(time).",
      );
    }
    const what = `The arguments of ${method}()`;
    const excess = (): Error => new RangeError(`${what} have more than ${maxArgumentBytes} bytes.`);
    const encoded = encodeUpTo(args, `${what} contain`, maxArgumentBytes, excess);
    const isMigration = !("nextNumber" in command);
    const after = (last: number): number => ("nextNumber" in command ? command.nextNumber() : last + 1);
    let id = after(isMigration ? (readMark(this.sql, migrationsMark) ?? 0) : 0);
    // A restored schedule keeps the id that another log has given it.
    while (this.sql.exec("SELECT 1 FROM replicated_schedules WHERE id = ?", id).toArray().length > 0) {
      id = after(id);
    }
    this.insert(id, inMs, method, encoded, command);
    if (isMigration) writeMark(this.sql, migrationsMark, id);
    return id;
  }

  /** Schedules the method without a delay. Returns false if the arguments can't be stored. */
  tryToAdd(method: string, args: readonly unknown[], command: CommandContext): boolean {
    try {
      this.add(0, method, args, command);
      return true;
    } catch (error) {
      if (error instanceof RangeError || error instanceof TypeError) return false;
      throw error;
    }
  }

  /** Returns whether the method was still to run. */
  remove(id: number): boolean {
    if (!(id > 0)) return false;
    this.failures.schedule.delete(nameOf(id));
    return this.sql.exec("DELETE FROM replicated_schedules WHERE id = ?", id).rowsWritten > 0;
  }

  /** Deletes all schedules and the alarm, with their errors. */
  clear(): void {
    this.sql.exec("DELETE FROM replicated_schedules");
    for (const failures of Object.values(this.failures)) failures.clear();
  }

  /** Makes a call that has failed due now. Returns false for any other, because no method may run before its time. */
  retry({ id, method, sinceMs, failure }: PlannedCall, { clusterMs, timeMs }: Clock): boolean {
    if (failure === undefined) return false;
    const update = `UPDATE replicated_schedules SET due_ms = min(due_ms, ?), time_ms = min(time_ms, ?) WHERE id = ?`;
    // The time of a schedule is in the past, and stays.
    this.sql.exec(update, clusterMs, Math.max(timeMs, sinceMs), id);
    if (this.hasBacklog(method)) writeMark(this.sql, spaceMark(method), clusterMs);
    this.failuresOf(id).set(nameOf(id), sinceMs, { ...failure, nextMs: timeMs });
    return true;
  }

  /** Returns the next id of a schedule. With `onlyFailing`, that schedule may have ended. */
  idAfter(id: number, onlyFailing: boolean): number | undefined {
    if (onlyFailing) return Number(this.failures.schedule.nameFrom(nameOf(id + 1))) || undefined;
    const select = "SELECT id FROM replicated_schedules WHERE id > ? AND id < ? ORDER BY id LIMIT 1";
    return this.sql.exec<{ id: number }>(select, id, firstCopyId).toArray()[0]?.id;
  }

  planned(id: number): PlannedCall | undefined {
    const [row] = this.sql.exec<ScheduleRow>("SELECT * FROM replicated_schedules WHERE id = ?", id).toArray();
    if (row === undefined) return undefined;
    const sinceMs = firstDueMs(row);
    const failure = this.failuresOf(id).get(nameOf(id), sinceMs);
    const nextMs = Math.max(row.time_ms, failure?.nextMs ?? 0);
    return { id, method: row.method, args: new Uint8Array(row.args), sinceMs, nextMs, failure };
  }

  get alarm(): PlannedCall | undefined {
    return this.planned(alarmId) ?? this.planned(retryId);
  }

  /** The alarm if it has failed, and the schedule that has failed for the longest time. */
  get oldestFailing(): readonly PlannedCall[] {
    const { oldest } = this.failures.schedule;
    const calls = [this.alarm, oldest && this.planned(Number(oldest.name))];
    return calls.filter((call): call is PlannedCall => call?.failure !== undefined);
  }

  countFailing(limit: number): number {
    return this.failures.schedule.count(limit).failing + Number(this.alarm?.failure !== undefined);
  }

  /** The time of the one alarm; null if it is not set. */
  get alarmMs(): number | null {
    const select = "SELECT time_ms FROM replicated_schedules WHERE id = ?";
    return this.sql.exec<{ time_ms: number }>(select, alarmId).toArray()[0]?.time_ms ?? null;
  }

  /**
   * The time of an alarm that has come, and whose handler has not succeeded yet; otherwise null. As in workerd (2026-12),
   * `getAlarm` returns it to the constructor that the alarm wakes, and between retries.
   */
  get unhandledAlarmMs(): number | null {
    const [row] = this.sql.exec<ScheduleRow>("SELECT * FROM replicated_schedules WHERE id = ?", retryId).toArray();
    return row === undefined ? null : attemptOf(row).scheduledMs;
  }

  setAlarm(atMs: number, clock: Clock): void {
    this.deleteAlarm();
    this.insert(alarmId, atMs - clock.timeMs, alarmMethod, encodeValue([0], ""), clock);
  }

  deleteAlarm(): void {
    this.sql.exec("DELETE FROM replicated_schedules WHERE id <= ?", alarmId);
    this.failures.alarm.delete(nameOf(alarmId));
  }

  /** Notes the error of a handler. It does nothing if the alarm has ended, or was set again. */
  alarmFailed(scheduledMs: number, error: unknown, { timeMs }: Clock): void {
    const [{ alarm }, name] = [this, nameOf(alarmId)];
    if (alarm?.id !== retryId || alarm.sinceMs !== scheduledMs) return;
    // The time of the retry is in its own row.
    this.failures.alarm.set(name, scheduledMs, failedAgain(alarm.failure, thrownText(error), timeMs, 0));
  }

  /**
   * Postpones an attempt of the alarm that is due while an earlier handler still waits for the outside. If that handler
   * is lost with its instance, the postponed attempt runs.
   */
  putOffAlarm(retries: number, scheduledMs: number, clock: Clock, inMs = putOffMs): void {
    this.sql.exec("DELETE FROM replicated_schedules WHERE id = ?", retryId);
    this.insert(retryId, inMs, alarmMethod, encodeValue([retries, scheduledMs], ""), clock);
  }

  /** Call it when a handler that may wait has ended. A new alarm that has come meanwhile runs now. */
  endAlarm(hasSucceeded: boolean, clock: Clock): void {
    const [row] = this.sql.exec<ScheduleRow>("SELECT * FROM replicated_schedules WHERE id = ?", retryId).toArray();
    if (row === undefined) return;
    const { retries, scheduledMs } = attemptOf(row);
    if (retries === 0) this.putOffAlarm(0, scheduledMs, clock, 0);
    else if (hasSucceeded) this.sql.exec("DELETE FROM replicated_schedules WHERE id = ?", retryId);
    if (retries === 0 || hasSucceeded) this.failures.alarm.delete(nameOf(alarmId));
  }

  /** Call it in place of `endAlarm` if maintenance was in the handler's way. The same attempt is then repeated later. */
  repeatAlarm(retries: number, scheduledMs: number, clock: Clock): void {
    const { unhandledAlarmMs } = this;
    // The last attempt has no retry. For any other, a missing one shows that the class has moved or deleted its alarm.
    const isLast = retries >= alarmRetries && unhandledAlarmMs === null && this.alarmMs === null;
    if (unhandledAlarmMs !== scheduledMs && !isLast) return this.endAlarm(false, clock);
    this.putOffAlarm(retries, scheduledMs, clock, reopeningPauseMs(clock.timeMs - scheduledMs));
  }

  /** Pauses all methods during a move. The pause expires, because a move can be given up without notice. */
  hold({ clusterMs }: Clock): void {
    writeMark(this.sql, holdMark, clusterMs + holdMs);
  }

  /** Ends that pause. */
  release(): void {
    deleteMarks(this.sql, holdMark);
  }

  isPaused({ clusterMs }: Clock): boolean {
    return clusterMs < holdEndsMs(this.sql);
  }

  /** Call it after scheduling a method that has found no space. */
  beginBacklog(method: string, { clusterMs }: Clock): void {
    if (!this.hasBacklog(method)) writeMark(this.sql, spaceMark(method), clusterMs);
  }

  /** Whether runs of this method that had to wait for space are still to come. */
  hasBacklog(method: string): boolean {
    return readMark(this.sql, spaceMark(method)) !== undefined;
  }

  /** The alarm or a scheduled method that has failed, and waits for its retry. */
  get failing(): FailingSchedule | undefined {
    const [call] = this.oldestFailing;
    if (call === undefined) return undefined;
    const { id, method, sinceMs } = call;
    return id > alarmId ? { id, method: methodIn(method), sinceMs } : { method: "alarm", sinceMs };
  }

  nextTimerMs(): number | null {
    const { backlogs } = this;
    const [first] = this.dueBy(Number.MAX_SAFE_INTEGER, 1, backlogs);
    const nextMs = Math.min(first?.due_ms ?? Infinity, ...backlogs.map(({ retryMs }) => retryMs));
    if (nextMs === Infinity || isHalfRestored(this.sql) || isVacant(this.sql)) return null;
    return Math.max(nextMs, holdEndsMs(this.sql));
  }

  /** By how much the first method that is due is late. Unlike the cluster's time, `timeMs` goes on without a leader. */
  lateMs(clusterMs: number, timeMs: number): number {
    const select = "SELECT time_ms FROM replicated_schedules WHERE due_ms <= ? ORDER BY due_ms, id LIMIT 1";
    return timeMs - (this.sql.exec<{ time_ms: number }>(select, clusterMs).toArray()[0]?.time_ms ?? timeMs);
  }

  /** The encoded length of the arguments of the methods that a timer would run. */
  dueLength(clusterMs: number): number {
    const select =
      "SELECT length(args) AS length FROM replicated_schedules WHERE due_ms <= ? ORDER BY due_ms, id LIMIT ?";
    const rows = this.sql.exec<{ length: number }>(select, clusterMs, methodsPerCommand).toArray();
    return rows.reduce((sum, { length }) => sum + length, 0);
  }

  timeHasCome(command: CommandContext): void {
    if (isHalfRestored(this.sql) || isVacant(this.sql) || this.isPaused(command)) return;
    // A restored backup can have effects in the form of schedules (`effect-copies.ts`). Those must become effects again
    // before any method runs, so that they stay ahead of the effects that it adds.
    if (firstEffectCopy(this.sql) !== null) return;
    for (const failures of Object.values(this.failures)) failures.sweep();
    const { clusterMs } = command;
    const { backlogs } = this;
    const waiting = backlogs.filter(({ retryMs }) => clusterMs < retryMs);
    const due = this.dueBy(clusterMs, methodsPerCommand, waiting);
    if (due.length === 0) {
      for (const one of backlogs) if (!waiting.includes(one)) deleteMarks(this.sql, spaceMark(one.method));
    }
    for (const { id, method } of due) {
      // The timer is due again at once for the others.
      if (command.isFull || !command.mayGoOn || clusterMs < (readMark(this.sql, spaceMark(method)) ?? 0)) return;
      this.run(id, command);
    }
  }

  private get backlogs(): readonly Backlog[] {
    return marksAfter(this.sql, spacePrefix).map((name) => ({
      method: JSON.parse(name) as string,
      retryMs: readMark(this.sql, spacePrefix + name) ?? 0,
    }));
  }

  private failuresOf(id: number): Failures {
    return id > alarmId ? this.failures.schedule : this.failures.alarm;
  }

  private dueBy(clusterMs: number, count: number, except: readonly Backlog[]): readonly DueRow[] {
    const select = `SELECT id, due_ms, method FROM replicated_schedules
      WHERE due_ms <= ?1 AND (?2 IS NULL OR method NOT IN (SELECT value FROM json_each(?2))) ORDER BY due_ms, id LIMIT ?3`;
    const methods = except.length === 0 ? null : JSON.stringify(except.map(({ method }) => method));
    return this.sql.exec<DueRow>(select, clusterMs, methods, count).toArray();
  }

  private run(id: number, command: CommandContext): void {
    // An earlier one of this command may have removed it, or moved the alarm.
    const take =
      "DELETE FROM replicated_schedules WHERE id = ? AND due_ms <= ? RETURNING id, due_ms, time_ms, method, args";
    const [row] = this.sql.exec<ScheduleRow>(take, id, command.clusterMs).toArray();
    if (row === undefined) return;
    if (row.method === alarmMethod && command.hasMethod(alarmMethod)) return this.runAlarm(row, command);
    const earlier = this.failuresOf(id).get(nameOf(id), firstDueMs(row));
    if (earlier !== undefined) this.failuresOf(id).delete(nameOf(id));
    // 0.10.0 schedules the result of an effect under the packed name of its `then`.
    const args = [...(decodeValue(new Uint8Array(row.args)) as readonly unknown[]), ...thenArguments(row.method)];
    command.run(methodIn(row.method), args, row.time_ms, (cause, error) => {
      const waitMs = cause === "space" ? this.awaitSpace(row, command) : this.postpone(row, command);
      this.noteFailure(row, failedAgain(earlier, thrownText(error), command.timeMs, waitMs));
    });
  }

  private noteFailure(row: ScheduleRow, failure: Failure): void {
    this.failuresOf(row.id).set(nameOf(row.id), firstDueMs(row), failure);
  }

  /**
   * The retry is stored beforehand, and the alarm's method deletes it unless the handler throws. The last attempt has such a row too
   * while it runs, because a constructor finds the alarm by it.
   */
  private runAlarm(row: ScheduleRow, command: CommandContext): void {
    const { retries, scheduledMs } = attemptOf(row);
    const [next, isLast] = [nextAttempt(retries, scheduledMs), this.isWrapped && retries >= alarmRetries];
    const deleteRetry = (): void => void this.sql.exec(retryDeletion, retryId, next);
    const inMs = retries < alarmRetries ? firstRetryMs * 2 ** retries : pauseMs(command.timeMs - scheduledMs, "alarm");
    this.insert(retryId, inMs, alarmMethod, next, command);
    const earlier = this.failures.alarm.get(nameOf(alarmId), scheduledMs);
    command.run(alarmMethod, [retries, scheduledMs], row.time_ms, (cause, error) => {
      const isPutBack = isLast && cause === "start";
      // The handler of a wrapped class can throw after this command, so it calls `alarmFailed` itself.
      if (this.isWrapped && cause === "error") return;
      if (isPutBack) deleteRetry();
      const waitMs = cause === "space" ? this.awaitSpace(row, command) : isPutBack ? this.postpone(row, command) : 0;
      this.noteFailure(row, failedAgain(earlier, thrownText(error), command.timeMs, waitMs));
    });
    if (isLast) command.afterMethods(deleteRetry);
  }

  /** Puts the schedule back in its place, for as long as it takes. Returns the pause. */
  private awaitSpace({ id, due_ms: dueMs, time_ms: timeMs, method, args }: ScheduleRow, clock: Clock): number {
    if (method === alarmMethod) this.deleteAlarm();
    this.sql.exec(insertion, id, dueMs, timeMs, method, new Uint8Array(args));
    const waitMs = Math.min(pauseMs(clock.timeMs - timeMs, "method"), maxSpaceWaitMs);
    writeMark(this.sql, spaceMark(method), clock.clusterMs + waitMs);
    return waitMs;
  }

  private postpone({ id, time_ms: timeMs, method, args }: ScheduleRow, clock: Clock): number {
    const waitMs = pauseMs(clock.timeMs - timeMs, "method");
    this.sql.exec(insertion, id, clock.clusterMs + waitMs, timeMs, method, new Uint8Array(args));
    return waitMs;
  }

  private insert(id: number, inMs: number, method: string, args: Uint8Array, clock: Clock): void {
    const waitMs = Math.min(Math.max(0, Math.ceil(inMs)), maxWaitMs);
    // Timers run by the cluster's time, of which a node's clock knows nothing.
    this.sql.exec(insertion, id, clock.clusterMs + waitMs, clock.timeMs + waitMs, method, args);
  }
}

/** Returns the change that cancels the retry of this attempt. An alarm that the class has set since then stays. */
export function cancelingRetry(retries: number, scheduledMs: number): Change {
  return changeOf(retryDeletion, [retryId, nextAttempt(retries, scheduledMs)]);
}

function pauseMs(lateMs: number, of: keyof typeof slowPauseMs): number {
  return Math.max(firstRetryMs, Math.min(lateMs, slowPauseMs[of]), Math.ceil(lateMs * slowPauseShare));
}

/** The name of a failure. Names sort as their ids do, and both rows of the alarm have the same. */
function nameOf(id: number): string {
  return String(Math.max(id, alarmId)).padStart(16, "0");
}

function firstDueMs(row: ScheduleRow): number {
  return row.id > alarmId ? row.time_ms : attemptOf(row).scheduledMs;
}

/** The quotes keep one name from being the prefix of another. */
function spaceMark(method: string): string {
  return spacePrefix + JSON.stringify(method);
}

function nextAttempt(retries: number, scheduledMs: number): Uint8Array {
  return encodeValue([retries + 1, scheduledMs], "");
}

/** The first attempt has no time among its arguments, nor has a retry that 0.4.0 or earlier has stored. */
function attemptOf({ args, time_ms: timeMs }: ScheduleRow): { retries: number; scheduledMs: number } {
  const [retries, scheduledMs = timeMs] = decodeValue(new Uint8Array(args)) as [number, number?];
  return { retries, scheduledMs };
}

/** The time at which the handler of the alarm runs next, which can be a retry; null if it does not. */
export function nextAlarmMs(sql: Sql): number | null {
  if (!hasTable(sql, "replicated_schedules")) return null;
  const select = "SELECT time_ms FROM replicated_schedules WHERE id <= ? ORDER BY id DESC";
  return sql.exec<{ time_ms: number }>(select, alarmId).toArray()[0]?.time_ms ?? null;
}

/** The cluster time until which a move or a restore has paused the schedules; 0 if none has. */
export function holdEndsMs(sql: Sql): number {
  return readMark(sql, holdMark) ?? 0;
}

/** A thousand years, far below 2^53 together with any present time. */
const maxWaitMs = 1000 * yearMs;
