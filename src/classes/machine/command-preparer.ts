/**
 * Turns a batch of commands into entries at the leader, by running them and undoing their changes.
 *
 * The log of a replicated class has the changed rows of a call in place of the call. So the leader must run a method
 * before it can propose anything, and must undo it again, because the entry may never commit. That happens within a
 * turn of the node, which is synchronous. A method that awaits does not fit into that. Its batch runs after the turn,
 * `prepare` returns nothing meanwhile, and a later turn collects the entries.
 *
 * Besides calls, a batch can have the machine's timer, which runs scheduled methods, and reports of how effects have
 * ended.
 */

import { equalBytes } from "../../support/bytes/compare.ts";
import { isStorageFull } from "../../node/capacity/crash-history.ts";
import { type NextEntry, noSpace } from "../../node/contract/preparation.ts";
import type { Sql } from "../../support/sql/sql.ts";
import {
  asNeedingDeploy,
  decodeCommand,
  encodeResult,
  encodeTimer,
  isCall,
  isLibraryMethod,
  methodOfCall,
} from "../codec/call-codec.ts";
import { missingName, nameMethod, needsName } from "../calls/ids.ts";
import { pause } from "../../support/time/time.ts";
import { DecodedMemory } from "./decoded-memory.ts";
import type { ClassState } from "./class-state.ts";
import type { ClassReads } from "./class-reads.ts";
import type { CommandRunner } from "./command-runner.ts";
import type { DeferredCall } from "../sandbox/deferred-calls.ts";
import type { FirstUse } from "./first-use.ts";
import type { FatalTimers } from "./fatal-timers.ts";
import { encodeNoMigration, encodeLogRecord, type MigrationRecord } from "./log-record.ts";
import type { Methods } from "./methods.ts";
import type { TrialResults } from "./trial-results.ts";
import { partNumbers } from "../base/parts.ts";
import { isStorageFailure, type Parts, type ReplicatedClass } from "../base/replicated-class.ts";
import { isLongFor } from "./space-check.ts";
import { MustAwait, quiet, type Runner, type Steps, undone } from "../base/steps.ts";
import type { RowCapture } from "../tables/row-capture.ts";
import { answerIn, type BudgetedEntry, withoutEntry } from "../../node/turn/preparation.ts";
import { isUse } from "../transfer/occupancy.ts";
import { outlineOf, type Redefinition, tablesMethod } from "../transfer/redefinition.ts";
import { halfRestored, importMethod } from "../transfer/table-import.ts";

/**
 * A batch ends when its entries, and the calls of bindings that wait for them, have about this many bytes. A single
 * command can have more.
 */
const maxBatchBytes = 4_000_000;
const timer = encodeTimer();
const nothing = encodeResult({ kind: "returned", value: undefined }, "");

/** The entries that the leader proposes for a command, and the calls of bindings that leave when those are applied. */
export interface Prepared {
  readonly entries: readonly Uint8Array[];
  readonly deferred: readonly DeferredCall[];
}

/** A batch that runs after the turn that has asked for it. `outcome` is null until it has ended. */
interface Awaited {
  readonly commands: readonly Uint8Array[];
  readonly next: NextEntry;
  outcome: { readonly prepared: readonly Prepared[] } | { readonly error: unknown } | null;
}

interface PreparerHost {
  readonly sql: Sql;
  readonly object: ReplicatedClass;
  readonly methods: Methods;
  readonly runner: Runner;
  readonly capture: RowCapture;
  readonly commands: CommandRunner;
  readonly state: ClassState;
  readonly reads: ClassReads;
  readonly parts: Parts;
  /** The number that identifies the effects among the parts in a command. */
  readonly effectsPart: number;
  readonly fatalTimers: FatalTimers;
  readonly firstUse: FirstUse;
  readonly trial: TrialResults;
  appliedIndex(): number;
}

export class CommandPreparer {
  /** Whether the next batch waits until the earlier writes are durable. */
  awaitsCommit = false;
  private readonly host: PreparerHost;
  private readonly memory = new DecodedMemory();
  private awaited: Awaited | null = null;
  /**
   * The last timer or report of effects that this node has prepared, until anything changes the tables. Suppose that a
   * scheduled method runs for longer than an election takes. Its leader is then replaced before it can propose the
   * entry. No caller gives up on such a method, so one leader after another would run it and lose its entry. So a node
   * keeps the entry, and proposes it without another run when it leads again.
   */
  private unapplied: { readonly command: Uint8Array; readonly rules: number; readonly prepared: Prepared } | null =
    null;

  constructor(host: PreparerHost) {
    this.host = host;
  }

  /** Whether an earlier batch still has no outcome. */
  get isWaiting(): boolean {
    return this.awaited?.outcome === null;
  }

  /** Whether a batch runs, or waits to be proposed. */
  get hasBatch(): boolean {
    return this.awaited !== null;
  }

  /** Returns the entries for these commands, or an empty list while their methods are still running after the turn. */
  prepare(commands: readonly Uint8Array[], next: NextEntry): readonly Prepared[] {
    const prepared =
      this.takeAwaited(commands, next) ?? this.preparedBefore(commands, next) ?? this.prepareNow(commands, next);
    if (!this.isWaiting) this.memory.release();
    if (prepared.length > 0) this.host.fatalTimers.end();
    if (prepared.length > 0) this.host.firstUse.endBatch();
    this.keep(commands, next, prepared);
    return prepared;
  }

  /** Called when the tables change. */
  forget(): void {
    this.unapplied = null;
  }

  private keep([command]: readonly Uint8Array[], { rules }: NextEntry, [prepared]: readonly Prepared[]): void {
    if (command === undefined || prepared === undefined || isCall(command)) return;
    this.unapplied = { command, rules, prepared };
  }

  private preparedBefore([command = nothing]: readonly Uint8Array[], { rules }: NextEntry): readonly Prepared[] | null {
    const { unapplied } = this;
    if (unapplied?.rules !== rules || !equalBytes(unapplied.command, command)) return null;
    const { instances } = this.host.object;
    // Another instance can have run it, or more commands with it.
    instances.drop("lost");
    instances.isAhead = true;
    return [unapplied.prepared];
  }

  private prepareNow(commands: readonly Uint8Array[], next: NextEntry): readonly Prepared[] {
    const { runs } = this.host.methods.counts;
    let first: readonly Prepared[] | null = null;
    const length = this.decodedLength(commands, next);
    const { firstUse, reads } = this.host;
    const waiting = firstUse.checksFor(commands) ?? this.constructFirst() ?? reads.round ?? this.memory.waitFor(length);
    if (waiting !== null) this.postponeUntil(waiting, commands, next);
    if (waiting !== null || this.awaitStorage(commands, next)) return [];
    this.memory.hold(length);
    try {
      if (this.mayAwait(commands)) throw new MustAwait();
      first = this.host.runner.now(undone(this.prepareAll(commands, next)));
      if (this.host.object.hasGoneOn === undefined || this.host.methods.counts.runs === runs) return first;
    } catch (error) {
      if (!(error instanceof MustAwait)) {
        this.memory.release();
        throw error;
      }
    }
    const awaited: Awaited = { commands, next, outcome: null };
    const appliedIndex = this.host.appliedIndex();
    this.awaited = awaited;
    const resume = next.postpone?.();
    void this.prepareLater(awaited, first, this.host.methods.counts.runs > runs).then(() => {
      this.memory.release();
      // This node may lead no more by its next turn.
      const outcome = this.host.appliedIndex() === appliedIndex ? awaited.outcome : null;
      if (outcome !== null && "prepared" in outcome) this.keep(commands, next, outcome.prepared);
      resume?.();
    });
    return [];
  }

  /**
   * Whether the batch needs a transaction that can await. Only a call shows its method beforehand, so any other command
   * counts as awaiting unless it is the first.
   */
  private mayAwait(commands: readonly Uint8Array[]): boolean {
    const { methods, object } = this.host;
    // A turn of the node can begin among the microtasks of a lazy segment, and must not take half of it.
    if (object.awaits === true) return true;
    return commands.some((command, at) => {
      const method = methodOfCall(command);
      return method === undefined ? at > 0 && object.linger !== undefined : methods.mayAwait(method);
    });
  }

  /**
   * Runs a constructor that may await the outside before the batch, and then lets the node handle the messages that
   * have waited. Such a constructor can take longer than an election. Within the batch, one leader after another would
   * lose the batch, and its new instance with it.
   */
  private constructFirst(): Promise<unknown> | null {
    const { object, reads, state } = this.host;
    if (object.code?.setupWaits !== true || !object.code.hasCallbacks || state.isBehind) return null;
    object.instances.beginBatch();
    return reads.construct()?.then(() => pause(1)) ?? null;
  }

  /**
   * Returns whether the batch has to wait until this node's writes are durable. A method that may have crashed earlier
   * leaders does, so that the note that it is running survives another crash (`FatalTimers`).
   */
  private awaitStorage(commands: readonly Uint8Array[], next: NextEntry): boolean {
    const { sync } = this.host.object;
    if (sync === undefined || !(this.awaitsCommit || this.needsWatch(commands, next.timeMs))) return false;
    this.awaitsCommit = false;
    // The transaction of this turn ends first.
    this.postponeUntil(Promise.resolve().then(sync), commands, next);
    return true;
  }

  /** The encoded length of the arguments that one command of the batch decodes at most. */
  private decodedLength(commands: readonly Uint8Array[], { timeMs }: NextEntry): number {
    const hasTimer = commands.some((command) => equalBytes(command, timer));
    const dueLength = hasTimer ? this.host.parts.schedules.dueLength(timeMs) : 0;
    return commands.reduce((most, { length }) => Math.max(most, length), dueLength);
  }

  private postponeUntil(event: Promise<unknown>, commands: readonly Uint8Array[], next: NextEntry): void {
    this.awaited = { commands, next, outcome: null };
    const resume = next.postpone?.();
    void Promise.allSettled([event]).then(() => {
      this.awaited = null;
      resume?.();
    });
  }

  private needsWatch(commands: readonly Uint8Array[], clusterMs: number): boolean {
    const { parts, effectsPart, fatalTimers, state } = this.host;
    const lateMs = (): number => {
      const { timeMs } = state.now();
      return Math.max(parts.schedules.lateMs(clusterMs, timeMs), parts.effects.lateMs(clusterMs, timeMs));
    };
    if (equalBytes(commands[0] ?? nothing, timer) && fatalTimers.begin(clusterMs, lateMs)) return true;
    const isInherited = (bytes: Uint8Array): boolean => {
      const command = isCall(bytes) ? undefined : decodeCommand(bytes);
      return command?.kind === "part" && command.part === effectsPart && parts.effects.reportsInherited(command.rest);
    };
    return commands.some(isInherited) && fatalTimers.beginResults(clusterMs);
  }

  /**
   * Finishes a batch after the node's turn. A method can leave work to microtasks, and only a transaction that awaits
   * can record the writes of that work. Such a transaction costs about as much as the rest of a call. So code that
   * seems synchronous first runs without one. If none of it continues afterwards, that outcome counts. Otherwise the
   * batch runs again in a transaction that awaits.
   *
   * @param first the outcome of the synchronous run; null if the code is known to await
   * @param hasRun whether that run has begun any method that may write
   */
  private async prepareLater(awaited: Awaited, first: readonly Prepared[] | null, hasRun: boolean): Promise<void> {
    try {
      // The turn of the node ends first, because all that is written from here on is undone. So does what the first run has started.
      const hasGoneOn = await (this.host.object.hasGoneOn?.() ?? quiet().then(() => false));
      if (first !== null && !hasGoneOn) {
        const confirming = this.settle(awaited, first);
        if (confirming !== undefined) await confirming;
        return;
      }
      if (hasRun) this.host.object.instances.undoBatch();
      // Entries of another leader can have come meanwhile.
      this.host.capture.startNoting();
      const running = this.host.runner.later(undone(this.prepareAll(awaited.commands, awaited.next)));
      const prepared = await running.catch((error: unknown) => {
        // A method that overfills the disk ends each leader.
        if (!isStorageFull(String(error))) this.host.fatalTimers.end();
        throw error;
      });
      this.host.fatalTimers.end();
      const confirming = this.settle(awaited, prepared);
      if (confirming !== undefined) await confirming;
    } catch (error) {
      this.memory.release();
      awaited.outcome = { error };
    }
  }

  /** Sets the outcome of a batch, once the bindings of its effects have proved to fit. Otherwise the batch runs again. */
  private settle(awaited: Awaited, prepared: readonly Prepared[]): Promise<void> | undefined {
    const end = (isConfirmed: boolean): void => {
      if (isConfirmed) awaited.outcome = { prepared };
      else if (this.awaited === awaited) this.awaited = null;
    };
    return this.host.object.confirmEffects?.()?.then(end) ?? void end(true);
  }

  /** Returns null if the log or the commands are no longer those that the outcome is for. */
  private takeAwaited(commands: readonly Uint8Array[], next: NextEntry): readonly Prepared[] | null {
    const { awaited } = this;
    this.awaited = null;
    if (awaited?.outcome === null || awaited?.next.index !== next.index || awaited.next.rules > next.rules) return null;
    if ("error" in awaited.outcome) throw awaited.outcome.error;
    const other = awaited.commands.findIndex((command, at) => !equalBytes(command, commands[at] ?? nothing));
    if (other >= 0 && other < awaited.outcome.prepared.length) this.host.object.instances.drop("lost");
    return other === 0 ? null : awaited.outcome.prepared.slice(0, other < 0 ? undefined : other);
  }

  private *prepareAll(commands: readonly Uint8Array[], next: BudgetedEntry): Steps<readonly Prepared[]> {
    const prepared: Prepared[] = [];
    let [index, logBytes, callBytes] = [next.index, 0, 0];
    const { erasures } = this.host.methods.counts;
    next.budget?.begin("commands");
    this.host.methods.journal.budget = next.budget;
    this.host.methods.beginBatch();
    this.host.methods.space.beginBatch(next.space);
    try {
      for (const command of commands) {
        this.host.methods.space.beginCommand(logBytes, this.host.trial.addedBytes);
        const entries = yield* this.prepareNext(command, { ...next, index });
        this.host.methods.lock.release();
        const deferred = this.host.methods.deferred.splice(0);
        if (entries === noSpace) return [...prepared, { entries, deferred: [] }];
        prepared.push({ entries, deferred });
        callBytes += deferred.reduce((sum, call) => sum + (call.bytes ?? 0), 0);
        callBytes += answerIn(entries)?.length ?? 0;
        index += entries.length;
        logBytes += entries.reduce((sum, { length }) => sum + length, 0);
        if (logBytes + callBytes >= maxBatchBytes || isLongFor(next.space, logBytes)) break;
        if (next.budget?.allows(prepared.length) === false) break;
        // The next command creates the tables again, once this one is applied.
        if (this.host.methods.counts.erasures > erasures) break;
      }
      return prepared;
    } finally {
      this.host.trial.endBatch();
      this.host.methods.endBatch();
    }
  }

  /** A command first creates or migrates the tables, so that it meets those that its code expects. */
  private *prepareNext(command: Uint8Array, next: NextEntry): Steps<readonly Uint8Array[]> {
    const { state } = this.host;
    const isTimer = !isCall(command) && decodeCommand(command)?.kind === "timer";
    const refusal =
      this.host.object.validationError() ??
      (state.awaitsTables && (isTimer || isUse(decodeCommand(command))) ? halfRestored() : null) ??
      this.awaitName(command) ??
      this.host.firstUse.refusalOf(command);
    if (refusal === null && methodOfCall(command) === tablesMethod) return yield* this.changeTables(command, next);
    const migration = refusal === null ? yield* this.migrate(command, next) : null;
    const error = refusal ?? (state.failure !== null && isOfBackups(command) ? null : state.failure);
    if (isTimer && (error !== null || next.timeMs >= state.nextMigrationMs)) {
      return migration ?? [encodeNoMigration()];
    }
    if (error !== null) {
      const result =
        this.host.commands.earlierResult(decodeCommand(command)) ??
        encodeResult({ kind: "threw", error: asNeedingDeploy(error) }, "");
      return encodeLogRecord({ kind: "command", timeMs: state.timeMs, kept: null, result, changes: [] });
    }
    const { space } = this.host.methods;
    const { refusals } = space;
    const record = yield* this.host.commands.run(command, next, state.timeMs);
    // A call whose writes do not fit gets no stored result. That would be final, even for a caller that can wait for
    // space, such as an effect or a client's message.
    if (space.refusals > refusals && isCall(command)) return noSpace;
    const { journal } = this.host.methods;
    // A call that has only read needs no entry, unless an earlier command of the batch has one. It has then seen rows
    // that may never commit.
    if (record.isRead === true && !journal.hasBatch) return withoutEntry(record.result);
    this.host.trial.add(record);
    state.timeMs = record.timeMs;
    const entries = [...(migration ?? []), ...encodeLogRecord(record)];
    journal.prepared(next.index + entries.length - 1, record.changes);
    return entries;
  }

  /**
   * Takes the name from the call that brings it, because `onCreate` runs before that call. Returns the error for another
   * call, if it would create an object that could not tell its name to an alarm.
   */
  private awaitName(command: Uint8Array): Error | null {
    const [{ state, object }, method] = [this.host, methodOfCall(command)];
    if (object.naming === undefined || method === undefined) return null;
    const sent = method === nameMethod ? decodeCommand(command) : undefined;
    if (sent?.kind === "call") {
      object.naming.offer(String(sent.call.args[0]));
      if (needsName(state.failure)) state.failure = null;
      if (needsName(object.instances.failure)) object.instances.failure = null;
    }
    const isFirst = state.version === 0 && state.failure === null && !isLibraryMethod(method);
    return isFirst && !object.naming.isStored() ? missingName() : null;
  }

  /** Runs a call of `tablesMethod`. A repetition changes nothing, so its result is not kept. */
  private *changeTables(command: Uint8Array, next: NextEntry): Steps<readonly Uint8Array[]> {
    const { state, methods, object, sql } = this.host;
    const decoded = decodeCommand(command);
    const [redefinition] = (decoded?.kind === "call" ? decoded.call.args : []) as readonly Redefinition[];
    let record: MigrationRecord | null = null;
    let result: Uint8Array;
    try {
      record = yield* redefinition === undefined
        ? state.advance(next, false, true)
        : state.redefine(redefinition, next);
      if (redefinition === undefined && state.failure !== null) throw state.failure;
      result = encodeResult({ kind: "returned", value: outlineOf(sql, object) }, "");
    } catch (error) {
      if (error instanceof MustAwait || (error !== state.failure && isStorageFailure(error))) throw error;
      result = encodeResult({ kind: "threw", error }, "");
    }
    if (record !== null) methods.journal.prepared(next.index, record.changes);
    const answer = encodeLogRecord({ kind: "command", timeMs: state.timeMs, kept: null, result, changes: [] });
    return [...(record === null ? [] : encodeLogRecord(record)), ...answer];
  }

  /** Only its entries stay in memory while the command awaits. */
  private *migrate(command: Uint8Array, next: NextEntry): Steps<readonly Uint8Array[] | null> {
    const { state } = this.host;
    const isBlank = state.version === 0 && !isUse(decodeCommand(command));
    const record = yield* state.advance(next, isBlank);
    if (record !== null) this.host.methods.journal.prepared(next.index, record.changes);
    return record && encodeLogRecord(record);
  }
}

/** Whether a command begins a backup, or pauses the object for a restore. Both are needed most after a failed migration. */
function isOfBackups(bytes: Uint8Array): boolean {
  const command = decodeCommand(bytes);
  if (command?.kind !== "call") return command?.kind === "part" && command.part === partNumbers.notices;
  return command.call.method === importMethod && command.call.args.every((step) => "hold" in Object(step));
}
