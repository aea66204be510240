/** The version of a class's tables, which all nodes change at one place of the log, and the object's time. */

import { machineTables } from "../node/snapshot/defined-snapshots.ts";
import type { NextEntry, Sql } from "../state-machine.ts";
import type { MigrationRecord } from "./log-record.ts";
import { isPromise, maxChangeBytes } from "./methods.ts";
import { type Recorder, repeat } from "./recorder.ts";
import { isStorageFailure, type Parts, type ReplicatedClass, type Scope } from "./replicated-class.ts";
import { inSameWorld, type Moment } from "./same-world.ts";
import { requireCopies, withOrderedTables } from "./table-rules.ts";

/** Each entry of the log names the version in one byte. */
const maxVersion = 255;
/** How long the leader waits until it tries a migration again that not all members can make yet. It doubles each time. */
const firstPauseMs = 1000;
const longestPauseMs = 60_000;
/** The tables of this library. */
const ownPrefix = "replicated_";

export class ClassState {
  /** The time of the last call. */
  timeMs = 0;
  /** The version of the tables. 0: the object has none yet, and gets them with its first command. */
  version = 0;
  /** When the leader tries the next migration. Infinite if there is none. */
  nextMigrationMs: number;
  /** Why this node's class can't bring the tables to its version. */
  failure: Error | null = null;
  private pauseMs = firstPauseMs;
  /** The last migration that this node has prepared, until anything else changes the tables. */
  private prepared: MigrationRecord | null = null;
  private readonly sql: Sql;
  private readonly object: ReplicatedClass;
  private readonly parts: Parts;
  private readonly recorder: Recorder;

  /** @param recorder records the changes of `sql` */
  constructor(sql: Sql, object: ReplicatedClass, parts: Parts, recorder: Recorder) {
    if (!Number.isInteger(object.version) || object.version < 1 || object.version > maxVersion) {
      throw new RangeError(`The version of a class is a whole number from 1 to ${maxVersion}, not ${object.version}.`);
    }
    this.sql = sql;
    this.object = object;
    this.parts = parts;
    this.recorder = recorder;
    sql.exec(`CREATE TABLE IF NOT EXISTS replicated_state
      (id INTEGER PRIMARY KEY CHECK (id = 1), version INTEGER NOT NULL, time_ms INTEGER NOT NULL)`);
    const select = "SELECT version, time_ms FROM replicated_state";
    const [row] = sql.exec<{ version: number; time_ms: number }>(select).toArray();
    if (row === undefined) sql.exec("INSERT INTO replicated_state VALUES (1, 0, 0)");
    else [this.version, this.timeMs] = [row.version, row.time_ms];
    this.nextMigrationMs = this.isOld ? 0 : Number.POSITIVE_INFINITY;
  }

  /** The time and fresh random numbers, for code that runs outside of a command. */
  now(): Moment {
    const { timeMs, seed } = this.object.circumstances();
    return { timeMs: Math.max(timeMs, this.timeMs), seed };
  }

  /**
   * Whether the next command may create or migrate the tables. A read has to follow that command: values that `onCreate` draws
   * exist only once they are in the log.
   */
  get isBehind(): boolean {
    return this.version === 0 || (this.isOld && this.failure === null);
  }

  /** Creates the first tables of the object, in the version of its class. Returns null if it has them, or if the class can't. */
  create(): MigrationRecord | null {
    const created = this.version === 0 && this.failure === null ? this.advance(this.object.version) : null;
    if (created !== null) {
      this.version = created.version;
      this.save();
    }
    return created;
  }

  /**
   * Brings the tables to the version that every member has code for. Returns null if they have it, or if the class can't.
   *
   * A migration of large tables can take longer than an election. Then this node leads no more, and need not make it
   * again when it does.
   */
  prepareMigration({ rules }: NextEntry): MigrationRecord | null {
    const to = Math.min(rules, this.object.version);
    if (to <= this.version) return null;
    if (this.prepared?.version !== to) this.prepared = this.advance(to);
    return this.prepared;
  }

  /** @param clusterMs the time of the migration in the log */
  migrate({ version, changes }: MigrationRecord, clusterMs: number): void {
    repeat(changes, this.sql);
    this.version = version;
    this.failure = null;
    this.postponeMigration(clusterMs);
    this.save();
  }

  postponeMigration(clusterMs: number): void {
    const isPossible = this.isOld && this.failure === null;
    this.nextMigrationMs = isPossible ? clusterMs + this.pauseMs : Number.POSITIVE_INFINITY;
    this.pauseMs = Math.min(2 * this.pauseMs, longestPauseMs);
  }

  save(): void {
    this.prepared = null;
    this.sql.exec("UPDATE replicated_state SET version = ?, time_ms = ?", this.version, this.timeMs);
  }

  private get isOld(): boolean {
    return this.version > 0 && this.version < this.object.version;
  }

  private advance(to: number): MigrationRecord | null {
    const { object, recorder } = this;
    let from = this.version;
    const advance = (): void => {
      for (; from < to; from += 1) this.change(from);
    };
    try {
      const changes = object.attempt(() => recorder.record(advance));
      return { kind: "migration", version: to, changes };
    } catch (error) {
      if (isStorageFailure(error)) throw error;
      this.failure = new Error(`${from === 0 ? "onCreate()" : `onMigrate(${from})`} failed: ${String(error)}`);
      return null;
    }
  }

  private change(from: number): void {
    const { sql, parts, object, recorder } = this;
    const attempt = recorder.watchAttempt((work) => object.attempt(work));
    const scope: Scope = { sql: withOrderedTables(sql, attempt), parts, changes: "tables", attempt };
    const change = (): void => {
      const value = from === 0 ? object.create() : object.migrate(from);
      if (!isPromise(value)) return;
      value.then(undefined, () => undefined);
      throw new TypeError("It is async, and what follows its first await would be lost.");
    };
    inSameWorld(this.now(), () => object.use(scope, change));
    requireCopies(
      sql,
      machineTables(sql).filter((table) => !table.startsWith(ownPrefix)),
    );
    if (recorder.bytes > maxChangeBytes) throw new RangeError(`It wrote more than ${maxChangeBytes} bytes.`);
  }
}
