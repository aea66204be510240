/**
 * Acquires a lock or a leadership for `/locks`, `/elections` and etcd's API.
 *
 * The waiter's key gets either the client's lease, or a new lease that is renewed during the wait. If the waiter exists
 * from an earlier request, it gets the value of this one.
 */

import { newWaiterId } from "../../model/waiter-id.ts";
import type { LeaseId } from "../../model/model.ts";
import { pause } from "../../../support/time/time.ts";
import type { ApiError } from "../../../group/base/errors.ts";
import type { Position } from "../../../group/routing/transport/node-call.ts";
import type { StoreClient } from "../store.ts";
import { RequestLease } from "./request-lease.ts";
import { type Entered, type RequestWait, Place, type WaiterLease } from "./place.ts";
import type { WaitQueue } from "./wait-queue.ts";
import type { QueueStatus, Waiter } from "./waiter.ts";
import { storeRefusal } from "../refusals.ts";

export interface AcquireRequest {
  readonly value: Uint8Array;
  /**
   * The client's lease, or the TTL of a new one. With the client's lease, a repeated request finds the same waiter. A
   * new lease is renewed during the wait, and ends if the waiter does not become first in time.
   */
  readonly lease: WaiterLease;
  /** How long to wait. With 0, no waiter is added if others are in the queue. */
  readonly waitMs: number;
  /** Aborted when the client disconnects. */
  readonly signal?: AbortSignal;
  /** Keeps work alive that continues after the response. */
  readonly background: (work: Promise<unknown>) => void;
}

export type Acquired =
  | { readonly held: true; readonly waiter: Waiter; readonly revision: number; readonly position: Position }
  | {
      readonly held: false;
      /** The waiter, if it stays in the queue. */
      readonly waiter: Waiter | undefined;
      /** The number of earlier waiters. */
      readonly ahead: number;
      readonly position: Position;
    };

const foreignKeyPauseMs = 1000;

/**
 * Throws `lease_not_found` if the lease is unknown or expires while waiting, and an `ApiError` if the store does not respond.
 * If the client has disconnected, the waiter is removed at once instead of when its lease expires.
 */
export function acquire(queue: WaitQueue, request: AcquireRequest): Promise<Acquired> {
  const acquiring = tryOrWait(queue, request);
  // If the client disconnects, the platform would end this work before it has removed the waiter. So the work is
  // registered to continue in the background.
  request.background(acquiring.catch(() => undefined));
  return acquiring;
}

async function tryOrWait(queue: WaitQueue, request: AcquireRequest): Promise<Acquired> {
  const { value, lease, background, signal = new AbortController().signal } = request;
  const isOwn = typeof lease === "object";
  for (let { waitMs } = request; ;) {
    // As in etcd, the key ends with the lease's id in hexadecimal digits.
    const key = queue.keyOf(isOwn ? newWaiterId() : BigInt(lease).toString(16));
    const place = new Place({ queue, key, lease, slots: 1, stays: !isOwn, reconnects: false, signal, background });
    // A late attempt of the put can arrive after the waiter was removed, and create its key again. If the request has
    // its own lease, that key expires with it, so the put may be sent twice. With the client's lease the key could stay
    // for ever, so the put needs an idempotency key.
    const repetition = isOwn ? { harmless: true } : { idempotencyKey: `waiter ${crypto.randomUUID()}` };
    const entered = await place.enter(value, { alone: waitMs === 0, repetition });
    const { waiter, isForeign, count, position } = entered;
    if (waiter !== undefined) {
      const queueStatus = (await refresh(queue, waiter, entered)) ? await place.queueStatusAfter(entered) : undefined;
      // The waiter is gone, so it can be added again.
      if (queueStatus?.waiter === undefined) continue;
      if (queueStatus.ahead === 0) await place.finish(waiter, queueStatus);
      if (queueStatus.ahead === 0 || waitMs === 0) return acquiredOf(queueStatus);
      const last = await place.wait(
        waiter,
        waitMs,
        isOwn ? waitOfRequest(queue, waiter, lease.ttlMs, queueStatus) : undefined,
      );
      if (last === undefined) throw leaseEnded();
      return acquiredOf(isOwn && last.ahead > 0 ? { ...last, waiter: undefined } : last);
    }
    // The queue was not empty, so no put has checked the client's lease. If that lease has ended, the client must learn
    // it, or it would try again for ever.
    if (!isForeign && !isOwn && (await hasEnded(queue.store, lease))) throw leaseEnded();
    if (!isForeign || waitMs === 0 || signal.aborted) return { held: false, waiter, ahead: count, position };
    // The waiter's key exists with another lease. A restore can cause that, if a lease in the restored group had the
    // same id. That key must expire before this client can enter.
    const pausedMs = Math.min(waitMs, foreignKeyPauseMs);
    await pause(pausedMs);
    waitMs -= pausedMs;
  }
}

/** Gives an existing waiter the value of this request. Returns false if the waiter is gone. */
async function refresh(queue: WaitQueue, waiter: Waiter, entered: Entered): Promise<boolean> {
  if (entered.mayBeOutdated && (await queue.find({ token: waiter.token })) === undefined) return false;
  if (!entered.hasOtherValue) return true;
  const { txn } = await queue.change(waiter, waiter.value, { idempotencyKey: `value ${crypto.randomUUID()}` });
  return txn.succeeded;
}

function waitOfRequest(queue: WaitQueue, waiter: Waiter, ttlMs: number, entered: QueueStatus): RequestWait {
  const end = new AbortController();
  const lease = new RequestLease(queue, waiter, ttlMs, (denial) => end.abort(denial ?? leaseEnded()));
  return { lease, ended: end.signal, entered };
}

function acquiredOf({ waiter, ahead, revision, position }: QueueStatus): Acquired {
  const isFirst = waiter !== undefined && ahead === 0;
  return isFirst ? { held: true, waiter, revision, position } : { held: false, waiter, ahead, position };
}

/** Returns false if the lookup fails. The caller then reports that earlier waiters hold the lock. */
async function hasEnded(store: StoreClient, id: LeaseId): Promise<boolean> {
  const found = await store.query("lease", { kind: "lease", id, withKeys: false }).catch(() => undefined);
  return found?.lease === null;
}

/** The waiter has ended with its lease, so nothing is left of the request. */
function leaseEnded(): ApiError {
  return storeRefusal({ reason: "lease_not_found" }, { isConclusive: true });
}
