/**
 * The version of a class's tables, which all nodes change at one place of the log, and the object's time.
 *
 * A user's class has a `version`, and a deploy that raises it reaches the nodes one at a time. If each node migrated
 * its tables when it got the new code, it would apply the same entry to other tables than its peers. So only the leader
 * runs `onCreate` and `onMigrate`, before the next command (`advance`). The log carries their changes as a migration,
 * which every node applies (`migrate`).
 */

import { numbersPerMs } from "../../node/protocol/membership.ts";
import type { NextEntry } from "../../node/contract/preparation.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { type DeferredCall, dropCalls } from "../sandbox/deferred-calls.ts";
import { rulesBefore } from "../earlier-releases/earlier-rules.ts";
import { dropErasedTables, dropTables, erasedMark, keepLaterWrites } from "./erasure.ts";
import { highestVersion } from "./highest-version.ts";
import { type MigrationRecord, packChanges, unpackChanges } from "./log-record.ts";
import { deleteMarks, isHalfRestored, isVacant, readMark, writeMark } from "../base/marks.ts";
import type { Methods } from "./methods.ts";
import type { MethodsHost } from "./methods-host.ts";
import { missingName, needsName, storeIdentity, storeName } from "../calls/ids.ts";
import { namesPartTable } from "./part-tables.ts";
import { dropEarlierValues, hasEarlierValues, keepEarlierValues } from "../earlier-releases/earlier-values.ts";
import { markMigrated, mayHaveLeftovers, takeOverLeftovers } from "../earlier-releases/leftovers.ts";
import { type Change, maxChangeBytes } from "../tables/write-set-recorder.ts";
import { type History, isLong } from "../tables/row-capture.ts";
import { isStorageFailure } from "../base/replicated-class.ts";
import type { Moment } from "../sandbox/deterministic-globals.ts";
import { MustAwait, type Steps, undone } from "../base/steps.ts";
import { requireContent, requireCopies } from "../tables/table-rules.ts";
import { readWatchedSchema } from "../tables/watched-schema.ts";
import { thrownText } from "../base/thrown-text.ts";
import { blankMark } from "../transfer/occupancy.ts";
import type { Redefinition } from "../transfer/redefinition.ts";
import { notHere } from "../transfer/residence.ts";
import { requireRestoreHold } from "../transfer/restore-hold.ts";
import { requireLatest } from "../transfer/table-import.ts";
import { valueStatements } from "../tables/stored-values.ts";
import { dryRunSnapshot } from "../transfer/snapshot-dry-run.ts";

/** Each entry of the log names the version in one byte. */
const maxVersion = 255;
/**
 * If not all members are ready for a migration yet, the leader tries it again after this pause, which doubles each
 * time.
 */
const firstPauseMs = 1000;
const maxPauseMs = 60_000;
/**
 * The mark that records a rollback of the user's code. It is set when code of an older version runs a command on newer
 * tables, and its value is the version of those tables.
 */
const goneBackMark = "gone back";

/** Followed by the number of the last restore that has replaced the tables. */
const redefinedMark = "redefined ";

/** How far the steps of a migration have come. */
interface MigrationProgress {
  /** The version from which the last step began. */
  from: number;
  /** Whether the log may get the outcome of a long history in its place. */
  mayCondense: boolean;
  /** Set when the steps begin, if that applies to them. */
  history: History | null;
}

export class ClassState {
  /** The time of the last call. */
  timeMs = 0;
  /** The version of the tables. 0: the object has none yet, and gets them with its first command. */
  version = 0;
  /**
   * Whether the tables may include some that a constructor has created without the log, as it could under 0.2.0. Those
   * can differ between nodes, so no call may write until a migration has made them equal (`leftovers.ts`).
   */
  hasLeftovers = false;
  /** Whether `deleteAll` has emptied the tables, which the next command then creates again. */
  isErased = false;
  /** When the leader tries the next migration. Infinite if there is none. */
  nextMigrationMs: number;
  /**
   * While the class can't run, as after a failed migration, its overdue timers wait until this cluster time, and then
   * check again. They have to poll, because the deploy that repairs the class wakes no object.
   */
  nextLookMs = 0;
  /** Why this node's class can't bring the tables to its version. */
  failure: Error | null = null;
  private pauseMs = firstPauseMs;
  /**
   * The last migration that this node has run. If its entry is lost, it is proposed again without another run. Null
   * once anything else has changed the tables.
   */
  private prepared: { readonly version: number; readonly changes: Uint8Array } | null = null;
  private preparedIndex = 0;
  /** The calls of bindings that this migration has made. They leave only when it is committed. */
  private preparedCalls: readonly DeferredCall[] = [];
  private highestVersion: number;
  /** The applied value of `goneBackMark`. */
  private goneBackFrom: number | undefined;
  private readonly sql: Sql;
  private readonly host: MethodsHost;
  private readonly methods: Methods;

  constructor(host: MethodsHost, methods: Methods) {
    const { sql, object } = host;
    if (!Number.isInteger(object.version) || object.version < 1 || object.version > maxVersion) {
      throw new RangeError(`The version of a class is a whole number from 1 to ${maxVersion}, not ${object.version}.`);
    }
    this.sql = sql;
    this.host = host;
    this.methods = methods;
    sql.exec(`CREATE TABLE IF NOT EXISTS replicated_state
      (id INTEGER PRIMARY KEY CHECK (id = 1), version INTEGER NOT NULL, time_ms INTEGER NOT NULL)`);
    const select = "SELECT version, time_ms FROM replicated_state";
    const [row] = sql.exec<{ version: number; time_ms: number }>(select).toArray();
    if (row === undefined) sql.exec("INSERT INTO replicated_state VALUES (1, 0, 0)");
    else [this.version, this.timeMs] = [row.version, row.time_ms];
    this.highestVersion = highestVersion(sql, Math.min(object.version, this.version));
    this.readMarks();
    keepEarlierValues(sql, object);
    this.checkLeftovers();
    this.nextMigrationMs = this.isOld ? 0 : Number.POSITIVE_INFINITY;
  }

  get rules(): number {
    return Math.min(rulesBefore + this.host.object.version, maxVersion);
  }

  /** Whether newer code than this node's has made the tables. */
  get isAhead(): boolean {
    return this.version > this.host.object.version;
  }

  /**
   * Returns the rules that divide the members into those with old and new code, if this node's version differs from
   * that of the tables. It may then run calls only with a majority on its own side. Otherwise old code could write
   * where new code no longer looks, and a migration could overwrite what new code has written before it. So new code
   * waits until a majority has it, and then migrates first. Older code runs on such tables only when a majority has
   * gone back.
   */
  get dividingRules(): number | null {
    if (this.isAhead) return Math.min(rulesBefore + this.version, maxVersion);
    return this.host.object.version > Math.max(1, this.version) ? this.rules : null;
  }

  /**
   * Whether all voters must respond with the older code before this node runs it on newer tables. A node that has never
   * had the newer code can't tell a rollback from a deploy that has not reached it yet, and even a majority of such
   * nodes may still await that deploy. A majority is enough if this node has had the newer code, or if the log records
   * a rollback.
   */
  get needsEveryVoter(): boolean {
    return this.highestVersion < this.version && this.goneBackFrom !== this.version;
  }

  /** Adds to the record of a command whether older code has run it, unless the nodes know that. */
  recordRollback(): void {
    if (this.goneBackFrom === (this.isAhead ? this.version : undefined)) return;
    const sql = this.host.recorder.watch(this.sql);
    if (this.isAhead) writeMark(sql, goneBackMark, this.version);
    else deleteMarks(sql, goneBackMark);
  }

  /** Call it when a command of the log has changed a mark. */
  readMarks(): void {
    this.goneBackFrom = readMark(this.sql, goneBackMark);
    this.isErased = readMark(this.sql, erasedMark) !== undefined;
  }

  /** The time and fresh random numbers, for code that runs outside of a command. */
  now(): Moment {
    const { timeMs, seed } = this.host.object.circumstances();
    return { timeMs: Math.max(timeMs, this.timeMs), seed };
  }

  /**
   * Whether the next command may create or migrate the tables. A read has to follow that command: values that `onCreate` draws
   * exist only once they are in the log.
   */
  get isBehind(): boolean {
    return this.version === 0 || ((this.isOld || this.isErased) && this.failure === null);
  }

  /** Whether a restore has created the object, and has not brought its tables yet. */
  get awaitsTables(): boolean {
    return this.version === 0 && isHalfRestored(this.host.partTables);
  }

  /**
   * Creates the tables, or migrates them to the version of the class. Returns null if they have that version, or if the
   * migration fails. Call it in a transaction that is undone.
   *
   * A migration of large tables can take longer than an election, so this node can lose its leadership and the entry.
   * It keeps the changes, and proposes them without another run when it leads again.
   *
   * @param isBlank see `blankMark`
   * @param isRestored whether the tables are those of a backup, which a setup may have to change at the same version
   */
  *advance(next: NextEntry, isBlank: boolean, isRestored = false): Steps<MigrationRecord | null> {
    const [{ partTables }, { instances }] = [this.host, this.host.object];
    const to = Math.max(this.version, this.host.object.version);
    const isCurrent =
      to === this.version && !this.hasLeftovers && !this.isErased && !(isRestored && this.setupMigrates);
    // A wrapped class gets its first version without running any code, and the pages of a restore need it.
    const isBlocked = isHalfRestored(partTables) && !(this.version === 0 && this.host.object.isWrapped === true);
    if (isCurrent || this.failure !== null || isBlocked) return null;
    instances.drop("migration");
    instances.isAhead = true;
    let record: MigrationRecord | null =
      this.prepared?.version === to
        ? { kind: "migration", version: to, changes: unpackChanges(this.prepared.changes) }
        : null;
    const { deferred } = this.methods;
    if (record === null) {
      record = yield* this.prepare(to, next, isBlank);
      this.preparedCalls = deferred.splice(0);
      this.preparedIndex = next.index;
    } else {
      // The entry of this migration was lost. Each call would repeat it, and lose the next entry too. So we make the
      // timer due, because the leader keeps what it has prepared for a timer (`CommandPreparer`).
      if (this.version === 0 && next.index > this.preparedIndex) this.nextMigrationMs = 0;
      this.repeat(record.changes);
    }
    if (record === null) return null;
    if (this.host.object.isRehearsal !== true) deferred.push(...this.preparedCalls);
    this.version = to;
    [this.hasLeftovers, this.isErased] = [false, false];
    this.write();
    this.prepared = { version: to, changes: packChanges(record.changes) };
    return record;
  }

  /**
   * Replaces all tables with those that a restore will fill, even after a failed migration. The object is half restored
   * from then on. Returns null for a repetition. Call it in a transaction that is undone.
   */
  *redefine(redefinition: Redefinition, next: NextEntry): Steps<MigrationRecord | null> {
    const [{ object }, { copy, version }] = [this.host, redefinition];
    if (readMark(this.sql, redefinedMark + String(copy)) !== undefined) return null;
    object.instances.drop("restore");
    object.instances.isAhead = true;
    try {
      const progress = { from: 0, mayCondense: true, history: null };
      const changes = yield* this.withDryRun(progress, () => this.replaceTables(redefinition, next, progress));
      this.version = version;
      [this.hasLeftovers, this.isErased] = [false, false];
      this.write();
      this.changed();
      return { kind: "migration", version, changes };
    } finally {
      object.instances.drop("restore");
      // The object has made the calls of these steps when it first ran them.
      this.methods.deferred.length = 0;
    }
  }

  /** @param clusterMs the time of the migration in the log */
  migrate({ version, changes }: MigrationRecord, clusterMs: number): void {
    this.host.capture.repeatMigration(changes);
    this.version = version;
    this.highestVersion = highestVersion(this.sql, Math.min(this.host.object.version, version));
    this.checkLeftovers();
    this.readMarks();
    this.failure = null;
    this.postponeMigration(clusterMs);
    this.changed();
  }

  postponeMigration(clusterMs: number): void {
    const isPossible = this.isOld && this.failure === null && !isHalfRestored(this.host.partTables);
    this.nextMigrationMs = isPossible ? clusterMs + this.pauseMs : Number.POSITIVE_INFINITY;
    this.nextLookMs = clusterMs + maxPauseMs;
    this.pauseMs = Math.min(2 * this.pauseMs, maxPauseMs);
  }

  /** Call it when an entry of the log has changed the tables. */
  changed(): void {
    this.prepared = null;
    this.preparedCalls = [];
  }

  write(): void {
    this.sql.exec("UPDATE replicated_state SET version = ?, time_ms = ?", this.version, this.timeMs);
  }

  /** Call it when the class may have got tables that 0.2.0 has created. */
  checkLeftovers(): void {
    if (this.host.object.isWrapped === true) return;
    this.hasLeftovers = this.version > 0 && mayHaveLeftovers(this.sql, () => readWatchedSchema(this.sql));
  }

  private get setupMigrates(): boolean {
    const { code } = this.host.object;
    return code?.setupOwnsTables === true && !this.isAhead;
  }

  private get isOld(): boolean {
    return this.hasLeftovers || (this.version > 0 && this.version < this.host.object.version);
  }

  private repeat(changes: readonly Change[]): void {
    if (changes.some(namesPartTable)) this.host.partTables.create();
    this.host.capture.repeatMigration(changes, true);
  }

  /** Takes the steps, undoes them, and repeats their changes as the other nodes will. */
  private *withDryRun(progress: MigrationProgress, steps: () => Steps<readonly Change[]>): Steps<readonly Change[]> {
    const [{ sql, capture, runner }, { length }] = [this.host, this.methods.deferred];
    try {
      const changes = yield* undone(steps());
      runner.attempt(() => {
        this.repeat(changes);
        requireCopies(sql, capture, runner, dryRunSnapshot);
      });
      return changes;
    } catch (error) {
      if (!isLong(progress.history) || isStorageFailure(error) || error instanceof MustAwait) throw error;
      // The history itself may fit into the log, or fail with an error that names the remedy.
      dropCalls(this.methods.deferred.splice(length));
      [progress.mayCondense, progress.history] = [false, null];
      return yield* this.withDryRun(progress, steps);
    }
  }

  private *takeSteps(first: number, to: number, clusterMs: number, progress: MigrationProgress): Steps<void> {
    const { capture, recorder } = this.host;
    const isEmpty = progress.mayCondense && capture.watch().entries.length === 0;
    if (isEmpty) progress.history = { from: recorder.length, changes: new Set(), definitions: 0 };
    capture.history = progress.history;
    try {
      for (let from = first; from < to; from += 1) {
        progress.from = from;
        const isLast = yield* this.methods.migrate(from, { ...this.now(), clusterMs });
        if (recorder.bytes > maxChangeBytes) throw new RangeError(`It wrote more than ${maxChangeBytes} bytes.`);
        if (isLast) break;
      }
    } finally {
      capture.history = null;
    }
    if (progress.history !== null && isLong(progress.history)) capture.condense(progress.history);
  }

  private *prepare(to: number, next: NextEntry, isBlank: boolean): Steps<MigrationRecord | null> {
    const progress = { from: this.version, mayCondense: true, history: null };
    try {
      const changes = yield* this.withDryRun(progress, () => this.change(to, next, isBlank, progress));
      return { kind: "migration", version: to, changes };
    } catch (error) {
      if (isStorageFailure(error) || error instanceof MustAwait) throw error;
      this.host.object.instances.drop("undone");
      this.failure = stepFailure(progress.from, error);
      return null;
    }
  }

  private *replaceTables(
    { copy, version, schema, needsHold, identity, name }: Redefinition,
    { timeMs: clusterMs }: NextEntry,
    progress: MigrationProgress,
  ): Steps<readonly Change[]> {
    const { sql, recorder, capture, partTables, parts } = this.host;
    const [changes, recorded, moment] = [recorder.begin(), recorder.watch(sql), { ...this.now(), clusterMs }];
    try {
      if (isVacant(sql)) throw notHere();
      if (needsHold === true && !isHalfRestored(partTables)) requireRestoreHold(sql, moment);
      requireLatest(partTables, copy, true);
      if (identity !== undefined) storeIdentity(recorded, identity);
      if (name !== undefined) storeName(recorded, name);
      dropTables(this.host);
      // The code below must meet what it does in a new object.
      sql.exec("UPDATE replicated_state SET version = 0");
      dropEarlierValues(recorded);
      parts.values.create();
      parts.values.changed();
      recorded.exec(valueStatements.removeAll);
      for (const mark of [erasedMark, blankMark, goneBackMark, redefinedMark, "journal "]) deleteMarks(recorded, mark);
      writeMark(recorded, redefinedMark + String(copy), 1);
      if (schema !== undefined) yield* this.methods.define(schema, moment);
      try {
        if (schema === undefined) yield* this.takeSteps(0, version, clusterMs, progress);
      } catch (error) {
        throw isStorageFailure(error) || error instanceof MustAwait ? error : stepFailure(progress.from, error);
      }
      requireContent(capture.watch());
      markMigrated(recorded, capture.watch());
      return changes;
    } finally {
      recorder.end();
    }
  }

  private *change(
    to: number,
    { index, timeMs: clusterMs }: NextEntry,
    isBlank: boolean,
    progress: MigrationProgress,
  ): Steps<readonly Change[]> {
    const { sql, recorder } = this.host;
    const changes = recorder.begin();
    try {
      if (this.hasLeftovers) takeOverLeftovers(sql, this.host.capture, recorder);
      const isNew = this.version === 0 && this.host.capture.watch().tables.length === 0;
      if (!isNew && hasEarlierValues(sql)) this.host.parts.values.create();
      dropEarlierValues(recorder.watch(sql));
      if (this.isErased) deleteMarks(recorder.watch(sql), erasedMark);
      // Older code could not bring the tables back to their version.
      const beginsAgain = this.isErased && !this.isAhead && dropErasedTables(this.host);
      const restoreLaterWrites = beginsAgain ? keepLaterWrites(this.host, { ...this.now(), clusterMs }) : null;
      const isSameVersion = to === this.version && !beginsAgain && !this.isErased && !this.hasLeftovers;
      // Only the setup can have asked for such a migration, and it runs as a further step.
      yield* this.takeSteps(beginsAgain ? 0 : this.version, to + Number(isSameVersion), clusterMs, progress);
      restoreLaterWrites?.();
      if (isNew && isBlank) writeMark(recorder.watch(sql), blankMark, 1);
      requireContent(this.host.capture.watch());
      markMigrated(recorder.watch(sql), this.host.capture.watch());
      // The log of an object that replaces a deleted one begins at such an index.
      if (this.version === 0 && index >= numbersPerMs) this.host.parts.messages.restart(this.now());
      return changes;
    } finally {
      recorder.end();
    }
  }
}

function stepFailure(from: number, error: unknown): Error {
  if (needsName(error)) return missingName();
  return new Error(`${from === 0 ? "onCreate()" : `onMigrate(${from})`} failed: ${thrownText(error)}`);
}
