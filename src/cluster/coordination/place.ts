/**
 * Takes a place in a queue for a client that renews the lease itself.
 *
 * The oldest `slots` places are admitted. No key can join ahead of an existing one, so an admitted place stays admitted.
 *
 * If a request ends before its client has learned the outcome, the place is deleted, unless its key has been put since. A
 * client that has only lost its connection must therefore call `take` again, which puts the key, before it relies on the place.
 */

import type { Compare, LeaseId, Operation, TxnOperation } from "../../kv/model.ts";
import { keyHas, oneKey, putOperation, rangeOperation } from "../../kv/operations.ts";
import { decodeResult } from "../../kv/result-codec.ts";
import { pause } from "../../support/time.ts";
import { ApiError, notUnderstood } from "../base/errors.ts";
import { type IdempotencyKey, nameOfWrite } from "../base/idempotency.ts";
import { encodeWrite, isRefusal, outcomeIn, type StoreOutcome } from "../store/store.ts";
import { enterWatch } from "../watch/store-watch.ts";
import { isRankOf, untilAdmitted, untilFirst } from "./turn.ts";
import { type QueueMoment, type Standing, type Waiter, waiterOf, type WaitQueue } from "./wait-queue.ts";

export interface WaiterRequest {
  readonly queue: WaitQueue;
  readonly key: Uint8Array;
  readonly lease: LeaseId;
  /** Infinite if all callers compete for the same key. */
  readonly slots: number;
  /** Whether the place stays in the queue if it is not admitted. */
  readonly stays: boolean;
  /** Aborted when the client disconnects. */
  readonly signal: AbortSignal;
}

/** Grants the lease in the same call of the leader. */
interface Grant {
  readonly ttlMs: number;
  readonly idempotencyKey: IdempotencyKey;
}

/** A client whose connection has broken has this long to take its place again, and so to keep its position. */
const reconnectMs = 1000;

export class Place {
  private readonly request: WaiterRequest;

  constructor(request: WaiterRequest) {
    this.request = request;
  }

  /** Adds the place, or puts the key of the existing one again. */
  async take(value: Uint8Array, grant?: Grant): Promise<Standing> {
    const { queue, lease, slots, stays } = this.request;
    const entering = this.entering(value);
    const entered = grant ? this.grantAndEnter(entering, grant) : queue.store.txn(entering, { harmless: true });
    const { txn, revision, position } = await entered;
    const [own, all] = txn.results.filter((result) => result.kind === "range");
    const [waiter, count] = [own?.items.map(waiterOf)[0], all?.count ?? 1];
    if (waiter?.lease !== lease) return { waiter: undefined, ahead: count, revision, position };
    let standing: Standing = { waiter, ahead: count - 1, revision, position };
    if (!txn.succeeded && count > slots) {
      const rank = await queue.rank(waiter.token);
      // Keys that a restore has written together share a token, so this waiter needs a new one.
      if (rank.before[0]?.token === waiter.token) return await queue.leave(waiter).then(() => this.take(value));
      standing = { ...rank, waiter: rank.waiter && waiter };
    }
    if (standing.ahead >= slots && !stays) standing = await queue.giveUp(waiter, slots);
    // A request that finds the key may be a delayed attempt, whose client already works.
    if (txn.succeeded) await this.deleteIfDeparted(waiter);
    return standing;
  }

  /** Waits until the place is admitted or the time is over. Returns undefined if the place no longer exists. */
  async wait(taken: Pick<Waiter, "token" | "modRevision">, waitMs: number): Promise<Standing | undefined> {
    const { queue, key, lease, slots, stays, signal } = this.request;
    const waiter = { ...taken, key, lease, value: new Uint8Array(0), metadata: "" };
    const slot = enterWatch(queue.store.target, queue.span);
    const over = new AbortController();
    const timer = setTimeout(() => over.abort(), waitMs);
    try {
      queue.store.target.memory?.leaveRequests?.();
      const turn = await this.turnOf(waiter, waitMs, AbortSignal.any([signal, over.signal]));
      return turn && { ahead: 0, ...turn, waiter };
    } catch (error) {
      if (signal.aborted) return undefined;
      if (!over.signal.aborted) throw error;
      if (!stays) return await queue.giveUp(waiter, slots);
      const rank = await queue.rank(waiter.token);
      return isRankOf(rank, waiter) ? { ...rank, waiter } : undefined;
    } finally {
      clearTimeout(timer);
      await this.deleteIfDeparted(waiter);
      slot.release();
    }
  }

  private turnOf(waiter: Waiter, waitMs: number, signal: AbortSignal): Promise<QueueMoment | undefined> {
    const { queue, slots } = this.request;
    const patient = queue.withTimeout(Math.max(queue.store.target.timeoutMs, waitMs));
    return slots === 1 ? untilFirst(patient, waiter, undefined, signal) : untilAdmitted(patient, waiter, slots, signal);
  }

  private async deleteIfDeparted(waiter: Waiter): Promise<void> {
    if (!this.request.signal.aborted) return;
    await pause(reconnectMs);
    await this.request.queue.abandon(waiter, keyHas(waiter.key, "mod", waiter.modRevision));
  }

  /** The transaction has `succeeded` if it has created the key. */
  private entering(value: Uint8Array): TxnOperation {
    const { queue, key, lease, slots, stays } = this.request;
    const put = putOperation({ key, value, lease });
    const reads = [rangeOperation({ ...oneKey(key), keysOnly: true })];
    if (Number.isFinite(slots)) reads.push(rangeOperation({ ...queue.span, countOnly: true }));
    const isFree = { ...keyHas(key, "create", 0), ...(slots === 1 && !stays && queue.span) };
    const isOwn: Compare = { ...oneKey(key), target: "lease", result: "equal", operand: lease };
    const putAgain: Operation = { kind: "txn", compares: [isOwn], success: [put], failure: [] };
    return { kind: "txn", compares: [isFree], success: [put, ...reads], failure: [putAgain, ...reads] };
  }

  /**
   * Only the grant has an idempotency key. A repetition must put the key again, and after the end of the lease that put is
   * refused.
   */
  private async grantAndEnter(entering: TxnOperation, { ttlMs, idempotencyKey }: Grant): Promise<StoreOutcome<"txn">> {
    const { cluster, target } = this.request.queue.store;
    const lines = [
      await encodeWrite({ kind: "leaseGrant", id: this.request.lease, ttlMs }, idempotencyKey),
      await encodeWrite(entering, null),
    ];
    const { answers } = await cluster.proposeLines(target, lines, await nameOfWrite(idempotencyKey));
    const [granted = notUnderstood(), entered = notUnderstood()] = answers;
    if (granted instanceof ApiError) throw granted;
    const result = decodeResult(granted.body);
    // If the grant was refused, for example by a quota, its error names the cause.
    if (!isRefusal(result, "lease_exists") && !isRefusal(result, "result_forgotten")) {
      outcomeIn("lease", result, granted);
    }
    if (entered instanceof ApiError) throw entered;
    return outcomeIn("txn", decodeResult(entered.body), entered);
  }
}
