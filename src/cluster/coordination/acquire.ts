/** Adds and renews the waiters in the queue of a lock or an election. */

import { newWaiterId } from "../../kv/waiter-id.ts";
import { equalBytes } from "../../bytes/compare.ts";
import type { LeaseId } from "../../kv/model.ts";
import type { Slot } from "../../support/slots.ts";
import { pause } from "../../support/time.ts";
import { type ApiError, hasCode, storeRefusal } from "../base/errors.ts";
import type { Position } from "../routing/transport/node-call.ts";
import type { StoreClient } from "../store/store.ts";
import { enterWatch } from "../watch/store-watch.ts";
import { OwnLease } from "./own-lease.ts";
import { untilFirst } from "./turn.ts";
import type { Contender, EnterResult, Waiter, WaitQueue } from "./wait-queue.ts";

export interface AcquireRequest extends Contender {
  /** How long to wait. With 0, no waiter is added if others are in the queue. */
  readonly waitMs: number;
  /** Aborted when the client disconnects. */
  readonly signal?: AbortSignal;
  /** Keeps work alive that continues after the response. */
  background(work: Promise<unknown>): void;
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

class WaitTimeout extends Error {}

/**
 * Throws `lease_not_found` if the lease is unknown or expires while waiting, and an `ApiError` if the store does not respond.
 * If the client has disconnected, the waiter is removed at once instead of when its lease expires.
 */
export function acquire(queue: WaitQueue, request: AcquireRequest): Promise<Acquired> {
  const acquiring = tryOrWait(queue, request).then((acquired) => {
    const isAbandoned = request.signal?.aborted === true && typeof request.lease === "object";
    if (acquired.held && isAbandoned) request.background(queue.abandon(acquired.waiter));
    return acquired;
  });
  // The platform ends the work of a client that has disconnected, even before it could remove the waiter.
  request.background(acquiring.catch(() => undefined));
  return acquiring;
}

async function tryOrWait(queue: WaitQueue, request: AcquireRequest): Promise<Acquired> {
  const { lease } = request;
  for (let { waitMs } = request; ;) {
    // As in etcd, the key ends with the lease's id in hexadecimal digits.
    const key = queue.keyOf(typeof lease === "object" ? newWaiterId() : BigInt(lease).toString(16));
    // A key with its own new lease may be sent twice: if a late attempt arrives after the waiter was removed, its key expires with
    // that lease. With an existing lease the key could stay for ever, so it needs an idempotency key.
    const once = typeof lease === "object" ? { harmless: true } : { idempotencyKey: `waiter ${crypto.randomUUID()}` };
    const entered = await queue.enter(key, request, waitMs === 0, once);
    const { waiter, count, position } = entered;
    if (waiter === undefined) {
      // With a lease that has ended, the client would try again for ever.
      if (typeof lease !== "object" && (await hasEnded(queue.store, lease))) throw leaseEnded();
      return { held: false, waiter, ahead: count, position };
    }
    if (typeof lease === "object" || BigInt(waiter.lease) === BigInt(lease)) {
      const acquired = await settle(queue, { ...entered, waiter }, { ...request, waitMs });
      if (acquired !== undefined) return acquired;
      continue;
    }
    // A restore can bring the key of a lease that had the same id in another group. It must end before this client can enter.
    if (waitMs === 0 || request.signal?.aborted) return { held: false, waiter: undefined, ahead: count, position };
    const pausedMs = Math.min(waitMs, foreignKeyPauseMs);
    await pause(pausedMs);
    waitMs -= pausedMs;
  }
}

/** False without an answer: the others that are ahead are then still the reason. */
async function hasEnded(store: StoreClient, id: LeaseId): Promise<boolean> {
  const found = await store.query("lease", { kind: "lease", id, withKeys: false }).catch(() => undefined);
  return found?.lease === null;
}

/** Returns the outcome for an existing waiter. Undefined if the waiter is gone, so that it can be added again. */
async function settle(
  queue: WaitQueue,
  { waiter, hasOtherValue, count, isNew, mayBeOutdated, revision, position }: EnterResult & { readonly waiter: Waiter },
  request: AcquireRequest,
): Promise<Acquired | undefined> {
  if (mayBeOutdated && (await queue.find({ token: waiter.token })) === undefined) return undefined;
  // An existing waiter gets the value of this request.
  if (hasOtherValue) {
    const { txn } = await queue.change(waiter, request.value, { idempotencyKey: `value ${crypto.randomUUID()}` });
    if (!txn.succeeded) return undefined;
  }
  if (count === 1) return { held: true, waiter, revision, position };
  const last = { held: false, waiter, ahead: count - 1, position } as const;
  const ranked = isNew && request.waitMs > 0 ? last : await checkFirst(queue, waiter);
  return ranked?.held === false && request.waitMs > 0 ? await awaitTurn(queue, { ...ranked, waiter }, request) : ranked;
}

/** Checks whether a waiter is first now. Undefined if the waiter is gone. */
async function checkFirst(queue: WaitQueue, waiter: Waiter): Promise<Acquired | undefined> {
  const { waiter: present, before, ahead, revision, position } = await queue.rank(waiter.token);
  // A waiter that shares its token needs one of its own.
  if (before[0]?.token === waiter.token) return await queue.leave(waiter).then(() => undefined);
  if (present === undefined || !equalBytes(present.key, waiter.key)) return undefined;
  return ahead === 0 ? { held: true, waiter, revision, position } : { held: false, waiter, ahead, position };
}

async function awaitTurn(
  queue: WaitQueue,
  entered: Acquired & { readonly held: false; readonly waiter: Waiter },
  request: AcquireRequest,
): Promise<Acquired> {
  const [{ store }, { waiter }] = [queue, entered];
  const isOwn = typeof request.lease === "object";
  const over = new AbortController();
  const timer = setTimeout(() => over.abort(new WaitTimeout("the wait has timed out")), request.waitMs);
  const signals = request.signal === undefined ? [over.signal] : [over.signal, request.signal];
  const onEnd = (denial?: unknown): void => over.abort(denial ?? leaseEnded());
  const own = isOwn ? new OwnLease(queue, waiter, request.lease.ttlMs, onEnd) : undefined;
  let isKept = !isOwn;
  const end = { hasLeft: false };
  // The client leaves the queue in any case, and a busy group should not hear from it again.
  const asEntered = (error: unknown): Acquired => {
    if (isOwn && hasCode(error, "overloaded")) return entered;
    throw error;
  };
  let slot: Slot | undefined;
  try {
    slot = enterWatch(store.target, queue.span);
    store.target.memory?.leaveRequests?.();
    const patient = queue.withTimeout(Math.max(store.target.timeoutMs, request.waitMs));
    const lease = { isFresh: false };
    const acquired = await untilFirst(patient, waiter, own, AbortSignal.any(signals)).then(
      (turn): Acquired | undefined => {
        lease.isFresh = turn?.isFresh === true;
        return turn && { held: true, waiter, revision: turn.revision, position: turn.position };
      },
      async (error: unknown) => {
        if (!(error instanceof WaitTimeout) && request.signal?.aborted !== true) throw error;
        // The waiter may have become first just before the deadline.
        if (!isOwn || request.signal?.aborted === true) return await checkFirst(queue, waiter).catch(asEntered);
        return await queue.giveUp(waiter, 1).then((standing): Acquired => {
          end.hasLeft = standing.waiter === undefined;
          return end.hasLeft ? { ...standing, held: false } : { ...standing, held: true, waiter };
        }, asEntered);
      },
    );
    if (acquired === undefined) throw leaseEnded();
    if (!lease.isFresh && acquired.held && (await own?.renew()) === false) throw leaseEnded();
    if (acquired.held) isKept = true;
    return acquired.held || isKept ? acquired : { ...acquired, waiter: undefined };
  } finally {
    clearTimeout(timer);
    own?.stop();
    const lastStep = isKept ? own?.dropMargin() : end.hasLeft ? undefined : queue.abandon(waiter);
    if (lastStep === undefined) slot?.release();
    else request.background(lastStep.finally(() => slot?.release()));
  }
}

/** The waiter has ended with its lease, so nothing is left of the request. */
function leaseEnded(): ApiError {
  return storeRefusal({ reason: "lease_not_found" }, { isConclusive: true });
}
