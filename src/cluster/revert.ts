/** Puts back the value that a key had at an earlier revision. */

import type { Compare, Item, OperationResult, RangeOperation, TxnOperation, TxnResult } from "../kv/model.ts";
import { conditional, oneKey, putOperation, rangeOperation, single } from "../kv/operations.ts";
import { decodeResult } from "../kv/result-codec.ts";
import { ApiError, inDoubt } from "./errors.ts";
import { type IdempotencyKey, keyOfRead, nameOfWrite } from "./idempotency.ts";
import { encodeWrite, type StoreClient, type StoreOutcome } from "./store.ts";

export interface Revert {
  readonly key: Uint8Array;
  readonly revision: number;
  readonly compares: readonly Compare[];
  readonly idempotencyKey: IdempotencyKey | null;
}

/**
 * Reads the value at `revision`, with its content type and metadata, and stores it again if `compares` hold. The value of a
 * revision never changes, so nothing can come between. An existing key keeps its lease.
 */
export async function revertKeyTo(store: StoreClient, revert: Revert): Promise<StoreOutcome<"txn">> {
  const { key, revision, compares, idempotencyKey } = revert;
  const deadlineMs = Date.now() + store.target.timeoutMs;
  const timed = (): StoreClient => store.withTimeout(Math.max(1, deadlineMs - Date.now()));
  const read = rangeOperation({ ...oneKey(key), revision });
  const found = await store.range(read).catch((error: unknown) => {
    if (error instanceof ApiError && error.code === "compacted") return error;
    throw error;
  });
  if (found instanceof ApiError) {
    const remembered = idempotencyKey === null ? undefined : await readOnce(timed(), read, idempotencyKey);
    if (remembered === undefined) throw found;
    // The earlier request has come as far as its write.
    if (remembered === "forgotten") throw inDoubt(found);
    return await timed().recall("txn", conditional(restore(remembered), compares, key), { idempotencyKey }, found);
  }
  const { range, position } = found;
  const [item] = range.items;
  if (item === undefined) {
    throw new ApiError("key_not_found", `The key did not exist at revision ${revision}.`, { position });
  }
  if (idempotencyKey !== null) await readOnce(timed(), read, idempotencyKey);
  return await timed().txn(conditional(restore(item), compares, key), { idempotencyKey });
}

/**
 * Reads through the log, so that the store remembers the item. The fingerprint of the write covers the value, and a repeated
 * request needs it after a compaction, too. Undefined if the store neither has nor remembers the item.
 */
async function readOnce(
  { cluster, target }: StoreClient,
  read: RangeOperation,
  once: IdempotencyKey,
): Promise<Item | "forgotten" | undefined> {
  const key = await keyOfRead({ ...once, key: `${read.revision} ${read.key.join()}\n${once.key}` });
  const command = await encodeWrite(single(read), key, { isLine: true });
  const [answer] = (await cluster.proposeLines(target, [command], await nameOfWrite(key))).answers;
  if (answer instanceof ApiError) throw answer;
  const result = answer && decodeResult(answer.body);
  if (result?.status === "refused" && result.refusal.reason === "result_forgotten") return "forgotten";
  const [range] = result?.status === "txn" ? result.txn.results : [];
  return range?.kind === "range" ? range.items[0] : undefined;
}

/** The result of the put in a transaction of `revertKeyTo` whose compares hold. */
export function revertResult({ results: [restored] }: TxnResult): OperationResult & { readonly kind: "put" } {
  const [result] = restored?.kind === "txn" ? restored.results : [];
  if (result?.kind === "put") return result;
  throw new Error(`a revert was answered as a ${result?.kind}`);
}

/** A put that keeps the lease needs an existing key. */
function restore({ key, value, contentType, metadata }: Item): TxnOperation {
  const put = putOperation({ key, value: value ?? new Uint8Array(0), contentType, metadata });
  const exists = { ...oneKey(key), target: "version", result: "greater", operand: 0 } as const;
  return { ...single({ ...put, ignoreLease: true }), compares: [exists], failure: [put] };
}
