/**
 * One run of a method, in its phases: start the code, await it, let its other work end, check it, and leave.
 *
 * The leader runs a method of a user's class in a transaction, and the log gets the rows that it has changed. So we
 * must know when the method has ended, and its return does not show that. Suppose that it calls `void this.save()`,
 * which writes after an `await`. If the run ended with the return, that write would become a part of the next call, or
 * would be lost. So a run lasts until the code has stopped using the storage, and only then records the changes.
 *
 * In a wrapped class, each segment is one run. The functions here are generators, so that the same code works with and
 * without `await` (`Steps`).
 */

import { alarmMethod, missingAlarm } from "../effects/schedules.ts";
import { asyncHooks } from "../../support/platform/node-compat.ts";
import type { ConstructorSql } from "../instance/constructor-sql.ts";
import type { Instance } from "../instance/instances.ts";
import { eraseAtOnce, eraseRows, keepRedefinedTables } from "./erasure.ts";
import type { Clock, CommandContext } from "../base/parts.ts";
import { type Code, failureOf, type Scope, Unfinished } from "../base/replicated-class.ts";
import { quiet, type Steps, WaitsForOutside } from "../base/steps.ts";
import type { ClassSql } from "../tables/class-sql.ts";
import { dropCalls } from "../sandbox/deferred-calls.ts";
import { enterSameWorld, type Moment, refuseTimer, type WorldObserver } from "../sandbox/deterministic-globals.ts";
import { type MethodRun, presentRun, runAs } from "../sandbox/late-code.ts";
import { openRun } from "../../node/sandbox/lost-run.ts";
import { CommitPoints } from "./commit-points.ts";
import type { MethodsHost } from "./methods-host.ts";
import { RunTimers } from "../sandbox/run-timers.ts";
import { dropSections, finishSections, refuseWaitingSections, startNested } from "../sandbox/sections.ts";
import { UnawaitedWork } from "../sandbox/unawaited-work.ts";
import { instanceGatesOf } from "../sandbox/instance-gates-of.ts";

export interface RunOptions {
  readonly code: Code;
  readonly instance: Instance;
  /** The time that `Date.now()` shows to the code, and the seed of its random numbers. */
  readonly moment: Moment;
  readonly sql: ClassSql;
  /** What the code may change: nothing in a read, rows in a call, and also the tables in a migration. */
  readonly changes: Scope["changes"];
  readonly command?: CommandContext | undefined;
  /** The time from which the code's alarms count. Missing for a read, which can't set any. */
  readonly clock?: Clock | undefined;
  /** Given when the code is a constructor. It filters the SQL that the constructor repeats on each instance. */
  readonly setup?: ConstructorSql | undefined;
}

/**
 * A wrapped class's code is woken twice for each `storage.transaction()`: for the callback, and for the code after it.
 * Both times it should see the same `Date.now()` as the rest of its segment, so `wake` replaces the globals again. It
 * restores them when this many microtasks have passed without a use of the storage. The number is small, because each
 * transaction waits for them twice.
 */
const wokenMicrotasks = 100;

/**
 * A run has a `ClassSql` of its own, and is used once: through its `steps`, or through `now` for a single use of the
 * storage in a lazy segment. The caller owns the transaction around the run, and decides from the outcome and the
 * public fields whether to keep the changes and the instance.
 *
 * `scope` is what the code reaches through its `ctx`, and `context` identifies its asynchronous work. A run can't see
 * pending microtasks, so it counts the uses of the scope and the promises of the storage to tell whether the code is
 * still at work. `leave` and `leaveWorld` take back the scope and the replaced globals.
 *
 * - All objects of an isolate share the globals. `steps` replaces the clock, the random numbers and the timers, unless
 *   the code may reach the outside. It restores them before other objects can run, and when it ends in any way.
 * - Work that a method starts and does not await belongs to its run. A run that can await lets such work end before it
 *   returns or throws, because the work would otherwise write into the next call.
 * - A run succeeds only after `check`, which records the changed rows. A refusal fails that check, even if the code has
 *   caught it.
 * - A failure of the storage fails the run, whatever the code has made of it, because other nodes would have another
 *   result.
 * - After the end, `context.state` tells code that resumes late whether its run was valid, has failed or was abandoned.
 */
export class Run {
  readonly options: RunOptions;
  /** Whether the code has returned or thrown. */
  hasReturned = false;
  /**
   * The run's entry in the async context. Callbacks and promises that the code starts inherit it, so the library can
   * tell which run they belong to, even after its end.
   */
  readonly context: MethodRun;
  /**
   * Whether the code has returned a promise, or has left work that continued after the return. `Methods` remembers
   * that, and gives the next call of the method a transaction that can await from its start.
   */
  goesOn = false;
  hasWritten = false;
  /**
   * Whether the code has thrown an error of its own before it wrote or called anything, as a check of its arguments
   * does. No write is undone then, so the instance's fields still fit the rows, and the instance can stay.
   */
  hasOnlyThrown = false;
  /** The error of the run's first refusal, even if the code has caught it. Null if there was none. */
  refusal: Error | null = null;
  /** Tracks which writes stay if the code calls `ctx.abort()`. Undefined unless the class is wrapped. */
  readonly commits: CommitPoints | undefined;
  private readonly host: MethodsHost;
  private readonly scope: Scope;
  private readonly unawaited: UnawaitedWork;
  private readonly observer: WorldObserver;
  /**
   * Whether the run waits for work that the code starts and does not await. A read need not, because it can't write, so
   * such work has no effect. A constructor does even if it runs for a read, because such work sets up the instance.
   */
  private readonly ownsWork: boolean;
  /** How often the code has used its scope. While this grows, the code is still at work. */
  private uses = 0;
  /**
   * How many promises and timers the code has received. Without any, it is not expected to continue after its return.
   */
  private promises = 0;
  private hasAwaited = false;
  private isRejected = false;
  /** Whether a timer with a delay is refused, because the run can't last until it fires. */
  private readonly refusesDelays: boolean;
  private ending: MethodRun["state"] = "failed";
  private leaveWorld = (): void => undefined;
  private leave = (): void => undefined;
  private readonly progress = (): number => this.uses;

  constructor(host: MethodsHost, options: RunOptions) {
    this.host = host;
    this.options = options;
    this.ownsWork = options.changes !== "nothing" || options.setup !== undefined;
    this.refusesDelays = options.code.reachesOutside !== true && host.object.awaits !== true;
    this.unawaited = new UnawaitedWork(options.sql.deferred, () => presentRun() === this.context);
    const { refused, isLooping } = this.unawaited;
    const timers = new RunTimers({
      progress: this.progress,
      yielded: () => {
        this.uses += 1;
        this.promises += 1;
      },
      waits: (name): void => void (this.refusesDelays && !isLooping() && refuseTimer(name, this.observer)),
    });
    this.observer = { timers, refused, isLooping, hasGates: host.object.awaits === true };
    this.context = { state: "valid", timers, instance: options.instance, refusedLate: host.object.refusedLate };
    this.commits = host.object.isWrapped === true ? new CommitPoints(host, options.sql) : undefined;
    this.scope = this.createScope();
  }

  /** Whether the code has failed at the refusal of a timer, a `fetch` or any other wait for the outside. */
  hasFailedToWait(error: unknown): boolean {
    return error instanceof WaitsForOutside || (this.isRejected && this.unawaited.refusal !== null);
  }

  /** Returns or throws what the code does. */
  *steps(args: readonly unknown[]): Steps<unknown> {
    const [{ mark }, { overflow }] = [this.host.capture, this.host.recorder];
    this.resume();
    this.enter();
    if (this.options.changes === "tables" || this.mayLeaveHalf) this.unawaited.watchRejections();
    try {
      const returned = yield* this.start(args);
      let value = isPromise(returned) ? yield* this.awaitResult(returned) : returned;
      yield* this.finishWork();
      yield* this.transact();
      if (value instanceof Unfinished) value = yield* this.complete(value);
      this.check(overflow);
      this.ending = "valid";
      return value;
    } catch (error) {
      yield* this.fail(error, mark);
      throw error;
    } finally {
      this.end();
    }
  }

  /**
   * Runs one use of the storage by code that has resumed without the library seeing it. The globals stay as they are.
   */
  now(): void {
    const { overflow } = this.host.recorder;
    this.resume();
    this.ending = "valid";
    this.leave = this.host.object.enter(this.scope);
    try {
      this.options.code.run();
      this.check(overflow, true);
      const gates = instanceGatesOf(this.options.instance);
      if (gates?.sections.areWaiting === true) void gates.lazy.rest();
    } finally {
      this.end();
    }
  }

  /**
   * Restores the state of SQLite's connection, such as `last_insert_rowid()`, that the previous segment of a wrapped
   * class has left. Code that continues after a wait expects to find it. A new call gets it too, for as long as any
   * code of the instance can be waiting.
   */
  private resume(): void {
    const { instance, sql, command, moment } = this.options;
    const gates = instanceGatesOf(instance);
    if (this.host.object.isWrapped === true) sql.pragmas.takeOver(instance.pragmas);
    if (gates === undefined) return;
    gates.journal.timeMs = Math.max(gates.journal.timeMs, moment.timeMs);
    sql.resume(command === undefined || gates.isBusy ? gates.connection : null, (error) => gates.refuse(error));
  }

  /** Whether this is a method whose unawaited work can fail between two writes. It takes an async context to tell. */
  private get mayLeaveHalf(): boolean {
    return this.refusesDelays && this.ownsWork && this.host.runner.canAwait && asyncHooks !== undefined;
  }

  private enter(): void {
    const { object } = this.host;
    const restore = (): void => {
      this.leaveWorld();
      leaveScope();
    };
    this.leave = this.open(restore);
    const leaveScope = object.enter(this.scope);
    if (this.options.code.reachesOutside !== true) this.leaveWorld = enterSameWorld(this.options.moment, this.observer);
  }

  private open(restore: () => void): () => void {
    const { context } = this;
    return openRun({
      isPresent: () => presentRun() === context,
      lost: () => void (context.state = "abandoned"),
      useStorage: () => this.host.object.storedBytes(),
      restore,
    });
  }

  private *start(args: readonly unknown[]): Steps<unknown> {
    const { code, sql } = this.options;
    let value: unknown;
    try {
      // A closure would keep the arguments for as long as any code of this run waits.
      value = runAs(this.context, code.run.bind(code, ...args));
      return value;
    } finally {
      this.hasReturned = true;
      // What the code has started and does not await belongs to its call.
      const isAtWork = this.promises > 0 && this.ownsWork;
      this.goesOn ||= isAtWork;
      if (!isPromise(value) && (isAtWork || this.host.runner.canAwait)) {
        const { length } = sql.deferred;
        yield { progress: this.progress };
        this.goesOn ||= (this.ownsWork && sql.deferred.length > length) || this.unawaited.refusal !== null;
      }
    }
  }

  private *awaitResult(returned: PromiseLike<unknown>): Steps<unknown> {
    // A query builder can start its query only when `then` is called, so that must happen as code of this run.
    const promise = runAs(this.context, () => Promise.resolve(returned));
    promise.catch(() => (this.isRejected = true));
    this.goesOn = true;
    if (this.options.code.reachesOutside === true) return yield* this.linger(promise);
    this.hasAwaited = true;
    return yield { promise, progress: this.progress, unblock: () => startNested(this.scope) };
  }

  private *finishWork(): Steps<void> {
    if (!this.host.runner.canAwait) return;
    if (this.promises > 0) yield* finishSections(this.scope, this.progress);
    if (this.refusesDelays) yield* this.unawaited.settle(this.progress);
    if (this.ownsWork || this.hasAwaited) yield* this.linger();
    if (this.promises > 0) refuseWaitingSections(this.scope);
  }

  /**
   * Runs the callbacks that a wrapped class has passed to `storage.transaction()` and `blockConcurrencyWhile`. That
   * takes several events, and other code of the class can resume in any of them without the library seeing it. So the
   * scope stays available to the class until all have run.
   */
  private *transact(): Steps<void> {
    const [{ object, capture }, { sql, instance }, { commits }] = [this.host, this.options, this];
    const gates = instanceGatesOf(instance);
    if (gates?.sections.areWaiting !== true) return;
    const begin = (): (() => void) => {
      gates.journal.budget?.charge(1);
      commits?.reached();
      const end = commits?.beginTransaction();
      return () => {
        end?.();
        commits?.reached();
      };
    };
    const { promise, resolve } = Promise.withResolvers<void>();
    const lingering = object.linger?.(this.scope, promise) ?? promise;
    try {
      yield* gates.sections.steps({
        begin,
        mark: () => capture.mark,
        beforeUndo: () => sql.cursors.readLasting(),
        resume: (wake) => {
          sql.pragmas.isUncommitted = gates.sections.isInTransaction;
          return this.wake(wake);
        },
      });
    } finally {
      resolve();
      yield { event: lingering };
    }
  }

  /** Lets the code go on in a later event of its segment, with the same time and new random numbers. */
  private *wake(wake: () => void): Steps<void> {
    const { object } = this.host;
    const leave = this.open(() => this.leaveWorld());
    this.leaveWorld = enterSameWorld({ ...this.options.moment, seed: object.circumstances().seed }, this.observer);
    wake();
    yield { event: quiet(this.progress, wokenMicrotasks) };
    leave();
    yield { event: object.nextEvent?.() ?? Promise.resolve() };
  }

  private *complete({ finish, wait }: Unfinished): Steps<unknown> {
    const rest = wait();
    if (rest !== null) yield* this.linger(rest.then(this.host.object.nextEvent));
    yield* this.transact();
    return runAs(this.context, finish);
  }

  /**
   * Keeps the scope available until the next event, or until `until` settles. No count of idle microtasks proves that
   * the code has ended, but the next event comes only when all microtasks have run. Other objects can run before that
   * event, so the real globals are restored first.
   */
  private *linger(until?: Promise<unknown>): Steps<void> {
    const { linger } = this.host.object;
    if (linger === undefined) return void (yield { progress: this.progress });
    this.leave();
    yield { event: linger(this.scope, until) };
  }

  /** Throws for a refusal that the code has caught or not awaited, and records the changed rows. */
  private check(overflowBefore: Error | null, isLazy = false): void {
    const { recorder } = this.host;
    this.refusal ??= this.unawaited.refusal;
    try {
      if (this.refusal !== null) throw this.refusal;
      if (this.refusesDelays) this.unawaited.throwIfOpen();
      this.unawaited.throwIfRejected();
      if (recorder.overflow !== null && recorder.overflow !== overflowBefore) throw recorder.overflow;
      const [{ sql }, gates] = [this.options, instanceGatesOf(this.options.instance)];
      if (gates !== undefined) {
        if (gates.failure !== null) throw gates.failure.cause;
        const connection = sql.suspend(gates.isBusy);
        gates.connection = { ...connection, pragmas: isLazy ? connection.pragmas : null };
      }
      sql.finish();
      if (this.options.sql.hasRedefined) keepRedefinedTables(this.host);
    } catch (error) {
      this.refusal ??= error as Error;
      throw error;
    }
  }

  private *fail(error: unknown, markBefore: string): Steps<void> {
    const { sql } = this.options;
    const isRefusedSql = error === sql.lastError && !failureOf(error).startsWith("SQLITE_");
    if (error instanceof WaitsForOutside) this.ending = "abandoned";
    this.refusal ??= this.unawaited.refusal ?? (this.ending === "abandoned" || isRefusedSql ? (error as Error) : null);
    this.refusal ??= sql.refusedChange;
    const { canAwait } = this.host.runner;
    // An error often leaves work behind, as in `Promise.all`. It goes on until the next event, and is undone with the call.
    if (canAwait && this.ending === "failed") yield* finishSections(this.scope, this.progress);
    const hasCalled = sql.deferred.length > 0;
    if (canAwait) {
      this.context.state = this.ending;
      runAs(this.context, () => dropCalls(sql.deferred));
      dropSections(this.scope);
      yield* this.linger();
    }
    this.hasWritten = this.host.capture.mark !== markBefore;
    this.hasOnlyThrown = !this.hasWritten && !hasCalled && this.refusal === null;
  }

  private end(): void {
    const [{ sql }, { canAwait }] = [this.options, this.host.runner];
    this.observer.timers.end();
    this.context.state = this.ending;
    if (!canAwait && this.ending !== "valid") runAs(this.context, () => dropCalls(sql.deferred));
    this.leave();
    this.unawaited.end();
    if (!canAwait && this.refusesDelays && this.ownsWork) {
      this.context.checkLeftWork = this.host.object.watchLeftWork?.();
    }
    // The storage of this node has failed. The method may have caught that error, but its result would then differ from
    // that on any other node, so the run fails.
    if (sql.failure !== null) throw sql.failure;
    sql.close();
  }

  private createScope(): Scope {
    const { code, instance, sql, changes, command, clock, setup } = this.options;
    return {
      run: this.context,
      instance,
      sql: setup?.over(sql) ?? sql,
      parts: this.host.parts,
      changes,
      command,
      clock,
      deferred: code.reachesOutside === true ? null : sql.deferred,
      unawaited: {
        add: (promise) => {
          this.promises += 1;
          this.unawaited.add(promise);
        },
      },
      used: () => {
        this.uses += 1;
        this.goesOn ||= this.hasReturned && this.ownsWork;
      },
      promised: () => void (this.promises += 1),
      refused: (error) => void (this.refusal ??= error),
      commits: this.commits,
      abort: (error, lastChanges) => {
        // An earlier refusal undoes the whole call.
        this.refusal ??= this.unawaited.refusal ?? error;
        if (this.refusal === error) this.commits?.abort(error, lastChanges);
      },
      mayWrite: (isIdle) => {
        if (setup?.mode.skipsWrites !== true) return changes !== "nothing" || sql.refuseWrite();
        if (isIdle?.() !== true) setup.skipped += 1;
        return false;
      },
      deleteAll: () => {
        const isOfSetup = changes === "tables" && this.host.object.code?.setupOwnsTables === true;
        const isOfMethod = setup === undefined && this.host.object.isWrapped !== true;
        if (isOfSetup || (sql.mayDefine && !isOfMethod)) return eraseAtOnce(this.host, sql);
        if (setup !== undefined) setup.hasTriedChange = true;
        if (changes === "tables") {
          throw (this.refusal ??= new Error("deleteAll() can't be used while the tables are created or migrated."));
        }
        sql.hasErased = true;
        return sql.hasDefined ? eraseAtOnce(this.host, sql) : eraseRows(this.host);
      },
      requireAlarm: () => {
        const { object } = this.host;
        if (object.isWrapped !== true && object.methodOf(alarmMethod) === undefined) throw missingAlarm();
      },
      begin: () => sql.begin(),
      attempt: (work) => {
        const end = this.commits?.beginTransaction();
        try {
          return sql.attempt(() => this.host.runner.attempt(work));
        } finally {
          end?.();
        }
      },
    };
  }
}

function isPromise(value: unknown): value is PromiseLike<unknown> {
  return typeof value === "object" && value !== null && "then" in value && typeof value.then === "function";
}
