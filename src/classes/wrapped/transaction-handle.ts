/**
 * Gives the callback of `storage.transaction()` a handle that ends with its transaction.
 *
 * Code of a class from `replicate()` can keep the `txn` argument, and use it after a commit or a rollback. The
 * library's storage would take that as an ordinary write, whereas workerd refuses it. So `waiting-storage.ts` passes
 * this handle, which fails with workerd's own messages, and resolves its promises after the same number of microtasks.
 */

import { refuseDeleteAll } from "../instance/class-storage.ts";
import type { GuardedStorage } from "../instance/guarded-context.ts";
import type { OpenTransaction } from "./critical-sections.ts";
import { atPlatformPace, oneMicrotaskLater } from "./platform-pace.ts";

const methods = ["get", "list", "put", "delete", "getAlarm", "setAlarm", "deleteAlarm"] as const;

/** After the end each method fails as in workerd (2026-12): `delete` and `rollback` throw, and the others reject. */
export function transactionHandle(
  storage: GuardedStorage,
  transaction: OpenTransaction,
  gates: { requireAlive(): void },
): object {
  const closedError = (name: string): Error =>
    new Error(
      transaction.ending === "returned"
        ? `Cannot call ${name}() on transaction that has already committed: did you move \`txn\` outside of the closure?`
        : `Cannot ${name}() on rolled back transaction`,
    );
  const guarded = methods.map((name) => {
    const method = storage[name] as (...args: unknown[]) => unknown;
    // This one takes a microtask less in workerd.
    const paced = name === "getAlarm" ? oneMicrotaskLater : atPlatformPace;
    const call = (...args: unknown[]): unknown => {
      if (transaction.ending === null) return paced(method(...args));
      gates.requireAlive();
      const error = transaction.refusal ?? closedError(name);
      if (name === "delete") throw error;
      return Promise.reject(error);
    };
    return [name, call] as const;
  });
  const rollback = (): void => {
    if (transaction.ending === "returned") throw closedError("rollback");
    transaction.end("rollback");
  };
  return { ...storage, ...Object.fromEntries(guarded), deleteAll: refuseDeleteAll, rollback };
}
