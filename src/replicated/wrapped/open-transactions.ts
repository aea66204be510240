/**
 * Runs each `storage.transaction()` of a wrapped class as a transaction of the platform, nested in that of its turn.
 *
 * As in a plain object, a transaction begins when the present code has come to its end. So one that is requested while another is open
 * belongs to that one, and all others run one after the other.
 */

import { type Steps, undone } from "../base/steps.ts";
import { asyncStorage } from "../sandbox/late-code.ts";

/** See `Run`. */
export interface TransactionHost {
  /** Changes with each write. */
  mark(): string;
  /** Returns the function to call when the transaction has ended. */
  begin(): () => void;
  beforeUndo(): void;
  /** Calls `wake`, and ends when all code that follows from it has come to its end. */
  resume(wake: () => void): Steps<void>;
}

/** See `Life`. */
interface TransactionLife {
  refuse(error: Error): void;
  turn(kind: "rest"): Promise<void>;
}

class Transaction {
  /** Set if it has outlasted its turn. Its code can then neither use the storage nor call anything. */
  refusal: Error | null = null;
  /** What has come first, if the callback no longer needs the transaction. */
  ending: "returned" | "threw" | "rollback" | null = null;
  /** Whether it has writes to undo. */
  isUndone = false;
  hasWritten = (): boolean => false;
  readonly begun = Promise.withResolvers<void>();
  readonly closed = Promise.withResolvers<void>();

  end(ending: NonNullable<Transaction["ending"]>): void {
    if (this.ending !== null) return;
    this.ending = ending;
    this.isUndone = ending !== "returned" && this.hasWritten();
  }
}

const present = asyncStorage<Transaction>();
/** Each takes several events, in which Raft's messages wait. A plain object commits after each, so a turn can end between two of them. */
const maxInTurn = 100;
const outlasted = "storage.transaction() can only await the storage. Await anything else before or after it.";
const usedAfterRollback =
  "The storage was used after a rollback, before storage.transaction() had settled. Await it first, or use transactionSync().";

export class OpenTransactions {
  /** Whether the last turn had too many, so that the others follow after a pause. */
  awaitsTurn = false;
  /** The outermost is the first. */
  private readonly open: Transaction[] = [];
  /** Those that were requested within the innermost one, and have not begun. */
  private waiting: Transaction[] = [];
  private readonly life: TransactionLife;

  constructor(life: TransactionLife) {
    this.life = life;
  }

  /** Whether a callback runs in a transaction, and so can't wait for another turn. */
  get isOpen(): boolean {
    return this.open.some(({ ending }) => ending === null);
  }

  get areWaiting(): boolean {
    return this.waiting.length > 0 && !this.awaitsTurn;
  }

  /** The transaction from which the present code follows. */
  get present(): Pick<Transaction, "refusal"> | undefined {
    return present?.getStore();
  }

  /** Nothing happens until the run of a turn takes `steps`. */
  async request(work: (rollback: () => void) => unknown): Promise<unknown> {
    const transaction = new Transaction();
    this.waiting.push(transaction);
    await transaction.begun.promise;
    const run = async (): Promise<unknown> => {
      try {
        return await work(() => transaction.end("rollback"));
      } catch (error) {
        transaction.end("threw");
        throw error;
      } finally {
        transaction.end("returned");
      }
    };
    const result = present?.run(transaction, run) ?? run();
    result.catch(() => undefined);
    await transaction.closed.promise;
    if (transaction.refusal !== null) throw transaction.refusal;
    return await result;
  }

  /** Runs the waiting transactions, with all that their code requests. Call it when no code of the class is at work. */
  *steps(host: TransactionHost): Steps<void> {
    for (let count = 0; this.areWaiting && this.open.at(-1)?.ending !== "rollback"; count += 1) {
      if (count === maxInTurn && this.open.length === 0) {
        this.awaitsTurn = true;
        return void this.life.turn("rest").then(() => (this.awaitsTurn = false));
      }
      const transaction = this.waiting.shift() as Transaction;
      const end = host.begin();
      try {
        yield* undone(this.within(transaction, host), () => transaction.isUndone);
      } finally {
        if (this.open.at(-1) === transaction) this.open.pop();
      }
      end();
      yield* host.resume(transaction.closed.resolve);
    }
  }

  /**
   * Call it before each use of the storage. A transaction is undone only when the present code has come to its end, so until then a read
   * would see its rows, and a write would be lost with them.
   */
  admit(): void {
    const own = this.present;
    if (own !== undefined && own.refusal !== null) throw own.refusal;
    const failed = this.open.find(({ isUndone }) => isUndone);
    if (failed === undefined) return;
    const error = new Error(usedAfterRollback);
    // A callback that has thrown can leave work behind, as in `Promise.all`. The class expects no effect of that.
    if (failed.ending !== "threw" || !this.open.includes(own as Transaction)) this.life.refuse(error);
    throw error;
  }

  private *within(transaction: Transaction, host: TransactionHost): Steps<void> {
    const [later, mark] = [this.waiting, host.mark()];
    this.waiting = [];
    this.open.push(transaction);
    transaction.hasWritten = () => host.mark() !== mark;
    yield* host.resume(transaction.begun.resolve);
    yield* this.steps(host);
    if (transaction.ending === null) transaction.refusal = new TypeError(outlasted);
    transaction.end("threw");
    // A timer that the callback has left keeps the transaction, and must not keep the run.
    transaction.hasWritten = () => false;
    if (transaction.isUndone) host.beforeUndo();
    for (const one of this.waiting) later.push(one);
    this.waiting = later;
  }
}
