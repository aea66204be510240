/** Lets a test make a concurrent call at a chosen point of a transaction's function or a lock's work. */

import { AsyncLocalStorage } from "node:async_hooks";

/** Runs a call as other code of the program would. */
export const elsewhere = AsyncLocalStorage.snapshot();
