/**
 * Keeps the rule that makes fields safe: an instance of a class only meets the rows that it has left behind.
 *
 * Suppose that a method raises both a row and a field that caches it, and its entry is then lost in an election. The
 * row is as before, but the field is not, and nothing can undo that. So whenever the rows change in any other way than
 * by the instance's own committed writes, the node drops the instance, and the next call constructs another one.
 *
 * The "writer" is the instance that runs calls. While its last batch is not applied, its fields are ahead of the rows,
 * and a second instance serves reads.
 */

import type { LastingPragmas } from "../../support/sql/pragmas.ts";

type Mismatch = Extract<DropReason, "undone" | "lost">;

export class Instance {
  /** Empty until the constructor has returned. */
  object: object = {};
  /** What the constructor has passed to `blockConcurrencyWhile`, until it runs. */
  readonly callbacks: (() => Promise<unknown>)[] = [];
  /** The functions that run when the instance ends. Each stops a timer or closes a socket, for example. */
  readonly cleanups = new Set<() => void>();
  /**
   * Whether its constructor ran for a read, and had writes skipped. Its fields can then describe rows that do not
   * exist.
   */
  lacksWrites = false;
  /** The attempt for which the alarm handler of a wrapped class is running. */
  alarm: { readonly retryCount: number; readonly scheduledTime: number } | null = null;
  /** The pragmas that last for the life of the instance. Only a class from `replicate()` changes them. */
  readonly pragmas: LastingPragmas = {};
  hasEnded = false;
  /** Why its fields can describe writes that never took effect. Null if they can't. */
  mismatch: Mismatch | null = null;

  /** While the handler runs, its own alarm is no longer set. */
  get isInAlarm(): boolean {
    return this.alarm !== null;
  }

  async runCallbacks(): Promise<void> {
    for (const callback of this.callbacks.splice(0)) await callback();
  }

  end(): void {
    this.hasEnded = true;
    for (const cleanup of this.cleanups) cleanup();
    this.cleanups.clear();
  }
}

/** The ways in which the rows come to differ from those that an instance has left. */
export type DropReason =
  /** A write of its code was undone or refused. */
  | "undone"
  /** A batch that it has run was not applied. */
  | "lost"
  /** An entry was applied that it has not produced. */
  | "foreign"
  | "snapshot"
  /** A restore or a move has replaced rows. */
  | "restore"
  | "migration";

export class Instances {
  /** Runs all calls, and reads unless it `isAhead`. */
  writer: Instance | null = null;
  /** Whether a batch has run that is not applied yet. The leader undoes its rows until then, but can't undo fields. */
  isAhead = false;
  /** Why the class can't be constructed for reads of the present rows. */
  failure: Error | null = null;
  /** Called when the writer is dropped, even if it has left the memory. */
  onReset = (): void => undefined;
  /** The second instance, which serves reads in place of the writer. It is dropped when the rows change. */
  private reader: Instance | null = null;
  /** The former writers that have run a part of the unapplied batch. */
  private readonly droppedAhead = new Set<Instance>();
  /** Whether the unapplied batch is known to be committed. */
  private isCommitted = false;
  /** Set while anything waits for the end of the unapplied batch. */
  private batch: PromiseWithResolvers<void> | null = null;

  /** The instance that fits the applied rows. */
  get forReads(): Instance | null {
    return (this.isAhead ? null : this.writer) ?? this.reader;
  }

  /** Resolves when the batch that this instance has run is committed or lost. Null if that is known already. */
  batchOf(instance: Instance): Promise<void> | null {
    const hasRun = instance === this.writer || this.droppedAhead.has(instance);
    if (!hasRun || !this.isAhead || this.isCommitted) return null;
    return (this.batch ??= Promise.withResolvers()).promise;
  }

  /**
   * Keeps an instance that was constructed for a read. It also becomes the writer if it may, and if no batch is
   * unapplied.
   *
   * @param mayWrite false if the instance can't run writes, because its constructor has something to write first
   */
  keepForReads(instance: Instance, mayWrite: boolean): void {
    if (mayWrite && !this.isAhead) this.writer = instance;
    else this.reader = instance;
  }

  /**
   * A batch begins only when the whole log is applied. If the writer is still ahead then, the entries of its last batch
   * are lost, and it is dropped.
   */
  beginBatch(): void {
    if (this.isAhead) this.drop("lost");
    this.endBatch(null);
    this.isAhead = false;
  }

  /** Call it if the batch is committed before it is applied. */
  batchCommitted(): void {
    this.endBatch(null);
    this.isCommitted = true;
  }

  /** Call it for a batch of which nothing is proposed, because it runs again or does not fit. */
  undoBatch(): void {
    if (this.isAhead) this.drop("undone");
    this.endBatch("undone");
  }

  /** @param source `last` for the last entry of the writer's batch, and `own` for its others */
  rowsChanged(source: "own" | "last" | "foreign" | "snapshot"): void {
    if (this.reader !== null) this.drop("foreign", this.reader);
    this.failure = null;
    if (source !== "own") this.endBatch(source === "last" ? null : "lost");
    if (source === "foreign" || source === "snapshot") this.drop(source);
    if (source !== "own") this.isAhead = false;
  }

  /** Ends an instance, so that the next call constructs another. */
  drop(reason: DropReason, instance = this.writer): void {
    if (reason === "lost") this.endBatch("lost");
    else if (this.isAhead && instance !== null && instance === this.writer) this.droppedAhead.add(instance);
    if (instance !== null && reason === "undone") instance.mismatch ??= reason;
    instance?.end();
    if (instance === this.writer) this.onReset();
    if (instance === this.writer) this.writer = null;
    if (instance === this.reader) this.reader = null;
  }

  private endBatch(mismatch: Mismatch | null): void {
    if (this.isAhead && mismatch !== null) {
      for (const instance of [this.writer, ...this.droppedAhead]) if (instance !== null) instance.mismatch = mismatch;
    }
    if (this.droppedAhead.size > 0) this.droppedAhead.clear();
    this.batch?.resolve();
    [this.batch, this.isCommitted] = [null, false];
  }
}
