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

  /** The instance that fits the applied rows. */
  get forReads(): Instance | null {
    return (this.isAhead ? null : this.writer) ?? this.reader;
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
    this.isAhead = false;
  }

  /** @param source `last` for the last entry of the writer's batch, and `own` for its others */
  rowsChanged(source: "own" | "last" | "foreign" | "snapshot"): void {
    if (this.reader !== null) this.drop("foreign", this.reader);
    this.failure = null;
    if (source === "foreign" || source === "snapshot") this.drop(source);
    if (source !== "own") this.isAhead = false;
  }

  /**
   * Ends an instance, so that the next call constructs another. The reason has no effect here. It lets the simulator's
   * tests disable each kind of drop as a deliberate bug.
   */
  drop(_reason: DropReason, instance = this.writer): void {
    instance?.end();
    if (instance === this.writer) this.onReset();
    if (instance === this.writer) this.writer = null;
    if (instance === this.reader) this.reader = null;
  }
}
