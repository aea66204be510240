/**
 * The input gate and the output gate of one instance of a wrapped class.
 *
 * Suppose that a method stores an order, awaits a payment service, and stores the receipt. The output gate keeps the
 * request from leaving until a majority has the order. The input gate lets the code continue only within a transaction
 * that records the receipt for the log.
 */

import { isStorageFailure, type Scope } from "../base/replicated-class.ts";
import { aborts, interrupted } from "../codec/claim.ts";
import type { Instance } from "../instance/instances.ts";
import type { DeferredCall } from "../sandbox/deferred-calls.ts";
import { attachGates, type Gates } from "../sandbox/gates.ts";
import { type MethodRun, outsideRuns, presentRun } from "../sandbox/late-code.ts";
import type { Change } from "../tables/change.ts";
import type { ConnectionState } from "../tables/class-sql.ts";
import { LazySegment } from "./lazy-segment.ts";
import { CriticalSections, type Lock } from "./critical-sections.ts";
import { RecentReads } from "./recent-reads.ts";
import { thrownText } from "../base/thrown-text.ts";

/** See `Journal`. */
interface SegmentJournal {
  timeMs: number;
  readonly length: number;
  readonly writes: number;
  readonly repeated: number;
  readonly hasBatch: boolean;
  readonly isCrowded: boolean;
  readonly isWriting: boolean;
  attach(gates: InstanceGates): void;
  append(changes: readonly Change[]): void;
  truncate(length: number): void;
  deliver(gates: InstanceGates, next: () => (() => void) | undefined): Promise<void>;
  readonly budget: { charge(steps: number): void } | undefined;
  pause(): Promise<void> | undefined;
  use(gates: InstanceGates, work: () => void, keys?: readonly string[]): void;
}

export interface GatesHost {
  readonly node: string;
  journal(): SegmentJournal;
  /** Returns the scope of the segment that is running, or null between segments. */
  scope(): Scope | null;
  clusterMs(): number;
  /** Whether no transaction that awaits is open. */
  isFree(): boolean;
  /** Calls `work` in a later event, outside of all transactions and of the present async context. */
  betweenSegments(work: () => unknown): void;
  /**
   * `commit` proposes a command that takes the journal's changes into the log. `confirm` only has a majority confirm
   * the leader with a round of heartbeats. Both return false if this node does not lead.
   */
  commit(): Promise<boolean>;
  confirm(): Promise<boolean>;
  make(calls: DeferredCall[]): void;
  drop(instance: Instance): void;
  /** Shows an error in the log and the status, because there may be no caller to see it. */
  warn(error: unknown): void;
  /** Ends the node, whose storage has failed. */
  restart(error: unknown): void;
}

/** What waits at the input gate. */
interface Arrival {
  readonly wake: () => void;
  /**
   * `rest` continues a segment that the library has ended, `result` follows a wait, `call` begins a call, and `posted`
   * is an event without a command, such as a WebSocket message.
   */
  readonly kind: "rest" | "result" | "call" | "posted";
  readonly lock?: Lock | undefined;
}

/** How long a callback of `blockConcurrencyWhile` may take, as on the platform. */
const maxBlockMs = 30_000;
/**
 * With this many calls at the output gate, further segments wait. Beyond the second limit, a new call throws an error.
 */
const manyGated = 10_000;
const maxGated = 200_000;
const deposed = "Its node no longer leads.";
const passedBlock =
  "This code has resumed during blockConcurrencyWhile() of another call, after a wait that the library can't see. " +
  "Put `await scheduler.wait(0)` after that wait.";

/**
 * The code of a wrapped class that may wait relies on the two gates of a Durable Object. The platform's gates would
 * hold back Raft's messages too, and know nothing of a majority, so this class provides both. The wrappers of the
 * storage, the timers and the bindings call `nextSegment` when a wait ends, `admit` before a use of the storage, and
 * `hold` for whatever would leave the object. See docs/internals/segments.md.
 *
 * The input gate is `inbox`, with the locks in `sections`. The output gate is `gated`, which `flush` empties. `journal`
 * has the changes of segments that are not applied yet.
 *
 * - An arrival in `inbox` runs as a segment of the journal, which records its writes. Code that resumes without passing
 *   the input gate gets a lazy segment when it uses the storage, so its writes are recorded too.
 * - Gated calls leave in order, and only when all earlier writes of the instance are committed. If it has written
 *   nothing, a majority must confirm the leader instead, because another leader can have taken writes during a wait.
 *   Only the chunks of an upload need no confirmation.
 * - While `blockConcurrencyWhile` has a lock, the input gate admits no new call, and only the waits of the innermost
 *   callback.
 * - An instance that loses a write which its code took for done must end, because its fields would describe other rows.
 *   Once `isOver` is true it stays true: both gates ignore new arrivals and calls, and `admit` throws.
 */
export class InstanceGates implements Gates {
  readonly instance: Instance;
  readonly host: GatesHost;
  readonly journal: SegmentJournal;
  /** Stands in for the run of code that has no async context, while it uses the instance's `ctx`. */
  readonly unknownRun: MethodRun;
  readonly lazy: LazySegment = new LazySegment(this);
  readonly sections: CriticalSections = new CriticalSections(this);
  readonly reads = new RecentReads();
  /**
   * The calls that wait at the output gate. A command that gets a log entry takes them over, so that they leave after
   * its commit.
   */
  readonly gated: DeferredCall[] = [];
  /** The runs of the calls that have no result yet. */
  readonly calls = new Set<MethodRun | undefined>();
  /**
   * Grows whenever the code starts anything that outlasts its segment. A call that neither changes this nor writes is a
   * read, and needs no entry.
   */
  started = 0;
  /** What the last segment has left on the connection to SQLite. */
  connection: ConnectionState | null = null;
  isAlarmOpen = false;
  /** Why the instance is over, if it has failed. */
  failure: { readonly cause: unknown } | null = null;
  private readonly inbox: Arrival[] = [];
  private readonly refusals = new Map<MethodRun | undefined, Error>();
  private pending = 0;
  private isDelivering = false;
  /**
   * Whether the time budget has ended a series of segments while more were ready. Those need not wait for a commit as
   * well.
   */
  private isCutShort = false;
  private flushing: "soon" | "commit" | null = null;
  private lastProof: Promise<boolean> | undefined;

  constructor(instance: Instance, host: GatesHost) {
    this.instance = instance;
    this.host = host;
    this.unknownRun = { state: "valid", instance };
    this.journal = host.journal();
    this.journal.attach(this);
    attachGates(instance, this);
    instance.cleanups.add(() => {
      this.inbox.length = 0;
      this.gated.length = 0;
    });
  }

  get isOver(): boolean {
    return this.failure !== null || this.instance.hasEnded;
  }

  /** Whether a reset would lose a call, a timer or a write. */
  get isBusy(): boolean {
    return !this.isOver && (this.pending > 0 || this.inbox.length > 0 || this.hasWork);
  }

  get mayWait(): boolean {
    return !this.sections.isInTransaction;
  }

  /** Whether a new call has to wait for `nextSegment("call")`. */
  get isShut(): boolean {
    return this.sections.locks.length > 0 || this.inbox.some(({ kind }) => kind === "call" || kind === "rest");
  }

  hold(call: DeferredCall): void {
    if (this.isOver) return;
    if (this.gated.length >= maxGated) {
      throw new RangeError(`At most ${maxGated} calls and messages can await a commit.`);
    }
    const own = this.sections.presentTransaction;
    const make: DeferredCall["make"] = (queue) => (own?.refusal ? call.refuse(own.refusal) : call.make(queue));
    this.gated.push(own === undefined ? call : { ...call, make });
    this.started += 1;
    this.flush();
  }

  /** Resolves when a majority has all that this instance has written, and has confirmed its leader. It never does if the instance ends before. */
  committed(): Promise<void> {
    return new Promise((resolve, refuse) => this.hold({ make: () => resolve(), refuse }));
  }

  /**
   * Resolves to the error for a call that was open when the instance ended. The reason of an abort comes from the class and can tell of
   * its rows, so it needs a confirmed leader, as a result does.
   */
  async interruption(): Promise<Error> {
    const cause = this.failure?.cause;
    if (!aborts.has(cause as Error)) return interrupted(cause);
    this.lastProof ??= new Promise((resolve) => this.host.betweenSegments(() => resolve(this.host.confirm())));
    return interrupted((await this.lastProof.catch(() => false)) ? cause : new Error(deposed));
  }

  nextSegment(kind: Arrival["kind"] = "result"): Promise<void> {
    return new Promise((wake) => this.enqueue({ wake, kind, lock: this.sections.presentLock }));
  }

  /** Lets a whole segment follow if the present code has resumed unseen. */
  ensureSegment(): void {
    if (this.host.scope()?.instance !== this.instance && !this.isOver) void this.lazy.rest();
  }

  /** Runs an event that is no command. It waits while a commit is under way, because its outputs could not leave any sooner. */
  post(wake: () => void): void {
    this.enqueue({ wake, kind: "posted" });
  }

  busy(): () => void {
    let count = 1;
    this.pending += count;
    this.started += 1;
    return () => void ([this.pending, count] = [this.pending - count, 0]);
  }

  /** `blockConcurrencyWhile`. The platform's would also keep out Raft's messages. */
  async block<Result>(work: () => Promise<Result>): Promise<Result> {
    this.requireAlive();
    const late = (): void => this.abort(new Error("blockConcurrencyWhile() has waited for more than 30 seconds."));
    const run = async (): Promise<Result> => {
      const timer = outsideRuns(() => setTimeout(late, maxBlockMs));
      try {
        return await work();
      } catch (error) {
        this.abort(error instanceof Error ? error : new Error(thrownText(error)));
        throw error;
      } finally {
        clearTimeout(timer);
      }
    };
    return await this.sections.lock(run).finally(() => this.deliver());
  }

  requireAlive(): void {
    if (this.isOver) throw interrupted(this.failure?.cause);
  }

  /** Throws unless the present code may use the storage. */
  admit(): void {
    this.requireAlive();
    this.sections.admit();
    const [run, { locks }] = [presentRun(), this.sections];
    // The callback of the block can be waiting for a listener.
    const isKnown = run !== undefined && run !== this.unknownRun;
    const isUnseen = locks.length > 0 && this.host.scope() === null && isKnown;
    if (isUnseen && !locks.some((lock) => lock.run === run)) this.refuse(new Error(passedBlock));
    const refusal = this.refusals.get(run);
    if (refusal !== undefined) throw refusal;
  }

  /** Runs `work` in the present segment, or else in a lazy one. */
  inSegment<Result>(work: () => Result, keys?: readonly string[]): Result {
    return this.host.scope() === null ? this.lazy.use(work, keys) : work();
  }

  /**
   * Fails only the present call, because the library has refused an operation that has had no effect. Code that catches
   * the error could go on as if the operation had worked. So each further use of the storage in that call throws the
   * same error. For code outside of a call, that lasts until the end of its segment.
   */
  refuse(error: Error): void {
    const run = presentRun();
    if (this.refusals.has(run)) return;
    this.refusals.set(run, error);
    this.host.warn(error);
    if (!this.calls.has(run)) this.host.betweenSegments(() => this.refusals.delete(run));
  }

  /** Returns the refusal with which the call fails, if there is one. */
  endCall(run: MethodRun | undefined): Error | undefined {
    this.calls.delete(run);
    if (this.refusals.has(run)) this.host.betweenSegments(() => this.refusals.delete(run));
    return this.refusals.get(run);
  }

  /** `ctx.abort()`. The present segment keeps what a plain object would have committed. See `Scope.abort`. */
  abort(error: Error, lastChanges: readonly Change[] = []): void {
    if (this.isOver) return;
    aborts.add(error);
    const scope = this.host.scope();
    if (scope !== null) return scope.abort(error, lastChanges);
    this.fail(error);
    this.journal.append(lastChanges);
  }

  /** Shuts the gates and undoes the present segment. The instance is dropped when a command has taken its earlier segments. */
  fail(cause: unknown): void {
    // The reason of an abort can have any text. A real failure has ended its segment before.
    if (!aborts.has(cause as Error) && isStorageFailure(cause)) return this.host.restart(cause);
    if (this.isOver) return;
    this.failure = { cause };
    this.lazy.undo();
    this.host.warn(cause);
    this.flush();
  }

  /** Ends the instance at once, with all segments that no command has taken. */
  drop(cause: unknown): void {
    if (!this.isOver) this.host.warn(cause);
    this.failure ??= { cause };
    this.host.drop(this.instance);
  }

  /** Sees to it that the journal's changes are committed, and that the gated calls are made. */
  flush(): void {
    if (this.flushing !== null || !this.hasWork) return;
    this.flushing = "soon";
    this.host.betweenSegments(async () => {
      const leads = await this.release().catch(() => false);
      this.flushing = null;
      if (!leads) {
        this.failure ??= { cause: new Error(deposed) };
        return this.host.drop(this.instance);
      }
      this.deliver();
      this.flush();
    });
  }

  private get hasWork(): boolean {
    return !this.instance.hasEnded && (this.journal.length > 0 || this.gated.length > 0 || this.failure !== null);
  }

  /** Returns false if this node does not lead. */
  private async release(): Promise<boolean> {
    const { host, gated, journal } = this;
    this.lazy.end();
    if (!this.hasWork) return true;
    const last = gated.at(-1);
    if (last === undefined || journal.length > 0 || this.isOver) {
      this.flushing = "commit";
      return await host.commit();
    }
    // Nothing was written, so no entry is needed. But another leader can have taken writes while the code waited, even before the
    // event that has ended its wait. So the proof of the call's first segment does not cover its result.
    const isReady = !journal.hasBatch && gated.every(({ isUpload }) => isUpload === true);
    if (!isReady && !(await host.confirm())) return false;
    if (!gated.includes(last)) return true;
    // A command waits until the batch is applied, or finds that it is lost.
    if (journal.hasBatch) return await host.commit();
    host.make(gated.splice(0, gated.indexOf(last) + 1));
    return true;
  }

  private enqueue(arrival: Arrival): void {
    if (this.isOver) return;
    const firstOther = arrival.kind === "rest" ? this.inbox.findIndex(({ kind }) => kind !== "rest") : -1;
    this.inbox.splice(firstOther < 0 ? this.inbox.length : firstOther, 0, arrival);
    // The transaction keeps all other events out from now on, even those that the library can't see.
    if (arrival.kind === "rest" && this.host.isFree()) outsideRuns(() => void this.runSegments("rest"));
    else this.deliver();
  }

  private deliver(): void {
    if (this.isDelivering || this.nextArrival() < 0) return;
    this.isDelivering = true;
    this.host.betweenSegments(() => this.runSegments());
  }

  /** @param only is given for segments that do not wait for the budget, and so take no others along */
  private async runSegments(only?: "rest"): Promise<void> {
    const next = (): Arrival["wake"] | undefined => {
      const at = this.nextArrival();
      return at < 0 || (only !== undefined && this.inbox[at]?.kind !== only)
        ? undefined
        : this.inbox.splice(at, 1)[0]?.wake;
    };
    await this.journal.deliver(this, next).catch((error: unknown) => this.fail(error));
    this.isCutShort = this.nextArrival() >= 0;
    this.flush();
    await this.journal.pause();
    this.isDelivering = false;
    this.deliver();
  }

  /** Returns its position, or -1 if all have to wait. */
  private nextArrival(): number {
    if (this.isOver) return -1;
    if (this.inbox[0]?.kind === "rest") return 0;
    if (this.journal.isCrowded || this.gated.length > manyGated) return -1;
    const innermost = this.sections.locks.at(-1);
    return this.inbox.findIndex(({ kind, lock }) =>
      innermost !== undefined
        ? (kind === "result" || kind === "posted") && this.sections.openLock(lock) === innermost
        : kind !== "posted" || this.flushing !== "commit" || this.isCutShort,
    );
  }
}
