/**
 * Gives the storage to code that has resumed unseen, as after a native stream.
 *
 * The code of a class from `replicate()` between two waits is a "segment". It normally runs in one transaction, whose changes the
 * journal keeps for the log. This file handles a "lazy" segment, whose start the library has missed. Take this code of a user's class:
 *
 *     const { value: names } = await reader.read();
 *     for (const name of names) this.ctx.storage.kv.put(name, true);
 *
 * After a `fetch` or a timer, the library opens a segment's transaction before the code resumes. But the runtime resolves `read()` by
 * itself, so the loop starts outside of any transaction. Its writes would go straight into the leader's tables, and no follower would
 * get them. It is too late to open a segment, because no transaction can begin synchronously and outlast its callback.
 *
 * So each use of the storage gets a transaction of its own. That transaction repeats the earlier changes from the journal, so that the
 * code sees its own writes. It then does the work, records the new changes in the journal, and is undone. The journal is replicated as usual.
 *
 * Repeating all changes for each use would make the loop take quadratic time. Three things avoid that. A use of keys repeats only the
 * changes of those keys (`visibleChanges`). In a long segment, writes without a result are queued and share a transaction. And in a long
 * segment, a promise of the storage resolves in a whole segment, where the rest of the code runs at the usual speed.
 */

import { thrownText } from "../base/thrown-text.ts";
import type { ConnectionState } from "../tables/class-sql.ts";
import type { DeferredCall } from "../sandbox/deferred-calls.ts";

/** A segment counts as long after this many uses of the storage. */
const manyUses = 32;
/** The most writes that are queued, because their arguments stay in memory. */
const maxQueued = 10_000;
/**
 * How many changes a lazy segment may repeat before it fails. `own` counts only the segment's own changes, so it does
 * not depend on the load: a loop of SQL that both reads and writes reaches it after about 450 rounds. `all` also counts
 * the changes of other segments. To repeat that many takes longer than an election.
 */
const maxRepeated = { own: 200_000, all: 1_000_000 };
const remedy = "The code follows a wait that the library can't see. Put `await scheduler.wait(0)` after that wait.";

/** See `InstanceGates`. */
interface LazyGates {
  readonly host: { isFree(): boolean; betweenSegments(work: () => void): void };
  readonly journal: {
    readonly length: number;
    readonly repeated: number;
    truncate(length: number): void;
    use(gates: LazyGates, work: () => void, keys?: readonly string[]): void;
  };
  readonly gated: DeferredCall[];
  readonly isOver: boolean;
  connection: ConnectionState | null;
  nextSegment(kind: "rest"): Promise<void>;
  requireAlive(): void;
  fail(cause: unknown): void;
  flush(): void;
}

interface OpenSegment {
  /**
   * The position to which the journal and the output gate go back if the segment fails: the number of changes, and the
   * last gated call that stays.
   */
  kept: { readonly changes: number; readonly gated: DeferredCall | undefined };
  /** The journal when the segment began. */
  readonly before: { readonly length: number; readonly repeated: number };
  /** How many of its own changes it has repeated. */
  repeated: number;
  uses: number;
  hasThrown: boolean;
  readonly queue: (() => void)[];
  /** Whether the queue has an SQL statement. Unlike a `put`, such a statement may read any key. */
  hasQueuedSql: boolean;
  rest?: Promise<void>;
}

export class LazySegment {
  private readonly gates: LazyGates;
  private open: OpenSegment | null = null;

  constructor(gates: LazyGates) {
    this.gates = gates;
  }

  private get isLong(): boolean {
    return (this.open?.uses ?? 0) >= manyUses;
  }

  /** Whether the segment is long, and no other event can come before it continues as a whole segment (`rest`). */
  get mayPause(): boolean {
    return this.isLong && (this.open?.rest !== undefined || this.gates.host.isFree());
  }

  /** A queued write can't throw at its caller. So a segment that has met an error, and may expect more, queues none. */
  get mayQueue(): boolean {
    return this.isLong && this.open?.hasThrown === false && this.open.queue.length < maxQueued;
  }

  /** Returns or throws what `work` does. @param keys see `Journal.use` */
  use<Result>(work: () => Result, keys?: readonly string[]): Result {
    const open = (this.open ??= this.begin());
    const outcome: { value?: Result; error?: unknown } = {};
    open.uses += 1;
    this.transact(open, keys, () => {
      try {
        outcome.value = work();
      } catch (error) {
        [outcome.error, open.hasThrown] = [error, true];
      }
    });
    if (this.gates.connection?.pragmas?.isUncommitted === true) void Promise.resolve().then(() => this.mayHaveWaited());
    if ("error" in outcome) throw outcome.error;
    this.gates.requireAlive();
    return outcome.value as Result;
  }

  /** Runs the write before the next use, or at the end of the segment. If it throws, the segment fails. Check `mayQueue` first. */
  queue(kind: "put" | "sql", write: () => void): void {
    if (this.open === null) return;
    this.open.queue.push(write);
    this.open.hasQueuedSql ||= kind === "sql";
  }

  /** Resolves at the start of a whole segment that continues this one. */
  rest(): Promise<void> {
    this.open ??= this.begin();
    this.open.rest ??= this.gates.nextSegment("rest");
    return this.open.rest;
  }

  /** Call it where a plain object would have committed. */
  keepSoFar(): void {
    if (this.open !== null) this.open.kept = this.position();
  }

  /** Call it in a later event, before anything takes the journal's changes. */
  end(): void {
    if (this.open === null) return;
    if (this.open.queue.length > 0) this.transact(this.open, [], () => undefined);
    this.open = null;
    this.gates.connection &&= { ...this.gates.connection, pragmas: null };
  }

  /** Takes back the open segment, because no part of it may survive without the rest. */
  undo(): void {
    if (this.open === null) return;
    const [{ journal, gated }, { kept }] = [this.gates, this.open];
    journal.truncate(kept.changes);
    gated.splice(kept.gated === undefined ? 0 : gated.indexOf(kept.gated) + 1);
    this.open = null;
  }

  /**
   * Any `await` can hide a further wait, in which a plain object commits. A later `foreign_keys = OFF` then has to last, because
   * losing it would delete rows.
   */
  private mayHaveWaited(): void {
    const { gates } = this;
    const pragmas = gates.connection?.pragmas ?? null;
    gates.connection &&= { ...gates.connection, pragmas: pragmas && { ...pragmas, isUncommitted: false } };
  }

  private begin(): OpenSegment {
    const { gates } = this;
    gates.host.betweenSegments(() => {
      this.end();
      gates.flush();
    });
    const before = { length: gates.journal.length, repeated: gates.journal.repeated };
    return { kept: this.position(), before, repeated: 0, uses: 0, hasThrown: false, queue: [], hasQueuedSql: false };
  }

  private position(): OpenSegment["kept"] {
    return { changes: this.gates.journal.length, gated: this.gates.gated.at(-1) };
  }

  private transact(open: OpenSegment, keys: readonly string[] | undefined, work: () => void): void {
    const { gates } = this;
    if (gates.isOver) return;
    const read = open.hasQueuedSql ? undefined : keys;
    open.hasQueuedSql = false;
    if (read === undefined) open.repeated += gates.journal.length - open.before.length;
    try {
      if (open.repeated > maxRepeated.own || gates.journal.repeated - open.before.repeated > maxRepeated.all) {
        throw new RangeError(`A loop has too many reads between its writes. ${remedy}`);
      }
      const withQueue = (): void => {
        runQueued(open.queue);
        work();
      };
      gates.journal.use(gates, withQueue, read);
    } catch (error) {
      gates.fail(error);
    }
  }
}

function runQueued(queue: OpenSegment["queue"]): void {
  try {
    for (const write of queue.splice(0)) write();
  } catch (error) {
    throw new Error(`A write in a long loop has failed (${thrownText(error)}). ${remedy}`, { cause: error });
  }
}
