/**
 * Keeps the effects that methods asked for until they have happened, were given up or were cancelled.
 *
 * An effect is stored in a replicated table together with the method's writes, so any leader can make it after the
 * commit (`EffectRunner`). The leader reports each try through the log. `apply` then deletes the effect and runs the
 * method that awaits its result, or plans the next try, or sets the effect aside for an operator.
 *
 * Only the leader runs this code, and the other nodes repeat its statements. So nodes of different releases can't differ.
 */

import { type ByteReader, MalformedError } from "../../support/bytes/records.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { decodeAttempts, type FailureCause, causeIn } from "./attempts.ts";
import { asPlain, asStored, type Effect, type EffectResult, targetOf, thenOf } from "./effect.ts";
import { copyEffects, firstEffectCopy, noteEffect } from "./effect-copies.ts";
import { type CarriedEffect, type DueEffect, EffectTable, patienceMs, queueStates } from "./effect-table.ts";
import { isHalfRestored } from "../base/marks.ts";
import type { Clock, CommandContext, Part } from "../base/parts.ts";
import {
  defaultWithinMs,
  type EffectFailure,
  endsInPause,
  failureAfter,
  isKept,
  isOver,
  storedEndMs,
} from "./retry-policy.ts";
import type { Schedules } from "./schedules.ts";
import { activeQueue, thenArguments, asidePrefix, methodIn, packThen, partsOfQueue, queueOf } from "./stored-names.ts";
import { decodeValue, encodeUpTo } from "../codec/values.ts";
import { thrownText } from "../base/thrown-text.ts";

/** What a restore does with the effects that were pending at the time of its export. */
export type EffectChoice = "send" | "drop";

/** The view of the waiting effects that the leader's `EffectRunner` reads. */
export interface EffectQueue {
  /** Some of the queues that are not in a pause between two tries. */
  targets(): readonly string[];
  /** The first effect of this queue behind the one with this number. */
  next(target: string, after: number): DueEffect | null;
}

/** The fields of the log line `effect_failed`. */
export type EffectReport = {
  readonly effect: string;
  readonly target: string;
  readonly outcome: "retried" | "set_aside" | "given_up" | "cancelled";
  readonly reason: string;
};

const maxWithinMs = 7 * 86_400_000;
/** The most effects that can wait in one queue. So many pile up only if its target does not respond. */
const maxPerQueue = 10_000;
/** Beyond this number, a rejected effect stays first in its queue, and is retried. */
const maxAside = 1000;
/** The most queues whose pause one timer command ends, and the most for which it goes on waiting. */
const perCommand = { paused: 100, open: 1000 };
/** The most queues that `targets` returns. The newest ones let other targets pass the backlog of one with many lanes. */
const perLook = { oldest: 100, newest: 20 };
/** SQLite's rows have at most 2 MB. */
const maxEffectBytes = 1_000_000;
const noAnswer: FailureCause = { reason: "there was no answer", kind: "outage" };

export class Effects implements Part, EffectQueue {
  readonly table: EffectTable;
  private readonly sql: Sql;
  private readonly schedules: Schedules;
  private readonly changed: (queue: EffectQueue) => void;
  private readonly log: (report: EffectReport) => void;
  /**
   * The range of the numbers of the effects that methods have added on this node since it started. Any other effect
   * comes from an earlier leader (`reportsInherited`).
   */
  private readonly own = { first: Infinity, last: 0 };
  /** The cluster time of the last report that this node has handled. */
  private reportedMs = -Infinity;

  /**
   * @param schedules stores a result as a scheduled call if its `then` method can't run yet, as when the leader's code
   * does not have it, or the object's data is moving
   * @param changed called on each node after commands were applied
   * @param log gets the first failure of an effect, and its end if it has not succeeded
   */
  constructor(sql: Sql, schedules: Schedules, changed: Effects["changed"], log: Effects["log"]) {
    this.sql = sql;
    this.schedules = schedules;
    this.changed = changed;
    this.log = log;
    this.table = new EffectTable(sql);
  }

  /** Returns the id of the effect. */
  add(given: Effect, command: CommandContext): string {
    const plain = asPlain(given);
    const { then, withinMs: limitMs = then === undefined ? undefined : defaultWithinMs, lane, ...effect } = plain;
    // SQLite would return another text for a lone surrogate, by which nothing finds the effect.
    const target = queueOf(targetOf(plain, command.hosts).toWellFormed(), lane);
    if (limitMs !== undefined && !(limitMs >= 0 && limitMs <= maxWithinMs)) {
      throw new RangeError(`withinMs must be from 0 to ${maxWithinMs}.`);
    }
    const [name, ...args] = thenOf(plain) ?? [];
    const method = name === undefined ? null : packThen(name, args);
    const terms = { createdMs: command.timeMs, withinMs: limitMs === undefined ? null : Math.ceil(limitMs) };
    const encoded = encodeUpTo({ ...asStored(effect), terms }, "The effect contains", maxEffectBytes, tooLarge);
    // Within a call, `crypto` is replaced, and derives this id from the call's random seed.
    const id = crypto.randomUUID();
    const number = command.nextNumber();
    // Before anything is written, because the method may catch the error.
    if ((this.table.queue(target)?.effects ?? 0) >= maxPerQueue) {
      throw new RangeError(
        `${maxPerQueue} effects are already waiting for a response from ${partsOfQueue(target).target}`,
      );
    }
    this.own.first = Math.min(this.own.first, number);
    this.own.last = number;
    const endsMs = storedEndMs(effect, terms.withinMs, command.timeMs);
    this.table.insert({ target, id, endsMs, method, effect: encoded }, number, command);
    return id;
  }

  targets(): readonly string[] {
    if (isHalfRestored(this.sql)) return [];
    const oldest = this.table.queues("open", perLook.oldest);
    const newest = oldest.length < perLook.oldest ? [] : this.table.newestQueues(perLook.newest);
    return [...oldest, ...newest].map(({ target }) => target);
  }

  next(target: string, after: number): DueEffect | null {
    return this.table.next(target, after);
  }

  nextTimerMs(): number | null {
    return isHalfRestored(this.sql) ? null : this.table.nextDueMs;
  }

  /**
   * Returns by how much an effect that is due has passed the end of its retries. The timer gives up such an effect, and
   * so runs the method that awaits its result.
   */
  lateMs(clusterMs: number, timeMs: number): number {
    const due = [...this.table.queues("open", 1, clusterMs), ...this.table.queues("paused", 1, clusterMs)];
    return timeMs - Math.min(timeMs, ...due.map(({ target }) => this.failureIn(target)?.endsMs ?? timeMs));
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

  /** Begins the next tries, and notices if no leader reports any result. */
  timeHasCome(command: CommandContext): void {
    if (isHalfRestored(this.sql) || !this.takeCopies(command)) return;
    const { table } = this;
    table.failures.sweep();
    const [overdue] = table.queues("open", 1, command.clusterMs);
    if (overdue !== undefined) table.renewPatience(perCommand.open, command);
    // While results come in, an overdue queue only waits for its turn.
    if (overdue !== undefined && command.clusterMs - this.reportedMs >= patienceMs) {
      command.afterMethods(() => this.unanswered(overdue.target, command));
    }
    for (const { target, tries } of table.queues("paused", perCommand.paused, command.clusterMs)) {
      command.afterMethods(() => {
        if (!command.isFull) this.endPause(target, tries, command);
      });
    }
  }

  /** Applies what the leader reports of its tries. A result that comes again finds its effect no more. */
  apply(reader: ByteReader, command: CommandContext): void {
    // No method could take the results. The effects happen again after the restore.
    if (isHalfRestored(this.sql)) return;
    for (const { target, number, id, kind, value: encoded } of decodeAttempts(reader)) {
      const value = decodeValue(encoded);
      this.reportedMs = command.clusterMs;
      command.afterMethods(() => {
        // The leader makes the others again, with the same ids.
        if (command.isFull) return;
        // A result must not pass an earlier one that was left out.
        const first = this.next(target, 0);
        if (first?.number !== number || first.id !== id) return;
        if (kind === "returned") this.end(first, { id, ok: true, value }, command);
        else if (kind !== "threw" || first.method === null) this.failed(first, causeIn(kind, value), command);
        else this.end(first, { id, ok: false, error: errorOf(value), givenUp: false }, command);
      });
    }
  }

  publish(): void {
    this.changed(this);
  }

  /**
   * Ends the pause of an effect's queue, or returns an effect that is set aside to the end of its queue. Returns false
   * if the effect is already being sent.
   */
  retry(due: DueEffect, command: CommandContext): boolean {
    const target = activeQueue(due.target);
    if (target !== due.target) {
      this.table.move(due, target, storedEndMs(due.effect, null, command.timeMs), command);
      return true;
    }
    if (this.table.queue(target)?.is_paused !== queueStates.paused) return false;
    this.table.open(target, due.tries + 1, command);
    return true;
  }

  /** Deletes an effect, and schedules its method with a failed result. An attempt that is under way is not stopped. */
  cancel(due: DueEffect, command: CommandContext): void {
    const { target, number, id, method } = due;
    const isFirst =
      this.table.queue(target)?.is_paused !== queueStates.aside && this.table.firstNumber(target) === number;
    const failure = this.table.failures.get(target, number);
    this.table.remove(due);
    if (isFirst) this.proceed(target, failure, command);
    this.report(due, "cancelled", failure?.error ?? due.terms.aside?.error ?? "");
    const result: EffectResult = { id, ok: false, error: new Error("The effect was cancelled."), givenUp: true };
    if (method !== null) this.schedules.add(0, methodIn(method), [result, ...thenArguments(method)], command);
  }

  /**
   * Pauses all queues while the object is closed for maintenance, and copies the effects for its backup. A pause ends
   * with a try, so no effect is given up only because it has waited.
   */
  hold(clock: Clock): void {
    if (isHalfRestored(this.sql) || this.table.nameFrom("") === undefined) return;
    this.table.pauseAll(clock);
    copyEffects(this.sql, clock);
  }

  /**
   * Takes the effects of an export. One that is still here is not added twice, and `drop` deletes it. The others get a
   * new deadline if theirs is near or has passed.
   */
  restore(effects: readonly CarriedEffect[], choice: EffectChoice, command: CommandContext): void {
    for (const [queue, carried] of Map.groupBy(effects, (one) => activeQueue(one.target))) {
      const present = [queue, asidePrefix + queue].flatMap((target) => this.table.idsIn(target));
      const byId = new Map(present.map((one) => [one.id, one]));
      for (const one of carried) {
        const found = byId.get(one.id);
        if (choice === "drop" && found !== undefined) this.table.remove(found);
        if (choice === "drop" || found !== undefined) continue;
        const endsMs = Math.max(one.endsMs, Math.ceil(command.timeMs) + defaultWithinMs);
        this.table.insert({ ...one, endsMs }, command.nextNumber(), command);
      }
    }
  }

  /** Deletes the copies from `hold`, and adds the effects that this object has never had. Returns false if copies remain. */
  private takeCopies(command: CommandContext): boolean {
    for (let copy = firstEffectCopy(this.sql); copy !== null; copy = firstEffectCopy(this.sql)) {
      if (command.isFull) return false;
      this.schedules.remove(copy.scheduleId);
      if (!noteEffect(this.sql, copy) || this.next(copy.target, copy.number - 1)?.id === copy.id) continue;
      this.table.insert(copy, command.nextNumber(), command);
    }
    return true;
  }

  private failureIn(target: string): EffectFailure | undefined {
    return this.table.failures.get(target, this.table.firstNumber(target) ?? 0);
  }

  private endPause(target: string, tries: number, command: CommandContext): void {
    const failure = this.failureIn(target);
    const first = failure !== undefined && endsInPause(failure) ? this.next(target, 0) : null;
    if (first === null || failure === undefined) return this.table.open(target, tries + 1, command);
    if (!this.stop(first, failure, command)) {
      this.plan(first, { ...failure, nextMs: failure.notBeforeMs ?? 0 }, command);
    }
  }

  /** The leaders make no effects, or crash at a result. The first effect of this queue then counts as failing. */
  private unanswered(target: string, command: CommandContext): void {
    const [first, earlier] = [this.next(target, 0), this.failureIn(target)];
    if (first === null || command.isFull) return;
    if (earlier === undefined) {
      this.table.failures.set(target, first.number, failureAfter(first, earlier, noAnswer, command.timeMs));
    } else if (isOver(first, earlier, noAnswer, command.timeMs)) this.stop(first, earlier, command);
  }

  private failed(due: DueEffect, cause: FailureCause, command: CommandContext): void {
    const earlier = this.table.failures.get(due.target, due.number);
    const failure = failureAfter(due, earlier, cause, command.timeMs);
    const { spendsKey = false } = cause;
    const first = spendsKey ? { ...due, terms: { ...due.terms, spentKeys: (due.terms.spentKeys ?? 0) + 1 } } : due;
    if (isOver(first, failure, cause, command.timeMs) && this.stop(first, failure, command)) return;
    if (spendsKey) this.table.setTerms(first, first.terms);
    if (earlier === undefined) this.report(first, "retried", failure.error);
    this.plan(first, failure, command);
  }

  private plan({ target, number, tries }: DueEffect, failure: EffectFailure, clock: Clock): void {
    this.table.failures.set(target, number, failure);
    this.table.pause(target, tries, failure.nextMs - clock.timeMs, clock);
  }

  /** Ends the retries of the first effect of a queue. Returns false if it has to stay, because too many are set aside. */
  private stop(first: DueEffect, failure: EffectFailure, command: CommandContext): boolean {
    const { sinceMs, attempts, error: reason } = failure;
    if (!isKept(first)) {
      this.report(first, "given_up", reason);
      const error = new Error(`The effect was abandoned: ${reason}.`);
      this.end(first, { id: first.id, ok: false, error, givenUp: true }, command, failure);
      return true;
    }
    if (this.table.countAside() >= maxAside) return false;
    this.report(first, "set_aside", reason);
    const terms = { ...first.terms, withinMs: null, aside: { sinceMs, attempts, error: reason } };
    const queue = asidePrefix + activeQueue(first.target);
    this.table.setTerms(first, terms);
    this.table.move({ ...first, terms }, queue, first.endsMs, command);
    if (queue !== first.target) this.proceed(first.target, failure, command);
    return true;
  }

  /** Begins with the next effect of a queue. The pause that the receiver has asked for applies to that one too. */
  private proceed(target: string, failure: EffectFailure | undefined, clock: Clock): void {
    const pauseMs = (failure?.notBeforeMs ?? 0) - clock.timeMs;
    if (pauseMs > 0) this.table.pause(target, 0, pauseMs, clock);
    else this.table.open(target, 1, clock);
  }

  /** Deletes the effect, so that its method runs once, and begins with the next one. */
  private end(first: DueEffect, result: EffectResult, command: CommandContext, failure?: EffectFailure): void {
    this.table.remove(first);
    this.proceed(first.target, failure, command);
    if (first.method === null) return;
    const [method, args] = [methodIn(first.method), [result, ...thenArguments(first.method)]];
    const canRun = command.hasMethod(method) && !this.schedules.isPaused(command) && !this.schedules.hasBacklog(method);
    // The method can have changed its arguments before it has thrown.
    const schedule = (): boolean =>
      this.schedules.tryToAdd(method, [result, ...thenArguments(first.method ?? "")], command);
    if (!canRun && schedule()) return;
    command.run(method, args, 0, (cause) => {
      if (schedule() && cause === "space") this.schedules.beginBacklog(method, command);
    });
  }

  private report({ id, target }: DueEffect, outcome: EffectReport["outcome"], reason: string): void {
    this.log({ effect: id, target: partsOfQueue(target).target, outcome, reason });
  }
}

function tooLarge(): RangeError {
  return new RangeError(`The effect has more than ${maxEffectBytes} bytes.`);
}

function errorOf(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(thrownText(thrown), { cause: thrown });
}
