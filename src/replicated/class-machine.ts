/** Replicates the calls of an ordinary class: the leader runs the methods, and every node repeats what they have changed. */

import { MalformedError } from "../bytes/reader.ts";
import { machineTables } from "../node/snapshot/defined-snapshots.ts";
import { digestTables } from "../sql/digest-tables.ts";
import type {
  CommittedCommand,
  DigestPart,
  NextEntry,
  Sink,
  Sql,
  StateMachine,
  Subscription,
} from "../state-machine.ts";
import { decodeCall, decodeCommand, decodeResult, encodeResult, encodeTimer } from "./call-codec.ts";
import { ClassState } from "./class-state.ts";
import { CommandRunner } from "./command-runner.ts";
import { Effects } from "./effects.ts";
import { KeptResults } from "./kept-results.ts";
import { Live } from "./live.ts";
import {
  type CommandRecord,
  decodeRecord,
  encodeNoMigration,
  encodeRecord,
  isOfMigration,
  type LogRecord,
} from "./log-record.ts";
import { Messages } from "./messages.ts";
import { Methods } from "./methods.ts";
import type { Part } from "./parts.ts";
import { Pieces } from "./pieces.ts";
import { PresentConnections } from "./presence.ts";
import { Recorder, repeat } from "./recorder.ts";
import type { Parts, ReplicatedClass } from "./replicated-class.ts";
import { Schedules } from "./schedules.ts";

/** The numbers of the parts in commands, which never change. */
export const partNumbers = { schedules: 0, effects: 1, presence: 2 } as const;

/** The entries of one batch have about so many bytes at most, unless a single command has more. */
const maxBatchBytes = 4_000_000;
const nothing = encodeResult({ kind: "returned", value: undefined }, "");

export class ClassMachine implements StateMachine {
  private readonly sql: Sql;
  private readonly object: ReplicatedClass;
  readonly parts: Parts;
  /** By the numbers with which commands name them. */
  private readonly inOrder: readonly Part[];
  private readonly methods: Methods;
  private readonly runner: CommandRunner;
  private readonly results: KeptResults;
  private readonly pieces: Pieces;
  private readonly state: ClassState;
  private readonly live: Live;
  /** The last entry of the log that this instance has applied. */
  private appliedIndex = 0;

  /** Creates the tables on a new node. */
  constructor(given: Sql, object: ReplicatedClass) {
    const recorder = new Recorder();
    const sql = recorder.watch(given);
    this.sql = sql;
    this.object = object;
    const effects = new Effects(
      sql,
      (queue) => object.makeEffects(queue),
      (id, reason) => object.effectGivenUp(id, reason),
    );
    const messages = new Messages(sql);
    const presence = new PresentConnections(sql, messages);
    this.parts = { schedules: new Schedules(sql), effects, messages, presence };
    this.inOrder = [this.parts.schedules, effects, presence];
    this.methods = new Methods(sql, object, this.parts, recorder);
    this.results = new KeptResults(sql);
    this.pieces = new Pieces(sql);
    const { methods, results, inOrder: parts } = this;
    this.runner = new CommandRunner({ object, methods, recorder, results, messages, parts });
    this.state = new ClassState(sql, object, this.parts, recorder);
    this.live = new Live(messages, presence, {
      ...object.clients,
      appliedIndex: () => this.appliedIndex,
      isBehind: () => this.state.isBehind,
      resultOf: (call) => this.results.find(call),
      read: (method) => this.readJson(method),
    });
  }

  /** Calls take effect by the tables of this version as soon as every member has code for it. */
  get rules(): number {
    return this.object.version;
  }

  /** All tables but those of the node. */
  get tables(): readonly string[] {
    return machineTables(this.sql);
  }

  changesTables(commands: readonly CommittedCommand[]): boolean {
    return commands.some(({ command }) => isOfMigration(command));
  }

  /** Runs the commands one after the other, and undoes what they have changed. */
  prepare(commands: readonly Uint8Array[], next: NextEntry): readonly (readonly Uint8Array[])[] {
    const prepared: (readonly Uint8Array[])[] = [];
    let [index, bytes] = [next.index, 0];
    this.undone(() => {
      for (const command of commands) {
        const entries = this.prepareNext(command, { ...next, index });
        prepared.push(entries);
        index += entries.length;
        bytes += entries.reduce((sum, { length }) => sum + length, 0);
        if (bytes >= maxBatchBytes) break;
      }
    });
    return prepared;
  }

  apply(commands: readonly CommittedCommand[]): Uint8Array[] {
    return commands.map((committed) => {
      this.appliedIndex = committed.index;
      const record = recordIn(committed.command);
      return record === undefined ? nothing : this.applyRecord(record, committed);
    });
  }

  query(query: Uint8Array): Uint8Array {
    const call = decodeCall(query);
    if (call === undefined) return encodeResult({ kind: "threw", error: unknownCall() }, "");
    const { method, args } = call;
    if (!this.object.isRead(method)) return encodeResult({ kind: "notARead" }, method);
    if (this.state.isBehind) return encodeResult({ kind: "notARead", needsLog: true }, method);
    return this.methods.read(method, args, this.state.now());
  }

  digest(from: string, work: number): DigestPart {
    return digestTables(this.sql, this.tables, from, work);
  }

  /** Timers, results of effects, and connections that end must go on, or nothing would ever make room again. */
  grows(bytes: Uint8Array): boolean {
    const command = decodeCommand(bytes);
    if (command?.kind !== "call") return false;
    return !this.object.makesRoom(command.call.method) && !this.object.isRead(command.call.method);
  }

  /** Calls delete old results and messages, and a full object refuses calls. */
  spaceCommand(): Uint8Array | null {
    const { timeMs } = this.object.circumstances();
    return this.results.hasOld(timeMs) || this.parts.messages.hasOld(timeMs) ? encodeTimer() : null;
  }

  /** An idle object migrates, too, because a new member needs the same tables. */
  nextTimerMs(): number | null {
    const nextMs = Math.min(
      this.state.nextMigrationMs,
      ...this.inOrder.map((part) => part.nextTimerMs?.() ?? Infinity),
    );
    return nextMs === Infinity ? null : nextMs;
  }

  timerCommand(): Uint8Array {
    return encodeTimer();
  }

  publish(): void {
    for (const part of this.inOrder) part.publish?.();
    this.live.publish();
  }

  subscribe(request: Uint8Array, sink: Sink): Subscription {
    return this.live.subscribe(request, sink);
  }

  hasPendingMessages(): boolean {
    return this.live.hasPendingMessages;
  }

  recovered(): void {
    this.parts.messages.recovered();
  }

  private readJson(method: string): string {
    const { object, methods, state } = this;
    if (!object.isRead(method)) throw new TypeError(`${method}() is not among the class's reads.`);
    if (state.version === 0) throw state.failure ?? new Error("onCreate() failed. A call of the object says why.");
    const result = decodeResult(methods.read(method, [], state.now()));
    if (result.kind !== "returned") throw result.kind === "threw" ? result.error : unknownCall();
    return JSON.stringify(result.value ?? null);
  }

  private prepareNext(command: Uint8Array, place: NextEntry): readonly Uint8Array[] {
    const { state } = this;
    const isTimer = decodeCommand(command)?.kind === "timer";
    if (isTimer && place.timeMs >= state.nextMigrationMs) {
      const migration = state.prepareMigration(place);
      return migration === null ? [encodeNoMigration()] : encodeRecord(migration);
    }
    const created = state.create();
    if (!isTimer && state.failure !== null) {
      const result = encodeResult({ kind: "threw", error: state.failure }, "");
      return encodeRecord({ kind: "command", timeMs: state.timeMs, kept: null, result, changes: [] });
    }
    const record = this.runner.run(command, place, state.timeMs);
    this.finish(record, place.index);
    return [...(created === null ? [] : encodeRecord(created)), ...encodeRecord(record)];
  }

  private applyRecord(record: LogRecord, committed: CommittedCommand): Uint8Array {
    switch (record.kind) {
      case "noMigration":
        this.state.postponeMigration(committed.timeMs);
        return nothing;
      case "migration":
        this.state.migrate(record, committed.timeMs);
        return nothing;
      case "piece": {
        const whole = this.pieces.add(record);
        return whole === null ? nothing : this.applyRecord(whole, committed);
      }
      case "command":
        repeat(record.changes, this.sql);
        this.finish(record, committed.index);
        return record.result;
    }
  }

  /** Runs `work` without any effect on the tables. */
  private undone<Result>(work: () => Result): Result {
    const { timeMs, version } = this.state;
    try {
      return this.methods.undone(work);
    } finally {
      Object.assign(this.state, { timeMs, version });
    }
  }

  private finish({ timeMs, kept, result }: CommandRecord, index: number): void {
    if (kept !== null) this.results.add(kept.call, result, index, kept.untilMs);
    this.state.timeMs = timeMs;
    this.state.save();
  }
}

/** Undefined for what this version of the library has not written. */
function recordIn(command: Uint8Array): LogRecord | undefined {
  try {
    return decodeRecord(command);
  } catch (error) {
    if (error instanceof MalformedError) return undefined;
    throw error;
  }
}

function unknownCall(): Error {
  return new Error("The call is from another version of this library.");
}
