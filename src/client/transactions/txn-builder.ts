/** Builds a transaction as etcd's client does: `if`, `then`, `else` and `commit`. */

import { RaftError } from "../base/errors.ts";
import type { CallOptions } from "../transport/http.ts";
import type { TypedTxnResult } from "./typed-txn.ts";
import type { Compare, Operation, Txn, WriteOptions } from "../base/types.ts";

type Operations = readonly Operation[];
type Run = (txn: Txn, options: WriteOptions & CallOptions) => Promise<unknown>;

/** Each call adds to the transaction. `commit` sends it. */
export class TxnBuilder<Success extends Operations = readonly [], Failure extends Operations = readonly []> {
  private readonly run: Run;
  private readonly txn = { if: [] as Compare[], success: [] as Operation[], failure: [] as Operation[] };

  /** @hidden */
  constructor(run: Run) {
    this.run = run;
  }

  /** Adds conditions, which all must hold. */
  if(...compares: readonly Compare[]): this {
    this.txn.if.push(...compares);
    return this;
  }

  /** Adds operations that run if all conditions hold. */
  // oxlint-disable-next-line unicorn/no-thenable -- An `await` that forgot `commit` fails, here and in the compiler.
  then<const More extends Operations>(...operations: More): TxnBuilder<readonly [...Success, ...More], Failure> {
    if (typeof operations[0] === "function") {
      throw new RaftError("invalid_body", "The transaction was not sent: end it with commit().");
    }
    this.txn.success.push(...operations);
    return this as never;
  }

  /** Adds operations that run if a condition does not hold. */
  else<const More extends Operations>(...operations: More): TxnBuilder<Success, readonly [...Failure, ...More]> {
    this.txn.failure.push(...operations);
    return this as never;
  }

  /**
   * Sends the transaction, which runs at one revision, and returns the results in order. If you await the builder
   * without `commit`, you get `invalid_body`.
   */
  commit(
    options: WriteOptions & CallOptions = {},
  ): Promise<TypedTxnResult<{ readonly success: Success; readonly failure: Failure }>> {
    return this.run(this.txn, options) as never;
  }
}
