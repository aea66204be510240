/** Runs the code of a class, completely or not at all. */

import { decodeResult, encodeResult } from "../codec/call-codec.ts";
import { isHalfRestored, latestCopy } from "../machine/marks.ts";
import { ClassSql, stemsFromWriteInRead } from "../tables/class-sql.ts";
import { type DeferredCall, dropCalls } from "./deferred-calls.ts";
import { type MethodRun, runAs } from "./late-code.ts";
import { countOrphans, refuseNewOrphans } from "../tables/orphans.ts";
import { namesPartTable, type PartTables } from "../machine/part-tables.ts";
import type { Clock, CommandContext } from "../machine/parts.ts";
import type { StorageFaults } from "./storage-faults.ts";
import { maxChangeBytes, type Recorder, WroteTooMuch } from "../tables/recorder.ts";
import { differenceOf, type Run } from "./determinism-check.ts";
import {
  type Code,
  type Parts,
  type ReplicatedClass,
  type Scope,
  StorageFailure,
} from "../machine/replicated-class.ts";
import type { RowCapture } from "../tables/row-capture.ts";
import { openRun } from "./lost-run.ts";
import { RunLock } from "./run-lock.ts";
import { RunTimers } from "./run-timers.ts";
import { enterSameWorld, type Moment, refuseTimer } from "./deterministic-globals.ts";
import { alarmMethod } from "../machine/schedules.ts";
import { SpaceCheck } from "../machine/space-check.ts";
import type { Statement } from "../tables/statement.ts";
import { valuesTable } from "../tables/stored-values.ts";
import {
  attempt,
  MustAwait,
  NeedsNewInstance,
  type Runner,
  type Steps,
  undone,
  WaitsForOutside,
} from "../machine/steps.ts";
import { refuseMovingTables } from "../transfer/move-marks.ts";
import { halfRestored, importMethod, importPages, type ImportStep, type TablePage } from "../transfer/table-import.ts";
import { decodeValue, encodeValue } from "../codec/values.ts";
import { thrownText } from "./thrown-text.ts";
import { dropTurns, finishTurns, refuseWaitingTurns, startNested } from "./turns.ts";
import { UnawaitedWork } from "./unawaited-work.ts";

/** SQLite's rows have at most 2 MB. */
const maxResultBytes = 1_500_000;
const undo = new Error("undo");

export interface MethodsHost {
  /** Not recorded. */
  readonly sql: StorageFaults;
  readonly object: ReplicatedClass;
  readonly parts: Parts;
  readonly partTables: PartTables;
  readonly recorder: Recorder;
  readonly capture: RowCapture;
  readonly runner: Runner;
}

interface Invocation {
  readonly method: string;
  readonly args: readonly unknown[];
  readonly moment: Moment;
  readonly sql: ClassSql;
  /** Missing for a read. */
  readonly command?: CommandContext;
  /** False if nothing reads what the method returns. */
  readonly hasCaller?: boolean;
  /** For a migration, which has no command. */
  readonly clock?: Clock | undefined;
}

export class Methods {
  /** The calls of bindings by code that has returned. Their taker removes them. */
  readonly deferred: DeferredCall[] = [];
  /** How often code has run that may write, has used its scope after it had returned, and has waited for the outside. */
  readonly counts = { runs: 0, lateUses: 0, waits: 0 };
  /** Its user releases it when a record is encoded. */
  readonly lock = new RunLock();
  readonly space: SpaceCheck;
  /** Whether code of an earlier batch still hangs. A new instance has none, so a restart for this reason is not repeated. */
  private followsHangingCode = false;
  /** Whether a read of an earlier batch has tried to write, perhaps in the setup of a library that keeps the error. */
  private followsRefusedWrite = false;
  private hasRefusedWrite = false;
  /** The methods that have ended without leaving work. */
  private readonly synchronous = new Set<string>();
  /** Whether the next method is the first of its batch. */
  private isFirst = false;
  private lastRun: MethodRun | undefined;
  private readonly host: MethodsHost;
  /** See `Instance.awaiting`. */
  private readonly awaiting: Set<string>;
  /** SQLite's count of changed rows at the end of the last read. It never falls. */
  private totalChanges: unknown = null;

  constructor(host: MethodsHost) {
    this.host = host;
    this.space = new SpaceCheck(host.object);
    this.awaiting = host.object.instance?.awaiting ?? new Set();
  }

  beginBatch(): void {
    this.followsHangingCode = (this.host.object.instance?.hanging.size ?? 0) > 0;
    this.isFirst = true;
    this.followsRefusedWrite = this.hasRefusedWrite;
  }

  endBatch(): void {
    this.deferred.length = 0;
    this.lock.release();
    this.isFirst = false;
  }

  /** Runs a method that only reads. Returns its encoded result. */
  *read(method: string, args: readonly unknown[], moment: Moment): Steps<Uint8Array> {
    return yield* this.resultOf(method, { args, moment }, "nothing", (given) =>
      this.withoutEffect({ ...given, method }),
    );
  }

  /** The same outside the log. Throws if the storage has failed, whatever the method has made of that. */
  *query(method: string, args: readonly unknown[], moment: Moment): Steps<Uint8Array> {
    this.host.sql.forget();
    const result = yield* this.read(method, args, moment);
    this.host.sql.throwIfAny();
    return result;
  }

  /** Returns the encoded result, or the error of a method that threw and therefore has no effect. */
  *run(
    method: string,
    args: readonly unknown[],
    moment: Moment,
    command: CommandContext,
    hasCaller = true,
  ): Steps<Uint8Array> {
    this.host.sql.forget();
    const result = yield* this.resultOf(method, { args, moment }, "rows", (given) => {
      const invocation = { ...given, method, command, hasCaller };
      return this.host.object.checksMethods ? this.check(invocation) : this.write(invocation);
    });
    // An import does not tell a lack of rowids from a full disk, and its caller gets the error.
    if (method !== importMethod) this.host.sql.throwIfAny();
    return result;
  }

  /** Runs `onCreate` or `onMigrate`. */
  *changeTables(code: Code, moment: Moment & Clock, rewrite?: (statement: Statement) => Statement): Steps<void> {
    const sql = new ClassSql(this.host, "tables", rewrite);
    const { recorder } = this.host;
    const { length } = recorder;
    const children = this.host.capture.watch().tables.filter(({ parents }) => parents.length > 0);
    const orphans = countOrphans(
      this.host.sql,
      children.map(({ name }) => name),
    );
    this.host.sql.forget();
    try {
      yield* this.invoke(code, { method: "", args: [], moment, sql, clock: moment }, "tables");
      this.host.sql.throwIfAny();
      refuseNewOrphans(orphans, sql.orphans);
      // An async migrator whose promise was dropped fails without a word, and undoes all its work.
      if (sql.hasUndoneError && recorder.length === length) throw sql.lastError;
      this.deferred.push(...sql.deferred.splice(0));
    } catch (error) {
      const isVague = sql.lastError instanceof Error && !thrownText(error).includes(sql.lastError.message);
      if (error instanceof StorageFailure || error instanceof MustAwait || !isVague) throw error;
      throw new Error(`${thrownText(error)}, after ${String(sql.lastError)}`, { cause: error });
    }
  }

  /** A run that has lost a cursor is undone, and the next one needs none. */
  private *resultOf(
    method: string,
    { args, moment }: Pick<Invocation, "args" | "moment">,
    changes: Scope["changes"],
    run: (given: Pick<Invocation, "args" | "moment" | "sql">) => Steps<Uint8Array>,
  ): Steps<Uint8Array> {
    // The method may change its arguments.
    let saved: Uint8Array | null;
    try {
      saved = args.some((one) => typeof one === "object") ? encodeValue(args, "The arguments contain") : null;
    } catch (error) {
      return encodeError(error, method);
    }
    const sql = this.sqlFor(changes);
    const result = yield* caught(method, this.deferring(sql, run({ args, moment, sql })));
    if (!sql.hasLostCursor) return result;
    const next = Object.assign(this.sqlFor(changes), { readsAhead: true });
    const again = saved === null ? args : (decodeValue(saved) as readonly unknown[]);
    // A library can have kept random bytes of the first run, and would get them twice.
    const seed = moment.seed.map((byte) => byte ^ 0xff);
    return yield* caught(method, this.deferring(next, run({ args: again, moment: { ...moment, seed }, sql: next })));
  }

  /** A read that is seen to write throws. To undo the others costs more than most of them, so SQLite is asked whether there is a need. */
  private *withoutEffect(invocation: Invocation): Steps<Uint8Array> {
    return yield* undone(this.call(invocation), () => {
      // Such a class could change definitions, which do not count.
      if (this.host.object.watchWrites !== undefined) return true;
      const before = this.totalChanges;
      this.totalChanges = this.host.sql.exec("SELECT total_changes() AS count").toArray()[0]?.["count"];
      return this.totalChanges !== before;
    });
  }

  private *deferring(sql: ClassSql, steps: Steps<Uint8Array>): Steps<Uint8Array> {
    try {
      const result = yield* steps;
      if (sql.deferred.length > 0 && decodeResult(result).kind === "returned") {
        this.deferred.push(...sql.deferred.splice(0));
      }
      return result;
    } catch (error) {
      // A call can fail after its method has returned. What its dropped calls wake must not reach the next one.
      const run = this.lastRun;
      if (run !== undefined && sql.deferred.length > 0) {
        run.state = "abandoned";
        runAs(run, () => dropCalls(sql.deferred));
        if (this.host.runner.canAwait) yield { progress: () => 0 };
      }
      throw error;
    } finally {
      this.lastRun = undefined;
    }
  }

  private sqlFor(changes: Scope["changes"]): ClassSql {
    return new ClassSql(this.host, changes);
  }

  /** Refuses a method that does not do the same twice. */
  private *check(invocation: Invocation & { readonly command: CommandContext }): Steps<Uint8Array> {
    const { method, command, moment } = invocation;
    const rehearse = (sql: ClassSql, at = moment): Steps<Run> =>
      undone(this.observe({ ...invocation, moment: at, sql, command: command.copy() }));
    const [sql, startMs] = [this.sqlFor("rows"), Date.now()];
    const difference = differenceOf(method, yield* rehearse(this.sqlFor("rows")), yield* rehearse(sql));
    if (difference !== null && !sql.mayHaveVaried && !sql.hasLostCursor) {
      // Locally the clock advances during a call, so `new Date()` may be all that differs.
      const clock = { reads: 0 };
      if (Date.now() !== startMs) yield* rehearse(this.sqlFor("rows"), { ...moment, clock });
      if (clock.reads === 0) throw difference;
    }
    return yield* this.write(invocation);
  }

  private *observe(invocation: Invocation): Steps<Run> {
    const { recorder } = this.host;
    const { length } = recorder;
    // The method may change its arguments.
    const args = decodeValue(encodeValue(invocation.args, "")) as readonly unknown[];
    // To reach that limit takes seconds, and further runs would use up the caller's time.
    const endsCheck = (error: unknown): boolean => error instanceof WroteTooMuch;
    const result = yield* caught(invocation.method, this.write({ ...invocation, args }), endsCheck);
    return { changes: [...invocation.sql.writes, ...recorder.since(length)], result };
  }

  /**
   * Has no effect if it throws. Where changes cause others, meet checks or are recorded as statements, the leader first repeats the record as
   * the other nodes will. So one that they could not repeat fails its call, and never reaches the log.
   */
  private *write(invocation: Invocation): Steps<Uint8Array> {
    const { capture, recorder, runner } = this.host;
    const { length } = recorder;
    const { statementRecords } = capture;
    const call = this.call(invocation);
    const runs: Run[] = [];
    function* orUndo(): Steps<Uint8Array> {
      const result = yield* call;
      if (!invocation.sql.mayFailAgain && capture.statementRecords === statementRecords) return result;
      runs.push({ result, changes: recorder.since(length) });
      throw undo;
    }
    try {
      return yield* attempt(orUndo());
    } catch (error) {
      if (error !== undo) throw error;
    }
    const [{ changes, result }] = runs as [Run];
    const { orphans } = invocation.sql;
    refuseNewOrphans(countOrphans(this.host.sql, orphans.keys()), orphans);
    if (changes.some(namesPartTable)) this.host.partTables.create();
    runner.attempt(() => capture.repeat(changes));
    for (const change of changes) recorder.add(change);
    return result;
  }

  /** What can't be encoded counts as an error of the method, which then has no effect. */
  private *call(invocation: Invocation): Steps<Uint8Array> {
    const { object, recorder } = this.host;
    const { method, command } = invocation;
    const code = method === importMethod && command !== undefined ? this.importing(command) : object.methodOf(method);
    if (code === undefined) throw missingMethod(method);
    if (method !== importMethod && isHalfRestored(this.host.partTables)) throw halfRestored();
    const { bytes, length } = recorder;
    let value: unknown;
    try {
      value = yield* this.invoke(code, invocation, command === undefined ? "nothing" : "rows");
      if (recorder.bytes - bytes > maxChangeBytes) throw new WroteTooMuch();
    } catch (error) {
      throw error instanceof WroteTooMuch ? new WroteTooMuch(`${method}()`) : error;
    }
    if (command !== undefined && latestCopy(this.host.partTables) !== 0) {
      const hasPut =
        method !== importMethod && recorder.since(length).some(({ statement }) => statement.includes(valuesTable));
      refuseMovingTables(
        this.host.sql,
        [...invocation.sql.changed, ...(hasPut ? [{ name: valuesTable }] : [])],
        command,
      );
    }
    const returned = invocation.hasCaller === false ? undefined : value;
    const result = encodeResult({ kind: "returned", value: returned }, method, maxResultBytes);
    if (command !== undefined) this.space.require(method, recorder.bytes, result.length);
    return result;
  }

  private importing(command: CommandContext): Code {
    const run = (...pages: readonly unknown[]): number => {
      this.host.partTables.create();
      const steps = pages as readonly ImportStep[];
      const taken = importPages(this.host, steps, command);
      // A method would see some of the moving rows, and later pages would replace some of its writes.
      if (steps.some((step) => "source" in step)) this.host.parts.schedules.hold(command);
      const isRestored = (pages[taken - 1] as TablePage | undefined)?.isLast === true;
      if (isRestored || steps.some((step) => "moved" in step)) {
        this.host.parts.schedules.release();
        this.host.parts.messages.restart(command);
      }
      if (!command.isInDeploy || !isHalfRestored(this.host.sql)) return taken;
      // A leader of an earlier release would serve the half state.
      throw new Error("A restore of this size needs this release on every node. Call again when the deploy is over.");
    };
    return { run, isAsync: false };
  }

  /** To cut off a run can cost a restart. So an unknown method counts, unless earlier ones of its batch would have to run again. */
  private mayAwait(method: string): boolean {
    if (this.awaiting.has(method)) return true;
    return this.isFirst && method !== "" && this.host.object.linger !== undefined && !this.synchronous.has(method);
  }

  private cutOff(promise: Promise<unknown>): void {
    const { instance } = this.host.object;
    if (instance === undefined) return;
    const { lateRefusals, cutOff } = instance;
    cutOff.add(promise);
    void Promise.allSettled([promise]).then(() => instance.lateRefusals === lateRefusals && cutOff.delete(promise));
  }

  private *invoke(
    code: Code,
    { method, args, moment, sql, command, clock = command }: Invocation,
    changes: Scope["changes"],
  ): Steps<unknown> {
    const { object, parts, recorder, runner } = this.host;
    // What follows its first `await` would run outside of the call.
    if (!runner.canAwait && (code.isAsync || this.mayAwait(method))) throw new MustAwait();
    if (runner.canAwait && object.nextEvent !== undefined) yield* this.lock.take(object.nextEvent);
    this.isFirst &&= method === "";
    const { lateUses } = this.counts;
    const { overflow } = recorder;
    let [promises, uses, hasReturned] = [0, 0, false];
    const progress = (): number => uses;
    if (changes !== "nothing") this.counts.runs += 1;
    let refusesDelays = true;
    const timers = new RunTimers({
      progress,
      yielded: () => {
        uses += 1;
        promises += 1;
      },
      waits: (name): void => void (refusesDelays && !unawaited.isLooping() && refuseTimer(name, observer)),
    });
    const run: MethodRun = { state: "valid", timers, refusedLate: object.refusedLate };
    this.lastRun = run;
    let ending: MethodRun["state"] = "failed";
    let awaited: Promise<unknown> | undefined;
    const unawaited = new UnawaitedWork(sql.deferred);
    const observer = { timers, refused: unawaited.refused, isLooping: unawaited.isLooping };
    const scope: Scope = {
      run,
      sql,
      parts,
      changes,
      deferred: sql.deferred,
      used: () => {
        uses += 1;
        if (hasReturned) this.counts.lateUses += 1;
      },
      unawaited,
      promised: () => void (promises += 1),
      ...(clock && { clock }),
      refuseWrite: () => sql.refuseWrite(),
      begin: () => sql.begin(),
      attempt: (work) => sql.attempt(() => runner.attempt(work)),
      ...(command && { command }),
    };
    const refuseOtherWrites = object.watchWrites?.();
    const restore = (): void => {
      leaveWorld();
      leaveScope();
    };
    const leave = openRun({ run, useStorage: () => object.storedBytes(), restore });
    const leaveScope = object.enter(scope);
    const leaveWorld = enterSameWorld(moment, observer);
    // Only the next event shows that the code has come to its end.
    function* linger(): Steps<void> {
      if (changes === "nothing" && awaited === undefined && run.state === "valid") return;
      if (object.linger === undefined) return void (yield { progress });
      leave();
      yield { event: object.linger(scope) };
    }
    try {
      let value: unknown;
      try {
        // A closure would keep the arguments for as long as any code of this run waits.
        value = runAs(run, code.run.bind(code, ...args));
        if (unawaited.hasRefusedTimer) scope.promised();
      } finally {
        hasReturned = true;
        // What the code has started and does not await belongs to its call.
        const isAtWork = promises > 0 && changes !== "nothing";
        if (isAtWork) this.awaiting.add(method);
        if (!isPromise(value) && (isAtWork || runner.canAwait)) {
          // Classes of earlier releases can reach the outside from such code.
          refusesDelays = isAtWork;
          if (!isAtWork) leaveWorld();
          yield { progress };
        }
      }
      if (isPromise(value)) {
        // The query of a library can begin in its `then`.
        const promise = runAs(run, () => Promise.resolve(value));
        promise.catch(() => undefined);
        this.awaiting.add(method);
        awaited = promise;
        if (!runner.canAwait) this.cutOff(promise);
        value = yield { promise, progress, unblock: () => startNested(scope) };
      }
      if (runner.canAwait && promises > 0) yield* finishTurns(scope, progress);
      if (awaited !== undefined) yield* unawaited.settle(progress);
      if (runner.canAwait) yield* linger();
      if (runner.canAwait && promises > 0) refuseWaitingTurns(scope);
      unawaited.throwIfCutShort(awaited !== undefined);
      if (unawaited.refusal !== null) object.failed(method, unawaited.refusal);
      refuseOtherWrites?.();
      if (recorder.overflow !== null && recorder.overflow !== overflow) throw recorder.overflow;
      sql.finish();
      (this.counts.lateUses > lateUses && changes !== "nothing" ? this.awaiting : this.synchronous).add(method);
      ending = "valid";
      return value;
    } catch (error) {
      const hanging = object.instance?.hanging;
      if (error instanceof WaitsForOutside) {
        ending = "abandoned";
        this.counts.waits += 1;
        hanging?.add(run);
        void Promise.allSettled([awaited, ...unawaited.open]).then(() => hanging?.delete(run));
      }
      if (runner.canAwait) {
        // An error often leaves work behind, as in `Promise.all`. It goes on until the next event, and is undone with the call.
        if (ending === "failed") yield* finishTurns(scope, progress);
        run.state = ending;
        runAs(run, () => dropCalls(sql.deferred));
        dropTurns(scope);
        yield* linger();
      }
      if (this.followsRefusedWrite && changes !== "nothing" && stemsFromWriteInRead(error)) {
        throw new NeedsNewInstance("A field may have kept the error of a read that tried to write");
      }
      if (this.followsHangingCode && hanging?.has(run) === true) {
        throw new NeedsNewInstance("A call may wait for one that has failed");
      }
      throw error;
    } finally {
      timers.end();
      if (awaited !== undefined && sql.hasRefusedWrite) this.hasRefusedWrite = true;
      // Code that goes on keeps the variables of this run, and with this one its result.
      awaited = undefined;
      // Other code has ended.
      if (runner.canAwait || this.awaiting.has(method)) run.state = ending;
      if (!runner.canAwait && run.state !== "valid") runAs(run, () => dropCalls(sql.deferred));
      leave();
      unawaited.end();
      // Any method can run a migrator, which may not learn that its writes are refused or undone.
      if (object.instance !== undefined) object.instance.hasMigrated = true;
      // Whatever the method has made of it, the other nodes have another result.
      // oxlint-disable-next-line eslint/no-unsafe-finally
      if (sql.failure !== null) throw sql.failure;
      sql.close();
    }
  }
}

/** Returns the error of the steps as a result, unless it `passes`. */
function* caught(method: string, steps: Steps<Uint8Array>, passes?: (error: unknown) => boolean): Steps<Uint8Array> {
  try {
    return yield* steps;
  } catch (error) {
    if (error instanceof StorageFailure || error instanceof MustAwait || passes?.(error) === true) throw error;
    return encodeError(error, method);
  }
}

function missingMethod(method: string): TypeError {
  if (method === alarmMethod) return new TypeError("setAlarm() needs a method alarm() in the class.");
  return new TypeError(`There is no method ${method}() that can be called from elsewhere.`);
}

function isPromise(value: unknown): value is PromiseLike<unknown> {
  return typeof value === "object" && value !== null && "then" in value && typeof value.then === "function";
}

function encodeError(error: unknown, method: string): Uint8Array {
  try {
    return encodeResult({ kind: "threw", error }, method, maxResultBytes);
  } catch {
    return encodeResult({ kind: "threw", error: new Error(thrownText(error).slice(0, 1000)) }, method);
  }
}
