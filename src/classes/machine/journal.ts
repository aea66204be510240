/**
 * Lets the code of a wrapped class run between commands.
 *
 * Suppose that a method writes, awaits a `fetch`, and writes again. The first segment runs as a command, but the second
 * begins when the response arrives, outside of any command. Its write can't stay in the leader's tables, which between
 * events must have only applied rows.
 *
 * So `InstanceGates` has each later segment run here, in a transaction that is undone. The segment first repeats the changes
 * that are not applied yet, so that it sees them. Then it runs, and the journal keeps its own changes. The next command
 * begins with all that the journal has, and so takes it into the log. docs/internals/segments.md has the whole picture.
 */

import type { Budget } from "../../node/turn/budget.ts";
import { isStorageFailure } from "../base/replicated-class.ts";
import { type Steps, undone } from "../base/steps.ts";
import { segmentMethod } from "../codec/claim.ts";
import { ClassSql } from "../tables/class-sql.ts";
import { countOrphans, refuseNewOrphans } from "../../support/sql/orphans.ts";
import {
  type Change,
  changeOf,
  definedMark,
  endsDefinitions,
  maxChangeBytes,
  recordBytesOf,
  WroteTooMuch,
} from "../tables/write-set-recorder.ts";
import { requireContent, requireCopies } from "../tables/table-rules.ts";
import { dryRunSnapshot } from "../transfer/snapshot-dry-run.ts";
import type { InstanceGates } from "../wrapped/instance-gates.ts";
import type { MethodsHost } from "./methods-host.ts";
import { namesPartTable } from "./part-tables.ts";
import { Run } from "./run.ts";
import type { SpaceCheck } from "./space-check.ts";
import { visibleChanges } from "./visible-changes.ts";

/**
 * Each transaction repeats all waiting changes, and so gets slower as they grow. Beyond these limits, further segments
 * wait until a command has taken them.
 */
const crowded = { changes: 1000, bytes: 1_000_000 };

export class Journal {
  /** That of the present instance. Null once that instance has ended. */
  gates: InstanceGates | null = null;
  /** The latest time that a segment has seen. */
  timeMs = 0;
  /** How many later segments have written. */
  writes = 0;
  /** How many changes were repeated for later segments. */
  repeated = 0;
  /**
   * Limits how long segments can keep Raft's messages waiting. It is the budget of the node's batches of commands, and
   * is set by the first batch, which comes before any later segment.
   */
  budget: Budget | undefined;
  private readonly host: MethodsHost;
  private readonly methods: {
    readonly space: SpaceCheck;
    refuseMoving(method: string, run: Run, changes: () => readonly Change[]): void;
  };
  /** The records of the last batch that are not applied yet, each with the index of its last entry. */
  private batch: { readonly index: number; readonly changes: readonly Change[] }[] = [];
  /** The records in `batch` are committed up to this index, and their calls of bindings have left. */
  private committedIndex = 0;
  /**
   * A command can undo its changes in order to apply them as a follower would. Code that resumes in between must still
   * see them, so they are here meanwhile. Null outside of the transaction of a batch.
   */
  private dryRunChanges: readonly Change[] | null = null;
  /** What the segments since the last command have written. */
  private changes: Change[] = [];
  private bytes = 0;
  /** The tables in which those segments may have violated deferred foreign keys. */
  private readonly unchecked = new Set<string>();

  constructor(host: MethodsHost, methods: Journal["methods"]) {
    this.host = host;
    this.methods = methods;
  }

  /** How many changes wait for a command. */
  get length(): number {
    return this.changes.length;
  }

  get isCrowded(): boolean {
    return this.length > crowded.changes || this.bytes > crowded.bytes;
  }

  /** Whether commands have entries that may still be lost. */
  get hasBatch(): boolean {
    return (this.batch.at(-1)?.index ?? 0) > this.committedIndex;
  }

  /** Whether the open transaction has written. */
  get isWriting(): boolean {
    return this.host.recorder.length > 0 || this.host.capture.openBytes > 0;
  }

  /** Call it before the constructor runs. */
  attach(gates: InstanceGates): void {
    this.gates = gates;
    gates.instance.cleanups.add(() => {
      this.gates = null;
      this.truncate(0);
    });
  }

  append(changes: readonly Change[]): void {
    for (const change of changes) this.changes.push(change);
    this.bytes += recordBytesOf(changes);
  }

  truncate(length: number): void {
    this.changes = this.changes.slice(0, length);
    this.bytes = recordBytesOf(this.changes);
  }

  beginBatch(): void {
    [this.batch, this.dryRunChanges, this.committedIndex] = [[], [], 0];
  }

  /** Call it when a command undoes changes that it will repeat, and with none when it does. Code can resume in between. */
  setDryRun(changes: readonly Change[]): void {
    this.dryRunChanges &&= changes;
  }

  prepared(index: number, changes: readonly Change[]): void {
    if (this.host.object.awaits === true) this.batch.push({ index, changes });
  }

  endBatch(): void {
    this.dryRunChanges = null;
  }

  committed(index: number): void {
    this.committedIndex = index;
  }

  applied(index: number): void {
    while ((this.batch[0]?.index ?? Infinity) <= index) this.batch.shift();
  }

  /**
   * Moves the waiting changes into the present record. That is their dry run, so changes that another node could not repeat end their
   * instance, and never reach the log. Returns them.
   */
  drain(): readonly Change[] {
    this.gates?.lazy.end();
    const [{ gates, changes }, { object, recorder, runner }] = [this, this.host];
    if (gates === null || changes.length === 0) return [];
    object.instances.isAhead = true;
    try {
      runner.attempt(() => this.repeatChecked(changes));
    } catch (error) {
      gates.drop(error);
      if (isStorageFailure(error)) throw error;
      return [];
    }
    for (const change of changes) recorder.add(change);
    this.truncate(0);
    return changes;
  }

  /** Gives each function a whole segment, with all its microtasks, until `next` returns none or the budget ends. */
  async deliver(gates: InstanceGates, next: () => (() => void) | undefined): Promise<void> {
    const count = await this.host.runner.later(undone(this.segments(gates, next)));
    if (count > 0) this.budget?.end(count);
  }

  /**
   * Resolves when the node has handled Raft's waiting messages and timers. Returns undefined if the budget allows
   * further segments at once.
   */
  pause(): Promise<void> | undefined {
    const { budget } = this;
    return budget?.isSpent === true ? new Promise((resolve) => budget.pause(resolve)) : undefined;
  }

  /**
   * Runs one use of the storage in a transaction of its own. Throws if its changes can't be kept. `work` must not throw.
   *
   * @param keys if it only uses the key-value API, the keys that it reads
   */
  use(gates: InstanceGates, work: () => void, keys?: readonly string[]): void {
    const { runner, recorder } = this.host;
    const begunMs = Date.now();
    const isInCommand = recorder.isOpen;
    if (!isInCommand) recorder.begin();
    try {
      runner.undone(() => {
        this.catchUp(keys);
        const [run, { length }] = [this.runOf(gates, work), recorder];
        run.now();
        this.keep(run, recorder.since(length));
      });
    } finally {
      if (!isInCommand) recorder.end();
      this.budget?.charge(1, begunMs);
    }
  }

  /** Returns how many have run. */
  private *segments(gates: InstanceGates, next: () => (() => void) | undefined): Steps<number> {
    const [{ recorder }, { budget }] = [this.host, this];
    gates.lazy.end();
    if (gates.isOver) return 0;
    recorder.begin();
    try {
      this.catchUp();
      budget?.begin("continuations");
      for (let count = 0; ; count += 1) {
        const wake = budget?.allows(count) === false ? undefined : next();
        if (wake === undefined) return count;
        if (!(yield* this.segment(gates, wake))) return count + 1;
      }
    } finally {
      recorder.end();
    }
  }

  /** Returns whether another segment may follow in the same transaction. */
  private *segment(gates: InstanceGates, wake: () => void): Steps<boolean> {
    const { recorder } = this.host;
    const [run, { length }, gated] = [this.runOf(gates, () => Promise.resolve(wake())), recorder, gates.gated.length];
    try {
      yield* run.steps([]);
      this.keep(run, recorder.since(length));
      return !run.options.sql.hasDefined && !gates.sections.awaitsSegment;
    } catch (error) {
      gates.gated.splice(gated);
      const aborted = run.commits?.aborted ?? null;
      if (aborted !== null && !isStorageFailure(error)) this.keep(run, aborted.changes, aborted.orphans);
      gates.fail(error);
      return false;
    }
  }

  private runOf(gates: InstanceGates, run: () => unknown): Run {
    const sql = Object.assign(new ClassSql(this.host, "rows"), { readsAhead: true });
    const { timeMs, seed } = this.host.object.circumstances();
    this.timeMs = Math.max(this.timeMs, timeMs);
    const now = { timeMs: this.timeMs, seed, clusterMs: gates.host.clusterMs() };
    const code = { run, isAsync: true };
    this.host.sql.forget();
    return new Run(this.host, { code, instance: gates.instance, sql, moment: now, clock: now, changes: "rows" });
  }

  private keep(run: Run, changes: readonly Change[], orphans = run.options.sql.orphans): void {
    const { sql, instance } = run.options;
    this.host.sql.throwIfAny();
    if (changes.length === 0 || instance.hasEnded) return;
    const bytes = recordBytesOf(changes);
    if (bytes > maxChangeBytes || this.bytes + bytes > maxChangeBytes + crowded.bytes) throw new WroteTooMuch();
    this.methods.refuseMoving(segmentMethod, run, () => changes);
    this.append(changes);
    if (sql.hasDefined) this.changes.push(changeOf(definedMark));
    for (const table of orphans.keys()) this.unchecked.add(table);
    this.writes += 1;
  }

  private catchUp(keys?: readonly string[]): void {
    const ahead = this.dryRunChanges === null ? this.batch.map(({ changes }) => changes) : [this.dryRunChanges];
    for (const all of [...ahead, this.changes]) {
      const changes = visibleChanges(all, keys);
      this.repeated += changes.length;
      this.repeat(changes);
    }
  }

  private repeatChecked(changes: readonly Change[]): void {
    const { sql, capture, runner, recorder } = this.host;
    const children = (): string[] =>
      capture.watch().tables.flatMap(({ name }) => (this.unchecked.has(name) ? name : []));
    const orphans = countOrphans(sql, children());
    this.repeat(changes);
    refuseNewOrphans(orphans, countOrphans(sql, children()));
    this.unchecked.clear();
    if (changes.some(endsDefinitions)) {
      requireContent(capture.watch());
      requireCopies(sql, capture, runner, dryRunSnapshot);
    }
    if (!this.methods.space.fits({ recordBytes: recorder.bytes + this.bytes })) throw new Error("The store is full.");
  }

  private repeat(changes: readonly Change[]): void {
    if (changes.length === 0) return;
    if (changes.some(namesPartTable)) this.host.partTables.create();
    this.host.capture.repeatDefining(changes);
  }
}
