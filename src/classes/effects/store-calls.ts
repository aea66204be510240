/** The calls of the key-value store that an effect can make, and the idempotency key by which each takes effect once. */

import { isObject } from "../../support/json/json.ts";

/** The methods of the entrypoint `Raft` that an effect can call. */
export type StoreCall =
  | "put"
  | "delete"
  | "take"
  | "deleteMany"
  | "increment"
  | "revert"
  | "txn"
  | "get"
  | "getText"
  | "getJson"
  | "getMany"
  | "list"
  | "history";

interface StoreRequest {
  readonly call: StoreCall;
  readonly args?: readonly unknown[];
  readonly withinMs?: number;
}

/** For each write, the position of its options. A read needs no key. */
const optionsAt: Readonly<Record<StoreCall, number | null>> = {
  put: 2,
  delete: 1,
  take: 1,
  deleteMany: 1,
  increment: 2,
  revert: 2,
  txn: 1,
  get: null,
  getText: null,
  getJson: null,
  getMany: null,
  list: null,
  history: null,
};

/** The store remembers a key for a day, and a try can begin half an hour after the effect's deadline. */
const maxWithinMs = 23 * 3_600_000;

export function requireStoreCall({ call, args = [], withinMs = 0 }: StoreRequest): void {
  if (!Object.hasOwn(optionsAt, call)) {
    throw new TypeError(`An effect can't call ${call}() of the store. Use ${Object.keys(optionsAt).join(", ")}.`);
  }
  const at = optionsAt[call];
  if (at === null) return;
  if (args[at] !== undefined && !isObject(args[at])) throw new TypeError(`The options of ${call}() must be an object.`);
  if (withinMs > maxWithinMs) {
    throw new RangeError(`For a write to the store, withinMs can be at most ${maxWithinMs}, so that it happens once.`);
  }
}

/** Returns the arguments with the effect's id as their idempotency key, unless they have one. */
export function keyedArguments({ call, args = [] }: StoreRequest, id: string): readonly unknown[] {
  const at = optionsAt[call];
  if (at === null) return args;
  // The store refuses an amount that is present and undefined.
  const keyed = call === "increment" && args.length === 1 ? [...args, 1] : [...args];
  const options = keyed[at] as { readonly idempotencyKey?: unknown } | undefined;
  keyed[at] = { ...options, idempotencyKey: options?.idempotencyKey ?? id };
  return keyed;
}
