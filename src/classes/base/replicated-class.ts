/**
 * The contract between a replicated object and the machine that runs its methods.
 *
 * `ClassMachine` is the Raft state machine, and knows nothing of Durable Objects. It sees a user's class as a
 * `ReplicatedClass`, which `ClassHost` builds. In the other direction, it gives each run of the class's code a `Scope`,
 * from which `ctx.storage` takes its tables.
 */

import type { Sql } from "../../support/sql/sql.ts";
import type { Circumstances } from "../codec/call-codec.ts";
import type { CallQueue, DeferredCall } from "../sandbox/deferred-calls.ts";
import type { EffectQueue, EffectReport, Effects } from "../effects/effects.ts";
import type { Instance, Instances } from "../instance/instances.ts";
import type { Change } from "../tables/change.ts";
import type { Statement } from "../../support/sql/statement.ts";
import type { MethodRun } from "../sandbox/late-code.ts";
import type { LiveHost } from "../sockets/live.ts";
import type { Messages } from "../sockets/messages.ts";
import type { Clock, CommandContext } from "./parts.ts";
import type { PresentConnections } from "../sockets/presence.ts";
import type { Schedules } from "../effects/schedules.ts";
import type { Transactions } from "./steps.ts";
import type { StoredValues } from "../tables/stored-values.ts";
import { thrownText } from "./thrown-text.ts";

export interface Scope {
  readonly instance: Instance;
  readonly sql: Sql;
  readonly changes: "rows" | "tables" | "nothing";
  /**
   * The command that runs the method. Undefined for a read and for a migration, which can't schedule or send anything.
   */
  readonly command: CommandContext | undefined;
  /** Missing for a method that only reads. */
  readonly clock: Clock | undefined;
  readonly parts: Parts;
  /** Call it whenever the code uses the scope. The run counts those uses, to tell whether the code is still at work. */
  readonly used: () => void;
  /**
   * Call it for each promise that the storage returns to the code, which may then continue after the method's return.
   */
  readonly promised: () => void;
  /** Collects the promises that the code passes to `ctx.waitUntil`. */
  readonly unawaited: { add(promise: Promise<unknown>): void };
  /** Undoes all that `work` writes if it throws. */
  readonly attempt: ReplicatedClass["attempt"];
  /** Begins a transaction that awaits. Returns the function that undoes it. */
  readonly begin: () => () => void;
  /** Collects the code's calls to bindings, which are sent after the commit. Null if such calls may be sent at once. */
  readonly deferred: DeferredCall[] | null;
  readonly run: MethodRun;
  /**
   * Call it before a write that does not go through `sql`, such as `put`. Throws an error in a read, and returns false
   * where a constructor's writes are skipped.
   *
   * @param isIdle returns whether the write would change nothing
   */
  readonly mayWrite: (isIdle?: () => boolean) => boolean;
  readonly deleteAll: () => void;
  /** Throws if a class that extends `Replicated` has no `alarm()`. */
  readonly requireAlarm?: () => void;
  /** Tracks where a plain object would have committed, for `abort` (`CommitPoints`). Only a wrapped class has it. */
  readonly commits?: { wrote(): void; reached(): void; beginTransaction(): () => void } | undefined;
  /**
   * Fails the call of a wrapped class as `ctx.abort()` does in a plain object. The writes up to the last commit point
   * stay, and `lastChanges` are stored after them.
   */
  readonly abort: (error: Error, lastChanges?: readonly Change[]) => void;
  /** Call it with each error that a plain object would not throw. */
  readonly refused: (error: Error) => void;
}

export interface Code {
  run(...args: readonly unknown[]): unknown;
  /** Whether the method is known to continue after it has returned. If this is false, it can still return a promise. */
  readonly isAsync: boolean;
  /**
   * Whether the method runs with the real globals and bindings, and can await anything. Its node does nothing else
   * meanwhile.
   */
  readonly reachesOutside?: boolean;
}

/**
 * `Code.run` returns this in place of throwing, if the caller should get an error but the writes before it should stay,
 * as they do in a plain object.
 */
export class Thrown {
  readonly error: unknown;

  constructor(error: unknown) {
    this.error = error;
  }
}

/** `Code.run` returns this if its result needs later events to be complete, as when the body of a response is read. */
export class Unfinished {
  /** Called when the code has ended. Its error undoes the call. */
  readonly finish: () => unknown;
  /** If it returns a promise, the run waits for that before it calls `finish`. */
  readonly wait: () => Promise<unknown> | null;

  constructor(finish: () => unknown, wait: () => Promise<unknown> | null) {
    this.finish = finish;
    this.wait = wait;
  }
}

/** When the callbacks run that a constructor passes to `blockConcurrencyWhile`. */
export type SetupRuns = "once-per-version" | "every-start";

export interface ClassConstructor {
  /** Undefined if the class does not say it. */
  readonly setupRuns: SetupRuns | undefined;
  /** Sets the object of the scope's instance. */
  readonly construct: Code;
  readonly hasCallbacks: boolean;
  /**
   * Whether the callbacks that the constructor passes to `blockConcurrencyWhile` can await the outside. Their calls then
   * leave before the commit. So without `onCreate`, it is set only once they have failed for lack of it.
   */
  setupWaits: boolean;
  readonly hasOnCreate: boolean;
  readonly hasOnMigrate: boolean;
  /** Whether the class has no hook and no setup that runs once, so that each start and each writing method may change the tables. */
  readonly setupOwnsTables: boolean;
}

/** What the catalog and a backup need to know of an object. */
export interface BackupStatus {
  /** Null unless it is stored. */
  readonly name: string | null;
  /** `moved`: the plain object has the data. `absent`: this group has never had the object. */
  readonly state: "present" | "moved" | "absent";
  /** Whether the object has changed since the start of its last backup. */
  readonly isChanged: boolean;
  readonly isHalfRestored: boolean;
  readonly isWrapped: boolean;
  /**
   * `round` and `noticeMs` make the key of the notice by which the object asks for a backup (`ChangeNotices`). The time
   * is null until the bucket has that notice.
   */
  readonly round: number;
  readonly noticeMs: number | null;
  readonly bytes: number;
}

/** The other places that may have the data of an object. */
export interface Elsewhere {
  /** Null if the name of the group is a hash. */
  readonly name: string | null;
  /** Whether the object may start without `requireStart`. */
  mayStart(): boolean;
  /** Whether `requireStart` has found the object's data. */
  hasFoundData(): boolean;
  /** Rejects if the bucket or another jurisdiction has the object, or does not respond. */
  requireStart(): Promise<void>;
  /** Rejects if the plain object of this name has data, or does not respond. Missing if none can exist. */
  readonly requireNoPlainData?: (name: string) => Promise<void>;
  /** Asks the object of a `movable` class to move here. Missing if no class moves here. */
  readonly moveIn?: (name: string) => void;
}

/** The calls of an object to the bucket of the backups. Each returns false if it fails. `wasSaved`: a backup has begun before. */
export interface ChangeNotifier {
  /** Notifies the bucket of a change, and then proposes the confirmation. */
  notify(backupStatus: BackupStatus, wasSaved: boolean, noticeMs: number, confirmation: Uint8Array): Promise<boolean>;
  /** Asks for a backup if the bucket has lost the object's entry, its notice or its last backup. */
  verify(backupStatus: BackupStatus, wasSaved: boolean): Promise<boolean>;
}

export interface ReplicatedClass extends Transactions {
  /** Whether it comes from `replicate()`. Then it has no migrations, and any call can change its tables. */
  readonly isWrapped?: boolean;
  /** Whether it is wrapped, and its calls may wait for the outside. */
  readonly awaits?: boolean;
  /** Throws an error if its code needs a name that no caller has sent yet. */
  readonly requireName?: () => void;
  /** The name of an object whose class extends `Replicated`, which `onCreate` can read before a call has stored it. */
  readonly naming?: { isStored(): boolean; offer(name: string): void };
  /** The version of its tables. */
  readonly version: number;
  /** Undefined for a name that no caller may use. */
  methodOf(name: string): Code | undefined;
  readonly reads: readonly string[];
  /** The size of the database, with the writes of an open transaction. */
  storedBytes(): number;
  /** Registers the object for backups. Missing without a bucket. */
  readonly notifier?: ChangeNotifier | undefined;
  readonly elsewhere?: Elsewhere;
  /** The code that brings the tables from this version to the next one, and creates them from 0. */
  migration(from: number): Code;
  /** The instances of the class. They outlast the machine, which a snapshot replaces. */
  readonly instances: Instances;
  /** The class's constructor. Missing if an instance needs no code. */
  readonly code?: ClassConstructor;
  readonly leads: () => boolean;
  /** What this node has in the key-value storage of the platform, where a constructor could write in 0.2.0. */
  readonly earlierValues?: () => Iterable<[string, unknown]>;
  /** The definitions that its constructor runs. */
  readonly definitions?: readonly Statement[];
  /** Returns what is invalid about the class, which every call then reports. Null if nothing is known to be. */
  validationError(): Error | null;
  /** Gives the code access to what is in `scope`. Returns the function that ends it. */
  enter(scope: Scope): () => void;
  /**
   * Lets the code that a method has started keep the storage, until that code has ended or waits for the outside. Other
   * objects can run meanwhile, so the globals must be the real ones. Missing: no code of the class continues after its
   * return.
   */
  readonly linger?: (scope: Scope, until?: Promise<unknown>) => Promise<void>;
  /** Yields to the other objects in this isolate, if it has any. */
  readonly nextEvent?: () => Promise<unknown>;
  /**
   * Detects a method that looked synchronous, but has left code behind. Waits for the next event, and returns whether
   * such code has tried to use the storage meanwhile. If so, all methods of the class count as async from then on.
   * Missing if no code of the class can continue after its return.
   */
  readonly hasGoneOn?: () => Promise<boolean>;
  /** Returns a `MethodRun.checkLeftWork` that throws until the next `hasGoneOn` ends, and makes that return true. */
  readonly watchLeftWork?: () => () => void;
  /** See `MethodRun.refusedLate`. Missing: no code of the class goes on. */
  readonly refusedLate?: () => void;
  /** Waits until all writes of the node are durable. Missing: no code of the class can end its node. */
  readonly sync?: () => Promise<void>;
  /** Whether its group only tries a restore. Then no timer runs, and nothing is sent. */
  readonly isRehearsal?: boolean;
  /** Whether `RAFT_MAINTENANCE` has closed it. Then only backups and restores reach its data. */
  readonly isClosed?: () => boolean;
  /** What differs from node to node, for a command that runs now. */
  circumstances(): Circumstances;
  /** Reports the error of a method that no caller waits for. */
  failed(method: string, error: unknown): void;
  /** Logs the first failure of an effect, and its end if it has not succeeded. */
  effectFailed(report: EffectReport): void;
  /** Called after commands were applied. The leader makes the effects. */
  makeEffects(queue: EffectQueue): void;
  /** See `EffectBindings.confirm`. */
  confirmEffects?(): Promise<boolean> | null;
  /** Takes the calls of replicated objects that methods have left. */
  callQueue?(): CallQueue;
  /** Handles the connections of clients that end at this node. */
  readonly clients: Clients;
  /** See `StateMachine.needsLeader`. */
  readonly needsLeader?: (() => boolean) | undefined;
}

export type Clients = Pick<LiveHost, "changed" | "receive" | "refused" | "updateTables"> & {
  /** Makes the leader construct an instance. Resolves to the index of that command, or to null if it has failed. */
  readonly start?: () => Promise<number | null>;
};

export interface Parts {
  readonly schedules: Schedules;
  readonly effects: Effects;
  readonly messages: Messages;
  readonly presence: PresentConnections;
  readonly values: StoredValues;
}

/** The storage of this node has failed. Other nodes go on, so this is no result of the call. */
export class StorageFailure extends Error {
  override readonly name = "StorageFailure";
}

/** Matches SQLite's code at the end of an error. The text before it can have any words of the class or its callers. */
const code = /: (SQLITE_[A-Z]+)(?: \(extended: \w+\))?$/;
/**
 * The error codes that depend only on the statement and the tables, and so are the same on all nodes. Any other code,
 * such as that of a full disk or a lock, can be a failure of this node alone.
 */
const sameOnAllNodes = ["ERROR", "AUTH", "CONSTRAINT", "MISMATCH", "TOOBIG", "RANGE"].map((name) => `SQLITE_${name}`);

/** Spending limits and quotas have no code of SQLite (Durable Objects docs and reports, 2026-12). */
const accountLimit = /^(?:Error: )?Exceeded [^:]*(?:spending cap for Durable Objects|Durable Objects free tier)/;

/** How a statement has failed: SQLite's code, or the text of an error that the platform has made itself. */
export function failureOf(error: unknown): string {
  return code.exec(thrownText(error))?.[1] ?? thrownText(error);
}

/** The errors that look like a full disk, but are caused by a class that has used the last rowid of a table. */
export const lacksOfRowids = new WeakSet<object>();

export function isStorageFailure(error: unknown): boolean {
  if (lacksOfRowids.has(error as object)) return false;
  const failure = failureOf(error);
  if (accountLimit.test(failure)) return true;
  // A class can misuse its full-text index.
  if (thrownText(error).includes("SQLITE_CORRUPT_VTAB")) return false;
  // A statement that compiles to too many steps fails so. If memory really runs out, the platform itself ends the object.
  if (failure === "SQLITE_NOMEM") return false;
  return error instanceof StorageFailure || (failure.startsWith("SQLITE_") && !sameOnAllNodes.includes(failure));
}

/** The version of the tables, which is the same on every node for the same command. */
export function tableVersionIn({ sql }: Pick<Scope, "sql">): number {
  return sql.exec<{ version: number }>("SELECT version FROM replicated_state").toArray()[0]?.version ?? 0;
}

/** The call that runs no method, and only makes the node construct an instance. No class can have a method of this name. */
export const startMethod = "#start";

/** The read that returns the `BackupStatus`. No class can have a method of this name. */
export const backupStatusMethod = "#backup";
