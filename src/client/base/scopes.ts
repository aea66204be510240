/**
 * Finds the transactions and the locks within which a call of the client is made.
 *
 * That needs `AsyncLocalStorage`. Browsers and Workers without Node.js compatibility lack it, so a call has no scopes there.
 */

import { type AsyncStorage, findAsyncHooks } from "../../support/platform/node-compat.ts";

/** What a function runs for. Timers and sockets that it has started keep their context, so a scope says when it has ended. */
export interface Scope {
  readonly isOpen: boolean;
}

/** Created at its first use, so that a program without transactions and locks does not pay for it. */
let storage: AsyncStorage<readonly Scope[]> | undefined;

/** A bundler's substitute for `process` may return an empty module. */
export function hasScopes(): boolean {
  return findAsyncHooks()?.AsyncLocalStorage !== undefined;
}

/** All code that follows from `work` is in this scope, and in the present ones. */
export function inScope<Result>(scope: Scope, work: () => Result): Result {
  const Storage = findAsyncHooks()?.AsyncLocalStorage;
  if (Storage === undefined) return work();
  storage ??= new Storage();
  return storage.run([...openScopes(), scope], work);
}

export function openScopes(): readonly Scope[] {
  return storage?.getStore()?.filter(({ isOpen }) => isOpen) ?? [];
}
