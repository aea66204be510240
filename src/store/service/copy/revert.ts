/** Puts back the value that a key had at an earlier revision. */

import { systemGroup } from "../../../support/settings/env.ts";
import { maxPageItems, maxValueBytes } from "../../model/limits.ts";
import {
  type Compare,
  type Item,
  noLease,
  type PutOperation,
  type RangeOperation,
  type TxnOperation,
} from "../../model/model.ts";
import { conditional, oneKey, putOperation, rangeOperation, single } from "../../model/operations.ts";
import { decodeResult } from "../../model/result-codec.ts";
import { Deadline } from "../../../support/time/time.ts";
import { refuseFillingWrite } from "./source-history.ts";
import { ApiError, inDoubt, returning } from "../../../group/base/errors.ts";
import { type IdempotencyKey, keyOfRead, nameOfWrite } from "../idempotency.ts";
import { readKept } from "../kept-value.ts";
import { leftMsAfter, mayJoin, type Period, readLeases, readPeriod, readTimeMs } from "../past-lifetimes.ts";
import {
  comparesOf,
  encodeWrite,
  isRefusal,
  type KeyConditions,
  type KeyWrite,
  resultIfMatched,
  type StoreClient,
  type StoreOutcome,
} from "../store.ts";
import { term } from "../../model/terms.ts";

/**
 * Reads the value at `revision`, with its content type, metadata and lifetime, and stores it again if `conditions`
 * hold. The value at a revision never changes, so the read and the write need not be atomic.
 */
export async function revertKeyTo(
  store: StoreClient,
  key: Uint8Array,
  revision: number,
  conditions: KeyConditions,
): Promise<KeyWrite<"put">> {
  refuseEarlierRights(store);
  const { expected, idempotencyKey } = conditions;
  const compares = comparesOf(key, expected);
  const deadline = new Deadline(store.target.timeoutMs);
  const timed = (): StoreClient => store.withTimeout(deadline.timeoutMs);
  const read = rangeOperation({ ...oneKey(key), revision });
  const recall = async (past: Item, reason: ApiError): Promise<KeyWrite<"put">> => {
    const earlier = conditional(restore(past, null), compares, key);
    return reverted(await timed().recall("txn", earlier, conditions, reason), conditions);
  };
  const found = await readKept(store, read).catch(returning("compacted"));
  if (found instanceof ApiError) {
    const remembered = idempotencyKey === null ? undefined : await readOnce(timed(), read, idempotencyKey);
    if (remembered === undefined) throw found;
    // An earlier request with this idempotency key has made its read, so its write may have taken effect too.
    if (remembered === "forgotten") throw inDoubt(found);
    return await recall(remembered, found);
  }
  const { range, position } = found;
  const [item] = range.items;
  if (item === undefined) {
    throw new ApiError("key_not_found", `The key did not exist at revision ${revision}.`, { position });
  }
  const lifetime = await lifetimeAt(timed(), item, revision).catch(returning("compacted"));
  if (lifetime instanceof ApiError) return await recall(item, lifetime);
  // With an idempotency key the store also remembers the value that was read.
  const bytes = (idempotencyKey === null ? 1 : 1.5) * item.valueBytes;
  const refusal = await refuseFillingWrite(timed(), 1, bytes).catch(returning("store_full"));
  if (refusal instanceof ApiError) return await recall(item, refusal);
  if (idempotencyKey !== null) await readOnce(timed(), read, idempotencyKey);
  // The fingerprint, by which the store recognizes a repeated request, is computed from `build(0)`. That command leaves
  // out the lifetime, which may differ between attempts.
  const build = (nowMs: number): TxnOperation =>
    conditional(restore(item, nowMs === 0 ? null : lifetime), compares, key);
  return reverted(await timed().command("txn", build, conditions), conditions);
}

/** Throws for the system group, in which an earlier value can make a revoked token valid again. */
export function refuseEarlierRights({ target }: StoreClient): void {
  if (target.group !== systemGroup) return;
  const cause = `An earlier value of ${systemGroup} can make a revoked token valid again, or widen its rights.`;
  const advice = "Create or change the token instead. If you do mean that, restore the key with";
  throw new ApiError("invalid_group", (door) => `${cause} ${advice} ${term(door, "flag", "revive_tokens")}.`);
}

type PastLifetime = Partial<Pick<PutOperation, "lease" | "ttlMs">> & { readonly hasLeftLease?: boolean };

/**
 * Returns the lifetime for the reverted key. If the item had a lease that it could share with other keys, and the key
 * may still join that lease, this is the lease. Otherwise it is the TTL that the item had left when it was replaced or
 * deleted, or at `revision` if it has expired. Returns null if that is unknown.
 */
async function lifetimeAt(store: StoreClient, item: Item, revision: number): Promise<PastLifetime | null> {
  if (item.lease === noLease) return {};
  const [terms = null] = await readLeases(store.ask, [item], revision);
  if (terms === null) return null;
  if (!terms.isOwn && (await mayJoin(store, item))) return { lease: item.lease };
  return { ttlMs: leftMsAfter(terms, await periodOf(store, item, revision)), hasLeftLease: !terms.isOwn };
}

/** From `revision` until the key's next change. If that is too far back in its history, until the next revision. */
async function periodOf(store: StoreClient, { key }: Item, revision: number): Promise<Period> {
  const [[fromMs, toMs], { items, more }] = await Promise.all([
    readPeriod(store.ask, revision),
    store.query("history", { kind: "history", key, before: 0, limit: maxPageItems, withValues: false }),
  ]);
  const at = items.findLastIndex(({ modRevision }) => modRevision > revision);
  const isNext = !more || at < items.length - 1;
  return [fromMs, isNext ? await readTimeMs(store.ask, items[at]?.modRevision ?? 0) : toMs];
}

/**
 * Reads the past item with a command in the log, so that the store remembers the result under an idempotency key
 * derived from `once`. The store recognizes a repeated revert by a fingerprint that includes the value. So a repeated
 * request needs the item to find its earlier result, even after a compaction. Returns undefined if the store neither
 * has nor remembers the item.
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
  if (isRefusal(result, "result_forgotten")) return "forgotten";
  const [range] = result?.status === "txn" ? result.txn.results : [];
  return range?.kind === "range" ? range.items[0] : undefined;
}

function reverted(written: StoreOutcome<"txn">, conditions: KeyConditions): KeyWrite<"put"> {
  const restored = resultIfMatched(written, conditions);
  const [result] = restored.kind === "txn" ? restored.results : [];
  if (result?.kind === "put") return { ...written, result };
  throw new Error(`a revert returned the result of a ${result?.kind}`);
}

/**
 * Builds the put of a past item. The key keeps its present lease if that is the one it had at the past revision, or if
 * its past lifetime is unknown.
 */
function restore({ key, value, contentType, metadata, lease }: Item, lifetime: PastLifetime | null): TxnOperation {
  const put = putOperation({ key, value: value ?? new Uint8Array(0), contentType, metadata });
  const { hasLeftLease = false, ...terms } = lifetime ?? {};
  // A plain put is used in place of the comparison below in two further cases. If the key may not join its past lease,
  // a later lease may have the same id. And the comparison has the value in both branches, which is too much for a
  // command if the value is large.
  const isPlain = hasLeftLease || lease === noLease || put.value.length > maxValueBytes / 2;
  if (lifetime !== null && isPlain) return single({ ...put, ...terms });
  const keeps: Compare =
    lifetime === null
      ? { ...oneKey(key), target: "version", result: "greater", operand: 0 }
      : { ...oneKey(key), target: "lease", result: "equal", operand: lease };
  return { ...single({ ...put, ignoreLease: true }), compares: [keeps], failure: [{ ...put, ...terms }] };
}
