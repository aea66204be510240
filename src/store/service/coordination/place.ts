/**
 * The way into a queue, for every API: a request enters, waits until it is admitted, and cleans up if its client has
 * departed.
 *
 * Locks, elections and permits are queues of keys, ordered by the revisions of their creation. The revision of a
 * waiter's creation is its token.
 *
 * The oldest `slots` places are admitted: one for a lock or an election, and several for permits. No key can join ahead
 * of an existing one, so an admitted place stays admitted.
 */

import { equalBytes } from "../../../support/bytes/compare.ts";
import type { Compare, LeaseId, Operation, TxnOperation } from "../../model/model.ts";
import { keyHas, oneKey, putOperation, rangeOperation } from "../../model/operations.ts";
import { decodeResult } from "../../model/result-codec.ts";
import type { Slot } from "../../../support/memory/slots.ts";
import { pause } from "../../../support/time/time.ts";
import { ApiError, hasCode, notUnderstood } from "../../../group/base/errors.ts";
import { type IdempotencyKey, nameOfWrite } from "../idempotency.ts";
import { encodeWrite, isRefusal, outcomeIn, type Repetition, type StoreOutcome } from "../store.ts";
import { enterWatch } from "../watch/store-watch.ts";
import type { RequestLease } from "./request-lease.ts";
import { isRankOf, untilAdmitted, untilFirst } from "./admission.ts";
import type { WaitQueue } from "./wait-queue.ts";
import { type QueueMoment, type QueueStatus, type Waiter, waiterOf } from "./waiter.ts";

/** An existing lease, or the TTL of one that the request creates for itself. A waiter lasts as long as its lease. */
export type WaiterLease = LeaseId | { readonly ttlMs: number };

export interface WaiterRequest {
  readonly queue: WaitQueue;
  readonly key: Uint8Array;
  readonly lease: WaiterLease;
  /**
   * How many places are admitted at a time. Infinite if all callers compete for the same key, so that there is no order
   * to wait for.
   */
  readonly slots: number;
  /** Whether the place stays in the queue if it is not admitted. */
  readonly stays: boolean;
  /**
   * Whether the client sends its request again after a broken connection, before it relies on its place. Each request
   * then puts the key again. So when a client disconnects, its place can be deleted a moment later, unless the key has
   * been put since.
   */
  readonly reconnects: boolean;
  /** Aborted when the client disconnects. */
  readonly signal: AbortSignal;
  /** Keeps work alive that continues after the response. Without it, the response waits for that work. */
  readonly background?: (work: Promise<unknown>) => void;
}

/** A lease to grant in the same call to the leader that enters the queue. */
interface Grant {
  readonly ttlMs: number;
  readonly idempotencyKey: IdempotencyKey;
}

interface EnterOptions {
  /** Whether the place is added only to an empty queue. */
  readonly alone: boolean;
  readonly repetition: Repetition;
  readonly grant?: Grant | undefined;
}

/** The state of the queue after a request to join it. */
export interface Entered extends QueueMoment {
  /** Undefined if no waiter was added, or if the key exists with another lease. */
  readonly waiter: Waiter | undefined;
  /** How many waiters there are, including this one. */
  readonly count: number;
  /** Whether the waiter was added now, and so is the last one. */
  readonly isNew: boolean;
  /** Whether the key exists with another lease. */
  readonly isForeign: boolean;
  /** Whether this may be the remembered result of an attempt before a forced recovery, which gave the waiter another token. */
  readonly mayBeOutdated: boolean;
  /**
   * Whether the store still has an earlier value for this waiter. `waiter` has the value of this request, which is then
   * not stored yet.
   */
  readonly hasOtherValue: boolean;
}

/** The wait of a request that has created the lease of its waiter. */
export interface RequestWait {
  readonly lease: RequestLease;
  /** Aborted if the lease can no longer be renewed. The wait then throws the reason. */
  readonly ended: AbortSignal;
  /**
   * The queue position before the wait. It is also the outcome if the group is too busy for a last read of the queue.
   */
  readonly entered: QueueStatus;
}

type WaitOutcome = QueueStatus & { readonly isFresh?: boolean };

/** A client whose connection has broken has this long to take its place again, and so to keep its position. */
const reconnectMs = 1000;

class WaitTimeout extends Error {}

export class Place {
  private readonly request: WaiterRequest;

  constructor(request: WaiterRequest) {
    this.request = request;
  }

  /** Enters the queue and returns the queue position, for a client that waits in a later request. */
  async take(value: Uint8Array, grant?: Grant): Promise<QueueStatus> {
    const { queue, slots, stays } = this.request;
    const entered = await this.enter(value, { alone: slots === 1 && !stays, repetition: { harmless: true }, grant });
    const { waiter } = entered;
    let queueStatus = await this.queueStatusAfter(entered);
    if (queueStatus === undefined) return await this.take(value);
    if (waiter === undefined) return queueStatus;
    if (queueStatus.ahead >= slots && !stays) queueStatus = await queue.giveUp(waiter, slots);
    // If the key already existed, this request may be a delayed attempt, and its client may already be working under
    // this place. So the cleanup in `finish` runs only for a new waiter.
    if (entered.isNew) await this.finish(waiter, queueStatus);
    return queueStatus;
  }

  /**
   * Adds the place at the end, or finds it by its key, and counts the waiters in the same transaction. The transaction
   * does not look for the first waiter. Otherwise every node would have to compare all waiters for each client that
   * begins to wait.
   */
  async enter(value: Uint8Array, { alone, repetition, grant }: EnterOptions): Promise<Entered> {
    const { queue, key, lease, reconnects } = this.request;
    const entering = this.entering(value, alone);
    const isOwn = typeof lease === "object";
    const { txn, revision, position, ambiguous } = await (grant && !isOwn
      ? this.grantAndEnter(entering, lease, grant)
      : queue.store.txn(entering, repetition));
    const [found, all] = txn.results.filter((result) => result.kind === "range");
    const stored = found?.items.map(waiterOf)[0];
    const isForeign = stored !== undefined && !isOwn && BigInt(stored.lease) !== BigInt(lease);
    return {
      // The stored key and value would keep the whole answer in memory during the wait.
      waiter: stored === undefined || isForeign ? undefined : { ...stored, key, value },
      count: all?.count ?? 1,
      isNew: txn.succeeded,
      isForeign,
      mayBeOutdated: ambiguous && position.generation > 0,
      hasOtherValue: stored !== undefined && !reconnects && !equalBytes(stored.value, value),
      revision,
      position,
    };
  }

  /**
   * Returns the queue position after `enter`, and reads the waiter's rank unless the count shows it. Keys that a
   * restore has written together share a token, so such a waiter needs a new token. It is then deleted, the result is
   * undefined, and the caller must enter again.
   */
  async queueStatusAfter({ waiter, count, isNew, revision, position }: Entered): Promise<QueueStatus | undefined> {
    const { queue, slots } = this.request;
    if (waiter === undefined) return { waiter, ahead: count, revision, position };
    if (isNew || count <= slots) return { waiter, ahead: count - 1, revision, position };
    const rank = await queue.rank(waiter.token);
    if (rank.before[0]?.token === waiter.token) return await queue.leave(waiter).then(() => undefined);
    return { ...rank, waiter: isRankOf(rank, waiter) ? waiter : undefined };
  }

  /** Waits until the place is admitted or the time is over. Returns undefined if the place no longer exists. */
  async wait(waiter: Waiter, waitMs: number, own?: RequestWait): Promise<QueueStatus | undefined> {
    const { queue, signal } = this.request;
    const over = new AbortController();
    const timer = setTimeout(() => over.abort(new WaitTimeout("the wait has timed out")), waitMs);
    let slot: Slot | undefined;
    let queueStatus: QueueStatus | undefined;
    try {
      slot = enterWatch(queue.store.target, queue.span);
      queue.store.target.memory?.leaveRequests?.();
      const ends = AbortSignal.any([over.signal, signal, ...(own ? [own.ended] : [])]);
      const outcome: WaitOutcome | undefined = await this.awaitOutcome(waiter, waitMs, own?.lease, ends).catch(
        (error: unknown) => {
          if (!(error instanceof WaitTimeout) && !signal.aborted) throw error;
          return this.lastLook(waiter, own);
        },
      );
      // A new holder must have the whole TTL of the request's lease.
      const hasEnded = this.isAdmitted(outcome) && outcome?.isFresh !== true && (await own?.lease.renew()) === false;
      queueStatus = hasEnded ? undefined : outcome;
      return queueStatus;
    } finally {
      clearTimeout(timer);
      own?.lease.stop();
      await this.finish(waiter, queueStatus, slot, own?.lease);
    }
  }

  /**
   * Ends a request that has a place. `wait` and `take` do that themselves.
   *
   * @param queueStatus undefined if the request has no outcome
   */
  async finish(waiter: Waiter, queueStatus: QueueStatus | undefined, slot?: Slot, own?: RequestLease): Promise<void> {
    const steps = [
      this.isAdmitted(queueStatus) ? own?.dropMargin() : undefined,
      this.deleteIfUnused(waiter, queueStatus),
    ];
    const work = Promise.all(steps.filter((step) => step !== undefined)).finally(() => slot?.release());
    if (this.request.background === undefined) await work;
    else this.request.background(work);
  }

  private isAdmitted(queueStatus: QueueStatus | undefined): boolean {
    return queueStatus?.waiter !== undefined && queueStatus.ahead < this.request.slots;
  }

  private async awaitOutcome(
    waiter: Waiter,
    waitMs: number,
    own: RequestLease | undefined,
    signal: AbortSignal,
  ): Promise<WaitOutcome | undefined> {
    const { queue, slots } = this.request;
    const patient = queue.withTimeout(Math.max(queue.store.target.timeoutMs, waitMs));
    const outcome = await (slots === 1
      ? untilFirst(patient, waiter, own, signal)
      : untilAdmitted(patient, waiter, slots, signal));
    return outcome && { ahead: 0, ...outcome, waiter };
  }

  /**
   * Finds the outcome of a wait that has timed out or was aborted. The place may have been admitted just before that.
   */
  private async lastLook(waiter: Waiter, own: RequestWait | undefined): Promise<QueueStatus | undefined> {
    const { queue, slots, stays, reconnects, signal } = this.request;
    if (signal.aborted && reconnects) return undefined;
    try {
      if (!stays && !signal.aborted) return await queue.giveUp(waiter, slots);
      const rank = await queue.rank(waiter.token);
      return isRankOf(rank, waiter) ? { ...rank, waiter } : undefined;
    } catch (error) {
      // The waiter leaves the queue in any case, and a busy group should not hear from its client again.
      if (own !== undefined && hasCode(error, "overloaded")) return own.entered;
      throw error;
    }
  }

  /** If the client has given the lease and does not reconnect, the place stays until that lease ends. */
  private async deleteIfUnused(waiter: Waiter, queueStatus: QueueStatus | undefined): Promise<void> {
    const { queue, lease, reconnects, signal } = this.request;
    if (typeof lease === "object") {
      // Only this request knows the lease, and it hands the lease over only to a holder that is still connected.
      const hasLeft = queueStatus !== undefined && queueStatus.waiter === undefined;
      if (this.isAdmitted(queueStatus) ? signal.aborted : !hasLeft) await queue.abandon(waiter);
    } else if (reconnects && signal.aborted) {
      await pause(reconnectMs);
      await queue.abandon(waiter, keyHas(waiter.key, "mod", waiter.modRevision));
    }
  }

  /** The transaction has `succeeded` if it has created the key. */
  private entering(value: Uint8Array, alone: boolean): TxnOperation {
    const { queue, key, lease, slots, reconnects } = this.request;
    const put = putOperation({ key, value, ...(typeof lease === "object" ? lease : { lease }) });
    const reads = [rangeOperation({ ...oneKey(key), keysOnly: reconnects })];
    if (Number.isFinite(slots)) reads.push(rangeOperation({ ...queue.span, countOnly: true }));
    const isFree = { ...keyHas(key, "create", 0), ...(alone && queue.span) };
    const hasLease: Compare = { ...oneKey(key), target: "lease", result: "equal", operand: put.lease };
    const putAgain: Operation[] = reconnects
      ? [{ kind: "txn", compares: [hasLease], success: [put], failure: [] }]
      : [];
    return { kind: "txn", compares: [isFree], success: [put, ...reads], failure: [...putAgain, ...reads] };
  }

  /**
   * Only the grant has an idempotency key. A repetition must put the key again, and after the end of the lease that put is
   * refused.
   */
  private async grantAndEnter(
    entering: TxnOperation,
    id: LeaseId,
    { ttlMs, idempotencyKey }: Grant,
  ): Promise<StoreOutcome<"txn">> {
    const { cluster, target } = this.request.queue.store;
    const lines = [
      await encodeWrite({ kind: "leaseGrant", id, ttlMs }, idempotencyKey),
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
