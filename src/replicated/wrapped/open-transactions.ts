/** Keeps each `storage.transaction()` of a wrapped class within one turn. */

import { asyncStorage } from "../sandbox/late-code.ts";

interface Transaction {
  /** Set if it has outlasted its turn. Its code can then neither use the storage nor call anything. */
  refusal: Error | null;
  readonly refuse: (error: Error) => void;
}

const present = asyncStorage<Transaction>();

export class OpenTransactions {
  /** Whether other code has used the storage during the open transaction, so that a rollback would undo its writes, too. */
  isMixed = false;
  private outermost: Transaction | null = null;

  get isOpen(): boolean {
    return this.outermost !== null;
  }

  /** The transaction from which the present code follows. */
  get present(): Pick<Transaction, "refusal"> | undefined {
    return present?.getStore();
  }

  async run<Result>(work: () => Promise<Result>, rollback: () => void): Promise<Result> {
    this.used();
    if (this.isOpen || present === undefined) return await work();
    const { promise: refused, reject } = Promise.withResolvers<never>();
    const refuse = (error: Error): void => {
      transaction.refusal = error;
      rollback();
      reject(error);
    };
    const transaction: Transaction = { refusal: null, refuse };
    [this.outermost, this.isMixed] = [transaction, false];
    try {
      return await Promise.race([present.run(transaction, work), refused]);
    } catch (error) {
      rollback();
      throw error;
    } finally {
      if (this.outermost === transaction) this.outermost = null;
    }
  }

  /** Call it before each use of the storage. */
  used(): void {
    const own = this.present;
    if (own !== undefined && own.refusal !== null) throw own.refusal;
    this.isMixed ||= this.isOpen && own !== this.outermost;
  }

  /** Call it at the end of a turn. */
  refuseOpen(): void {
    const advice = "Await anything else before or after it.";
    this.outermost?.refuse(new TypeError(`storage.transaction() can only await the storage. ${advice}`));
    this.outermost = null;
  }
}
