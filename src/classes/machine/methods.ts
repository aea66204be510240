/**
 * Runs the code of a class, completely or not at all.
 *
 * `Methods` finds or constructs the instance, and runs the code in a transaction (`Run`). If the code fails, it undoes
 * the writes. It can't undo what the code has done to the instance's fields, so after undone writes it drops the
 * instance too, and the next call constructs another one.
 *
 * Some writes could succeed here and fail on a follower, which would stop that node. Such writes get a dry run. The
 * functions are generators, so that the same code works with and without `await` (`Steps`).
 */

import { encodeResult, noSuchMethod } from "../codec/call-codec.ts";
import { encodeError, encodeOutcome, maxResultBytes } from "../codec/outcome.ts";
import { isHalfRestored, isVacant, latestCopy } from "../base/marks.ts";
import { ClassSql } from "../tables/class-sql.ts";
import { type DeferredCall, dropCalls } from "../sandbox/deferred-calls.ts";
import { runAs } from "../sandbox/late-code.ts";
import { countOrphans, noOrphans, refuseNewOrphans } from "../../support/sql/orphans.ts";
import type { SchemaEntry } from "../../support/sql/table-shape.ts";
import { namesPartTable } from "./part-tables.ts";
import type { Clock, CommandContext } from "../base/parts.ts";
import {
  type Change,
  changeOf,
  definedMark,
  endsDefinitions,
  maxChangeBytes,
  WroteTooMuch,
} from "../tables/write-set-recorder.ts";
import { type Constructed, Construction, constructorName, type RunCode } from "../instance/construction.ts";
import { Instance } from "../instance/instances.ts";
import type { MethodsHost } from "./methods-host.ts";
import { type Code, StorageFailure, Thrown } from "../base/replicated-class.ts";
import { RunLock } from "../sandbox/run-lock.ts";
import { Run, type RunOptions } from "./run.ts";
import type { Moment } from "../sandbox/deterministic-globals.ts";
import { alarmMethod, missingAlarm } from "../effects/schedules.ts";
import { workMethod } from "../effects/work-list.ts";
import { steer, type Steering } from "../effects/work-steering.ts";
import { SpaceCheck } from "./space-check.ts";
import { attempt, MustAwait, type Steps, undone } from "../base/steps.ts";
import { hasReceived, refuseMovingTables } from "../transfer/move-marks.ts";
import {
  exportedParts,
  halfRestored,
  importMethod,
  importPages,
  type ImportStep,
  type TablePage,
} from "../transfer/table-import.ts";
import { decodeValue, encodeValue } from "../codec/values.ts";
import { thrownText } from "../base/thrown-text.ts";
import { requireContent, requireCopies } from "../tables/table-rules.ts";
import { dryRunSnapshot } from "../transfer/snapshot-dry-run.ts";
import { nameMethod, storeName } from "../calls/ids.ts";
import { indexMethod, storeEntry } from "../calls/id-index.ts";
import { adoptAlarm, adoption, clearForMove } from "./adoption.ts";
import {
  changeResidence,
  describeContent,
  notHere,
  noteSeeds,
  requireResidence,
  type Residence,
  type ResidenceChange,
  residenceMethod,
  residenceOf,
} from "../transfer/residence.ts";
import { markMigrated } from "../earlier-releases/leftovers.ts";
import { createsExisting } from "../tables/schema-checks.ts";
import { readStatements } from "../../support/sql/statement.ts";
import { finishErasure } from "./erasure.ts";
import { Journal } from "./journal.ts";
import { instanceGatesOf } from "../sandbox/instance-gates-of.ts";

interface Call {
  readonly method: string;
  readonly args: readonly unknown[];
  readonly moment: Moment;
  readonly changes: "rows" | "nothing";
  /** Missing for a read outside of the log. */
  readonly command?: CommandContext;
  /** False if nothing reads what the method returns. */
  readonly hasCaller: boolean;
}

export class Methods {
  /**
   * The calls that successful code has made on bindings, such as a queue's `send`. They have not left yet, because the
   * command may fail to commit. The caller removes them from this list, and makes them after the commit.
   */
  readonly deferred: DeferredCall[] = [];
  /** Counts the runs of code that may write, and the calls of `deleteAll`. */
  readonly counts = { runs: 0, erasures: 0 };
  /**
   * Keeps the methods of other objects in this isolate from starting. The caller releases it once the record is
   * encoded.
   */
  readonly lock = new RunLock();
  readonly space: SpaceCheck;
  readonly journal: Journal;
  /** Whether the last command that has needed an instance got none. */
  hasFailedToConstruct = false;
  /**
   * For each method that has run, whether it has ever continued after its return, as after an `await`. Such a method
   * needs a transaction that can await. If one is wrongly taken for synchronous, its run is undone and repeated.
   */
  private readonly goesOn = new Map<string, boolean>();
  /** Whether the next method is the first of its batch. */
  private isFirst = false;
  private readonly host: MethodsHost;
  /** SQLite's count of changed rows at the end of the last read. It never falls. */
  private totalChanges: unknown = null;

  constructor(host: MethodsHost) {
    this.host = host;
    this.space = new SpaceCheck(host.object);
    this.journal = new Journal(host, this);
  }

  beginBatch(): void {
    this.host.object.instances.beginBatch();
    this.isFirst = true;
    this.journal.beginBatch();
  }

  endBatch(): void {
    this.deferred.length = 0;
    this.journal.endBatch();
    this.lock.release();
    this.isFirst = false;
  }

  /**
   * Whether a batch with this method should get a transaction that can await from its start. Otherwise a method that
   * turns out to await is undone and runs again, for which its instance has to be dropped.
   */
  mayAwait(method: string): boolean {
    const { object } = this.host;
    if (object.linger === undefined) return false;
    return this.goesOn.get(method) !== false || object.methodOf(method)?.isAsync === true;
  }

  /** Runs a method that only reads, outside of the log. Returns its encoded result. */
  *query(method: string, args: readonly unknown[], moment: Moment): Steps<Uint8Array> {
    return yield* this.resultOf({ method, args, moment, changes: "nothing", hasCaller: true });
  }

  /** The same in a command. */
  *read(method: string, args: readonly unknown[], moment: Moment, command: CommandContext): Steps<Uint8Array> {
    return yield* this.resultOf({ method, args, moment, command, changes: "nothing", hasCaller: true });
  }

  /** Returns the encoded result, or the error of a method that threw and therefore has no effect. */
  *run(
    method: string,
    args: readonly unknown[],
    moment: Moment,
    command: CommandContext,
    hasCaller = true,
  ): Steps<Uint8Array> {
    return yield* this.resultOf({ method, args, moment, command, changes: "rows", hasCaller });
  }

  /** Returns the instance for the applied rows. Its constructor writes nothing. */
  *reader(moment: Moment): Steps<Instance> {
    const { instances } = this.host.object;
    if (instances.forReads !== null) return instances.forReads;
    if (instances.failure !== null) throw instances.failure;
    const construction = this.construction((...given) => this.construct(moment, undefined, ...given));
    const { instance, hasEffects } =
      construction === null ? withoutCode() : yield* this.starting(() => construction.forReads());
    instances.keepForReads(instance, !hasEffects);
    return instance;
  }

  /**
   * Runs `onCreate` or `onMigrate` on a new instance, because a migrator can remember in a field that it is done.
   * Returns whether the later steps have nothing to do.
   */
  *migrate(from: number, moment: Moment & Clock): Steps<boolean> {
    const { object, recorder, capture } = this.host;
    if (object.isWrapped === true) {
      this.host.parts.values.create();
      return true;
    }
    const [{ length }, calls] = [recorder, this.deferred.length];
    const before = object.code?.hasOnMigrate === false ? capture.watch() : null;
    yield* this.starting(() => this.step(from, moment));
    if (from === 0) noteSeeds(recorder.watch(this.host.sql));
    if (before === null) return false;
    // Without `onMigrate`, each step runs the same setup. So once it has changed nothing, it is done.
    const isIdle = ({ statement }: Change): boolean =>
      readStatements(statement).every((one) => createsExisting(one, before, ["exists"]));
    const isDone = from > 0 && this.deferred.length === calls && recorder.since(length).every(isIdle);
    return isDone || object.code?.setupOwnsTables === true;
  }

  private *step(from: number, moment: Moment & Clock): Steps<void> {
    const { object } = this.host;
    const run: RunCode = (code, instance) => {
      const sql = new ClassSql(this.host, "tables");
      return this.changeTables({ code, instance, sql, moment, clock: moment, changes: "tables" });
    };
    object.instances.drop("migration");
    const construction = this.construction(run);
    const instance = construction === null ? new Instance() : yield* construction.forMigration();
    object.instances.writer = instance;
    this.deferred.push(...(yield* run(object.migration(from), instance)));
    if (construction !== null) this.deferred.push(...(yield* construction.afterHook(instance)));
  }

  /** Runs steps with a setup. They run again if they have failed because it awaits the outside (`setupWaits`). */
  private *starting<Result>(steps: () => Steps<Result>): Steps<Result> {
    const { code } = this.host.object;
    const mayLearn = (): boolean => code?.setupOwnsTables === true && !code.setupWaits;
    if (!mayLearn()) return yield* steps();
    try {
      return yield* attempt(steps());
    } catch (error) {
      if (mayLearn() || error instanceof StorageFailure || error instanceof MustAwait) throw error;
      return yield* steps();
    }
  }

  /** Creates the tables of an export. */
  *define(schema: readonly SchemaEntry[], moment: Moment & Clock): Steps<void> {
    const sql = new ClassSql(this.host, "tables");
    const run = (): void => {
      for (const entry of schema) sql.exec(entry.sql);
    };
    const code = { run, isAsync: false };
    yield* this.changeTables({ code, instance: new Instance(), sql, moment, clock: moment, changes: "tables" });
  }

  private *writer(moment: Moment, command: CommandContext): Steps<Instance> {
    const { instances } = this.host.object;
    this.hasFailedToConstruct = instances.writer === null;
    if (instances.writer !== null) return instances.writer;
    const construction = this.construction((...given) => this.construct(moment, command, ...given));
    const { instance, deferred } =
      construction === null ? withoutCode() : yield* this.starting(() => construction.forWrites());
    this.deferred.push(...deferred);
    [instances.writer, this.hasFailedToConstruct] = [instance, false];
    return instance;
  }

  private construction(run: RunCode): Construction | null {
    const { code } = this.host.object;
    return code === undefined ? null : new Construction(this.host, code, run);
  }

  private *construct(
    { timeMs }: Moment,
    clock: CommandContext | undefined,
    ...[code, instance, setup]: Parameters<RunCode>
  ): Steps<DeferredCall[]> {
    const changes = setup?.mode.skipsWrites === true ? "nothing" : "rows";
    const sql = Object.assign(new ClassSql(this.host, changes), { readsAhead: true });
    sql.mayDefine ||= setup?.mode.definitions === "run";
    // The method that follows must not draw the same numbers.
    const moment = { timeMs, seed: this.host.object.circumstances().seed };
    const command = this.host.object.isWrapped === true ? clock : undefined;
    const run = new Run(this.host, { code, instance, setup, sql, moment, clock, command, changes });
    const steps = this.invoke(constructorName, run, []);
    try {
      yield* changes === "nothing" ? this.withoutEffect(steps) : this.writeOrAbort(constructorName, run, steps);
      return sql.deferred;
    } catch (error) {
      instance.end();
      throw setup?.mode.definitions === "run" ? withSqlError(error, sql.lastError) : error;
    }
  }

  private *changeTables(options: RunOptions): Steps<DeferredCall[]> {
    const [{ sql }, { recorder }] = [options, this.host];
    const { length } = recorder;
    this.host.sql.forget();
    try {
      yield* this.invoke("", new Run(this.host, options), []);
      this.host.sql.throwIfAny();
      refuseNewOrphans(sql.orphansBefore ?? noOrphans, sql.orphans);
      // An async migrator whose promise was dropped fails without a word, and undoes all its work.
      if (sql.hasUndoneError && recorder.length === length) throw sql.lastError;
      return sql.deferred;
    } catch (error) {
      options.instance.end();
      throw withSqlError(error, sql.lastError);
    }
  }

  /** Throws if the storage has failed, whatever the method has made of that. */
  private *resultOf(call: Call): Steps<Uint8Array> {
    const { method, args, moment } = call;
    // The method may change its arguments.
    let saved: Uint8Array | null;
    try {
      saved = args.some((one) => typeof one === "object") ? encodeValue(args, "The arguments contain") : null;
    } catch (error) {
      return encodeError(error, method);
    }
    this.host.sql.forget();
    const sql = this.sqlOf(call);
    let result = yield* caught(method, this.call(call, sql));
    // If the rollback of a transaction has aborted a cursor of the method, its run was undone. The second run reads the
    // rows of each query at once, so it has no cursor to lose.
    if (sql.hasLostCursor) {
      const next = Object.assign(this.sqlOf(call), { readsAhead: true });
      const again = saved === null ? args : (decodeValue(saved) as readonly unknown[]);
      // A library can have kept random bytes of the first run, and would get them twice.
      const seed = moment.seed.map((byte) => byte ^ 0xff);
      result = yield* caught(method, this.call({ ...call, args: again, moment: { ...moment, seed } }, next));
    }
    // SQLite reports a lack of rowids as a full disk, and an import does not tell them apart. So its caller gets the
    // error, and the node goes on.
    if (method !== importMethod) this.host.sql.throwIfAny();
    return result;
  }

  private sqlOf({ changes }: Call): ClassSql {
    const sql = new ClassSql(this.host, changes);
    if (changes !== "rows" || this.host.object.code?.setupOwnsTables !== true) return sql;
    return Object.assign(sql, { mayDefine: true, beforeDefinition: () => finishErasure(this.host, sql) });
  }

  /** Has no effect if it throws, neither in the rows nor in the fields that later calls meet. */
  private *call(call: Call, sql: ClassSql): Steps<Uint8Array> {
    const { moment, changes } = call;
    const { code, instance } = yield* this.find(call, sql);
    const command = changes === "rows" ? call.command : undefined;
    const run = new Run(this.host, { code, instance, moment, sql, changes, command, clock: command });
    const steps = this.encoded(call, run);
    const gates = instanceGatesOf(instance);
    let hasSucceeded = false;
    try {
      const result = yield* changes === "rows" ? this.writeOrAbort(call.method, run, steps) : this.withoutEffect(steps);
      this.deferred.push(...sql.deferred.splice(0));
      // The tables are dropped, and only the setup of another instance creates its own again.
      if (sql.hasErased && sql.hasDefined) this.host.object.instances.drop("migration", instance);
      hasSucceeded = true;
      return result;
    } catch (error) {
      if (gates !== undefined) gates.failure ??= { cause: error };
      yield* this.failed(call, run, error);
      // The writes of the constructor are undone with a call that is refused.
      if (changes === "rows" && call.hasCaller && this.space.refusesError()) {
        this.host.object.instances.drop("undone", instance);
      }
      throw run.refusal === sql.refusedChange ? withSqlError(error, run.refusal) : error;
    } finally {
      // After an error without writes the instance stays, or a rate limit in its fields would reset itself by refusing.
      hasSucceeded ||= changes === "nothing" && run.context.state === "valid";
      // The run of an instance that may wait can have taken in earlier segments, which are undone with it.
      const isUndone = !hasSucceeded && (gates !== undefined || (run.hasReturned && !run.hasOnlyThrown));
      if (isUndone || sql.hasRefusedWrite || sql.hasLostCursor) this.host.object.instances.drop("undone", instance);
    }
  }

  private *find({ method, args, moment, command }: Call, sql: ClassSql): Steps<Pick<RunOptions, "code" | "instance">> {
    const { object, partTables } = this.host;
    if (method === nameMethod || (method === indexMethod && object.isWrapped === true)) {
      const store = method === nameMethod ? storeName : storeEntry;
      const run = (key: unknown, value: unknown): void => store(this.host.recorder.watch(this.host.sql), key, value);
      return { code: { run, isAsync: false }, instance: new Instance() };
    }
    if (method === residenceMethod && command !== undefined) {
      const run = (change: unknown): Residence => this.reside(change as ResidenceChange, command);
      return { code: { run, isAsync: false }, instance: new Instance() };
    }
    if (object.instances.writer === null) object.requireName?.();
    if (method === importMethod && command !== undefined) {
      for (const step of args) requireResidence(this.host.sql, step as ImportStep);
      if (!args.every((step) => "isCheck" in (step as ImportStep))) object.instances.drop("restore");
      return { code: this.importing(command, sql), instance: new Instance() };
    }
    const steers = method === workMethod && command !== undefined;
    const code = steers ? this.steering(command) : object.methodOf(method);
    if (code === undefined) throw missingMethod(method);
    if (isHalfRestored(partTables)) throw halfRestored();
    if (isVacant(partTables)) throw notHere();
    // An operator can cancel work even if the constructor throws.
    if (steers) return { code, instance: new Instance() };
    return { code, instance: yield* command === undefined ? this.reader(moment) : this.writer(moment, command) };
  }

  private *failed({ method, hasCaller }: Call, run: Run, error: unknown): Steps<void> {
    const { sql } = run.options;
    const refusal = error instanceof WroteTooMuch ? error : run.refusal;
    const isUnseen = !hasCaller && !sql.hasLostCursor && refusal !== run.commits?.aborted?.error;
    if (refusal !== null && isUnseen) this.host.refusals.add(method, thrownText(refusal));
    if (sql.deferred.length === 0) return;
    // A call can fail after its method has returned. What its dropped calls wake must not reach the next one.
    run.context.state = "abandoned";
    runAs(run.context, () => dropCalls(sql.deferred));
    if (this.host.runner.canAwait) yield { progress: () => 0 };
  }

  /**
   * Runs a read. A write that `ClassSql` recognizes throws an error, and any other must be undone. To undo a
   * transaction costs more than most reads do, so we do it only if SQLite's count of changed rows has risen.
   */
  private *withoutEffect<Result>(steps: Steps<Result>): Steps<Result> {
    return yield* undone(steps, () => {
      const before = this.totalChanges;
      this.totalChanges = this.host.sql.exec("SELECT total_changes() AS count").toArray()[0]?.["count"];
      return this.totalChanges !== before;
    });
  }

  /** After `ctx.abort()` the run is undone. Then the part that a plain object would have committed is repeated. */
  private *writeOrAbort<Result>(method: string, run: Run, steps: Steps<Result>): Steps<Result> {
    const [{ sql, command }, { recorder, runner, parts }] = [run.options, this.host];
    try {
      return yield* this.write(run, steps);
    } catch (error) {
      const aborted = run.commits?.aborted ?? null;
      if (aborted === null || command === undefined || sql.hasLostCursor || error instanceof StorageFailure) {
        throw error;
      }
      const { length, bytes } = recorder;
      runner.attempt(() => {
        sql.orphans = aborted.orphans ?? sql.orphans;
        if (aborted.changes.length > 0) this.repeat(sql, aborted.changes);
        if (recorder.bytes - bytes > maxChangeBytes) throw new WroteTooMuch();
        if (sql.hasDefined) requireContent(this.host.capture.watch());
        this.refuseMoving(method, run, () => recorder.since(length));
        this.space.require({ recordBytes: recorder.bytes });
        parts.values.changed();
      });
      throw aborted.error;
    }
  }

  /**
   * Runs code that may write, and has no effect if it throws. The writes get a dry run if they can cause other changes,
   * if a check can refuse them, if they change definitions, or if the log gets their statements in place of rows. So a
   * record that the other nodes could not repeat fails its call, and never reaches the log.
   */
  private *write<Result>({ options: { sql } }: Run, steps: Steps<Result>): Steps<Result> {
    const { capture, recorder } = this.host;
    const { length } = recorder;
    const { statementRecords } = capture;
    const records: (readonly Change[])[] = [];
    const result = yield* undone(steps, () => {
      if (sql.hasDefined || sql.mayFailAgain || capture.statementRecords !== statementRecords) {
        records.push(recorder.since(length));
        this.journal.setDryRun([...recorder.since(length), ...(sql.hasDefined ? [changeOf(definedMark)] : [])]);
      }
      return records.length > 0;
    });
    this.journal.setDryRun([]);
    const [changes] = records;
    if (changes !== undefined) this.repeat(sql, changes);
    return result;
  }

  /** Makes the changes of an undone run again, and records them. */
  private repeat(sql: ClassSql, changes: readonly Change[]): void {
    const { capture, recorder, runner } = this.host;
    const children = capture
      .watch()
      .tables.map(({ name }) => name)
      .filter((name) => sql.orphans.has(name));
    refuseNewOrphans(countOrphans(this.host.sql, children), sql.orphans);
    if (changes.some(namesPartTable)) this.host.partTables.create();
    runner.attempt(() => (sql.hasDefined ? this.dryRunDefinitions(changes) : capture.repeat(changes)));
    for (const change of changes) recorder.add(change);
    if (!sql.hasDefined) return;
    recorder.add(changeOf(definedMark));
    if (this.host.object.isWrapped !== true) markMigrated(recorder.watch(this.host.sql), capture.watch());
  }

  private dryRunDefinitions(changes: readonly Change[]): void {
    const { sql, capture, runner } = this.host;
    capture.repeatMigration(changes);
    requireCopies(sql, capture, runner, dryRunSnapshot);
  }

  /** What can't be encoded counts as an error of the method, which then has no effect. */
  private *encoded({ method, args, changes, hasCaller }: Call, run: Run): Steps<Uint8Array> {
    const { recorder } = this.host;
    const { length } = recorder;
    const value = yield* this.invoke(method, run, args);
    const result =
      value instanceof Thrown || (hasCaller && this.host.object.awaits === true)
        ? encodeOutcome(value, method)
        : encodeResult({ kind: "returned", value: hasCaller ? value : undefined }, method, maxResultBytes);
    if (changes !== "rows") return result;
    const resultBytes = hasCaller ? result.length : undefined;
    this.space.require({ recordBytes: recorder.bytes, resultBytes, changes: () => recorder.since(length) });
    return result;
  }

  private *invoke(method: string, run: Run, args: readonly unknown[]): Steps<unknown> {
    const { object, recorder, runner } = this.host;
    const { code, changes } = run.options;
    // What follows its first `await` would run outside of the call.
    const goesOn = this.goesOn.get(method) ?? (this.isFirst && object.linger !== undefined);
    if (!runner.canAwait && (code.isAsync || goesOn)) throw new MustAwait();
    if (runner.canAwait && object.nextEvent !== undefined) yield* this.lock.take(object.nextEvent);
    this.isFirst &&= method === constructorName;
    if (changes !== "nothing") [this.counts.runs, object.instances.isAhead] = [this.counts.runs + 1, true];
    const gates = instanceGatesOf(run.options.instance);
    // Code can have resumed unseen since the command began.
    if (gates !== undefined && this.journal.drain().some(endsDefinitions)) run.options.sql.hasDefined = true;
    const { bytes, length } = recorder;
    try {
      gates?.requireAlive();
      const value = yield* run.steps(args);
      if (changes === "rows" && recorder.bytes - bytes > maxChangeBytes) throw new WroteTooMuch();
      if (run.options.sql.hasDefined) requireContent(this.host.capture.watch());
      if (changes === "rows") this.refuseMoving(method, run, () => recorder.since(length));
      if (run.options.sql.hasErased) this.counts.erasures += 1;
      return value;
    } catch (error) {
      const isSetup = (method === "" || method === constructorName) && object.code?.setupOwnsTables === true;
      if (isSetup && run.hasFailedToWait(error)) object.code.setupWaits = true;
      throw error instanceof WroteTooMuch && method !== "" ? new WroteTooMuch(`${method}()`) : error;
    } finally {
      if (this.goesOn.get(method) !== true) this.goesOn.set(method, run.goesOn);
    }
  }

  /** @param changes returns those of the run */
  refuseMoving(method: string, { options: { sql, clock } }: Run, changes: () => readonly Change[]): void {
    const { partTables, capture } = this.host;
    if (clock === undefined || latestCopy(partTables) === 0) return;
    const own = method === importMethod ? [] : changes();
    const parts = exportedParts.filter((name) => own.some(({ statement }) => statement.includes(name)));
    const tables = sql.hasErased || (sql.hasDefined && method !== importMethod) ? capture.watch().tables : sql.changed;
    refuseMovingTables(this.host.sql, [...tables, ...parts.map((name) => ({ name }))], clock);
  }

  private reside(change: ResidenceChange, command: CommandContext): Residence {
    const { sql, recorder, partTables, parts, object } = this.host;
    if (changeResidence(recorder.watch(sql), partTables, change, (this.journal.gates?.calls.size ?? 0) > 0)) {
      object.instances.drop("restore");
      this.restartParts(command);
    }
    const { source, counts } = change;
    return {
      ...residenceOf(sql),
      ...(source !== undefined && { hasSource: hasReceived(sql, partTables, source) }),
      ...(counts === true && { content: describeContent(sql, parts.values) }),
    };
  }

  /** Lets the schedules run again after a move or a restore, and makes all clients connect again. */
  private restartParts(command: CommandContext): void {
    const { parts } = this.host;
    parts.schedules.release();
    parts.messages.restart(command);
  }

  private steering(command: CommandContext): Code {
    return { run: (request) => steer(this.host.parts, request as Steering, command), isAsync: false };
  }

  private importing(command: CommandContext, sql: ClassSql): Code {
    const run = (...pages: readonly unknown[]): number => {
      this.host.partTables.create();
      const steps = pages as readonly ImportStep[];
      const wrapped = this.host.object.isWrapped === true && { adoption: adoption(this.host, sql) };
      for (const step of steps) if ("tables" in step) clearForMove(this.host, step);
      const taken = importPages({ ...this.host, ...wrapped }, steps, command);
      for (const step of steps) if ("tables" in step) adoptAlarm(this.host, step, command);
      // A method would see some of the moving rows, and later pages would replace some of its writes.
      if (steps.some((step) => "source" in step)) this.host.parts.schedules.hold(command);
      const isRestored = (pages[taken - 1] as TablePage | undefined)?.isLast === true;
      if (isRestored || steps.some((step) => "moved" in step)) this.restartParts(command);
      return taken;
    };
    return { run, isAsync: false };
  }
}

function withoutCode(): Constructed {
  return { instance: new Instance(), deferred: [], hasEffects: false };
}

/** A migrator can replace the error of its statement with a vaguer one, or ignore it until a query fails. */
function withSqlError(error: unknown, sqlError: unknown): unknown {
  const isVague = sqlError instanceof Error && !thrownText(error).includes(sqlError.message);
  if (error instanceof StorageFailure || error instanceof MustAwait || !isVague) return error;
  return new Error(`${thrownText(error)}, after ${String(sqlError)}`, { cause: error });
}

/** Returns the error of the steps as a result. */
function* caught(method: string, steps: Steps<Uint8Array>): Steps<Uint8Array> {
  try {
    return yield* steps;
  } catch (error) {
    if (error instanceof StorageFailure || error instanceof MustAwait) throw error;
    return encodeError(error, method);
  }
}

function missingMethod(method: string): TypeError {
  return method === alarmMethod ? missingAlarm() : noSuchMethod(method);
}
