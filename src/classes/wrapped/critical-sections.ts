/**
 * Runs the transactions of a wrapped class and its locks, the callbacks of `blockConcurrencyWhile`, from one queue.
 *
 * Take this code of a user's class, in which `reserve` writes a row and then throws if the seat is taken:
 *
 *     await Promise.allSettled([
 *       this.ctx.storage.transaction(() => reserve("12A")),
 *       this.ctx.storage.transaction(() => reserve("12B")),
 *     ]);
 *
 * The class's code between two waits is a "segment", and the library runs it in a transaction of the platform. So each of the user's
 * transactions has to be nested in that one. If both began at once, one would be nested in the other, and undoing the outer one
 * would also undo the seat that the inner one has reserved.
 *
 * A lock has a similar problem: the platform's own `blockConcurrencyWhile` would keep Raft's messages out for as long as its
 * callback waits.
 *
 * So a transaction or a lock, here called a section, only joins a queue when the class requests it. As in a plain object, it begins once
 * the running code has no microtasks left. The two transactions above therefore run one after the other. A section that is requested
 * while another is open belongs to that one, and waits in that section's own queue.
 *
 * A transaction must end within its segment, and is refused if it waits for anything but the storage. A lock can last for many segments,
 * because it only keeps the class's other calls out, while Raft's messages pass.
 */

import { type Steps, undone } from "../base/steps.ts";
import { asyncStorage, presentRun } from "../sandbox/late-code.ts";
import { oneMicrotaskLater } from "./platform-pace.ts";

/** What the sections need from the `Run` of the present segment. */
export interface SectionHost {
  /** Returns a text that changes with each write of the class. */
  mark(): string;
  /** Returns the function to call when the transaction has ended. */
  begin(): () => void;
  beforeUndo(): void;
  /** Calls `wake`, and ends when all code that follows from it has come to its end. */
  resume(wake: () => void): Steps<void>;
}

/** See `InstanceGates`. */
interface SectionGates {
  refuse(error: Error): void;
  nextSegment(kind: "rest"): Promise<void>;
  ensureSegment(): void;
}

class Section {
  /** The sections that were requested within this section, and have not begun. */
  readonly waiting: Section[] = [];
  readonly begun = Promise.withResolvers<void>();
  readonly closed = Promise.withResolvers<void>();
}

export class Lock extends Section {
  readonly run = presentRun();
  /** The open lock whose code has requested this one. */
  outer: Lock | undefined;
  /** Whether its callback has returned or thrown. */
  hasEnded = false;
}

export type OpenTransaction = Pick<Transaction, "ending" | "refusal" | "end">;

class Transaction extends Section {
  /** Set if it has outlasted its segment. Its code can then neither use the storage nor call anything. */
  refusal: Error | null = null;
  /**
   * How the transaction has ended: by the callback's return, its error or `rollback()`, whichever came first. Null
   * while it is open.
   */
  ending: "returned" | "threw" | "rollback" | null = null;
  /** Whether it has writes to undo. */
  isUndone = false;
  hasWritten = (): boolean => false;

  end(ending: NonNullable<Transaction["ending"]>): void {
    if (this.ending !== null) return;
    this.ending = ending;
    this.isUndone = ending !== "returned" && this.hasWritten();
  }
}

const presentTransaction = asyncStorage<Transaction>();
const presentLock = asyncStorage<Lock>();
/**
 * The most sections that one segment runs. Each takes several events, in which Raft's messages wait. A plain object
 * commits after each section, so the segment can end between two of them without the class noticing.
 */
const maxInSegment = 100;
const outlasted =
  "storage.transaction() can only await the storage. Await anything else before or after it. " +
  "With durable-raft, an open transaction keeps out the messages of other nodes.";
const usedAfterRollback =
  "The storage was used after a rollback, before storage.transaction() had settled. Await it first, or use transactionSync().";

export class CriticalSections {
  /** Whether the last segment has reached `maxInSegment`, so that the remaining sections follow after a pause. */
  awaitsSegment = false;
  /** The open sections, with the outermost first. */
  private readonly open: Section[] = [];
  /** The sections that are not nested in another, and have not begun. */
  private readonly waiting: Section[] = [];
  private readonly gates: SectionGates;

  constructor(gates: SectionGates) {
    this.gates = gates;
  }

  /** Whether a callback runs in a transaction, and so can't wait for another segment. */
  get isInTransaction(): boolean {
    return this.transactions.some(({ ending }) => ending === null);
  }

  /** The open locks, with the innermost last. */
  get locks(): readonly Lock[] {
    return this.open.filter((one) => one instanceof Lock);
  }

  /** Whether `steps` has something to do. */
  get areWaiting(): boolean {
    return !this.awaitsSegment && (this.ready.length > 0 || this.endedLock !== undefined);
  }

  /** The transaction from which the present code follows. */
  get presentTransaction(): Pick<Transaction, "refusal"> | undefined {
    return presentTransaction?.getStore();
  }

  /** The innermost open lock from which the present code follows. */
  get presentLock(): Lock | undefined {
    return this.openLock(presentLock?.getStore());
  }

  /** Returns this lock, or the nearest one around it that is still open. */
  openLock(lock: Lock | undefined): Lock | undefined {
    return lock === undefined || this.open.includes(lock) ? lock : this.openLock(lock.outer);
  }

  /** Nothing happens until the run of a segment takes `steps`. */
  async transact(work: (transaction: OpenTransaction) => unknown): Promise<unknown> {
    const transaction = new Transaction();
    this.queueOf(this.open.at(-1)).push(transaction);
    await transaction.begun.promise;
    const call = async (): Promise<unknown> => await work(transaction);
    // With this microtask the transaction ends as long after its callback as in workerd (2026-12).
    const run = (): Promise<unknown> => oneMicrotaskLater(call());
    const result = presentTransaction?.run(transaction, run) ?? run();
    result.then(
      () => transaction.end("returned"),
      () => transaction.end("threw"),
    );
    await transaction.closed.promise;
    if (transaction.refusal !== null) throw transaction.refusal;
    return await result;
  }

  /** Code that has resumed unseen can request a lock while another waits. So only its async context shows whether it is nested. */
  async lock<Result>(work: () => Promise<Result>): Promise<Result> {
    const [lock, innermost] = [new Lock(), this.open.at(-1)];
    lock.outer = this.presentLock;
    this.queueOf(innermost instanceof Transaction ? innermost : lock.outer).push(lock);
    this.gates.ensureSegment();
    await lock.begun.promise;
    try {
      return await (presentLock?.run(lock, work) ?? work());
    } finally {
      lock.hasEnded = true;
      this.gates.ensureSegment();
      await lock.closed.promise;
    }
  }

  /** Runs the waiting sections, with all that their code requests, until a lock waits. Call it when no code of the class is at work. */
  *steps(host: SectionHost): Steps<void> {
    for (let count = 0; this.areWaiting;) {
      if (count === maxInSegment && this.ready.length > 0 && this.transactions.length === 0) {
        this.awaitsSegment = true;
        return void this.gates.nextSegment("rest").then(() => (this.awaitsSegment = false));
      }
      const next = this.ready.shift();
      if (next !== undefined) count += 1;
      if (next instanceof Transaction) yield* this.runTransaction(next, host);
      else yield* host.resume(next === undefined ? this.close(this.endedLock as Lock) : this.begin(next));
    }
  }

  /**
   * Call it before each use of the storage. A transaction is undone only when the present code has come to its end, so until then a read
   * would see its rows, and a write would be lost with them.
   */
  admit(): void {
    const own = this.presentTransaction;
    if (own !== undefined && own.refusal !== null) throw own.refusal;
    const failed = this.transactions.find(({ isUndone }) => isUndone);
    if (failed === undefined) return;
    const error = new Error(usedAfterRollback);
    // A callback that has thrown can leave work behind, as in `Promise.all`. The class expects no effect of that.
    if (failed.ending !== "threw" || !this.open.includes(own as Transaction)) this.gates.refuse(error);
    throw error;
  }

  private get transactions(): readonly Transaction[] {
    return this.open.filter((one) => one instanceof Transaction);
  }

  /** The queue whose sections can begin. Those that an ended section has left begin after it, so that they are not undone with it. */
  private get ready(): Section[] {
    const hasEnded = this.endedLock !== undefined || (this.transactions.at(-1)?.ending ?? null) !== null;
    return hasEnded ? [] : this.queueOf(this.open.at(-1));
  }

  /** A lock around an open transaction stays open, or the code after the lock would write into that transaction. */
  private get endedLock(): Lock | undefined {
    const found = this.open.findLast((one) => !(one instanceof Lock) || one.hasEnded);
    return found instanceof Lock ? found : undefined;
  }

  private queueOf(owner: Section | undefined): Section[] {
    return owner?.waiting ?? this.waiting;
  }

  /** Returns the function that starts its callback. */
  private begin(section: Section): () => void {
    this.open.push(section);
    return section.begun.resolve;
  }

  /** Returns the function that wakes the code after it. */
  private close(section: Section): () => void {
    const at = this.open.indexOf(section);
    if (at >= 0) this.open.splice(at, 1);
    // As in workerd (2026-12), the first section that it has left is the next to begin, and the others go to the end of the queue.
    const queue = this.queueOf(this.open[at - 1]);
    queue.unshift(...section.waiting.splice(0, 1));
    for (const one of section.waiting.splice(0)) queue.push(one);
    return section.closed.resolve;
  }

  private *runTransaction(transaction: Transaction, host: SectionHost): Steps<void> {
    const end = host.begin();
    try {
      yield* undone(this.within(transaction, host), () => transaction.isUndone);
    } finally {
      this.close(transaction);
    }
    end();
    yield* host.resume(transaction.closed.resolve);
  }

  private *within(transaction: Transaction, host: SectionHost): Steps<void> {
    const mark = host.mark();
    transaction.hasWritten = () => host.mark() !== mark;
    yield* host.resume(this.begin(transaction));
    yield* this.steps(host);
    if (transaction.ending === null) transaction.refusal = new TypeError(outlasted);
    transaction.end("threw");
    // A timer that the callback has left keeps the transaction, and must not keep the run.
    transaction.hasWritten = () => false;
    if (transaction.isUndone) host.beforeUndo();
  }
}
