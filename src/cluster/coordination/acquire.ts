/** Adds and renews the waiters in the queue of a lock or an election. */

import { equalBytes } from "../../bytes/compare.ts";
import type { LeaseId } from "../../kv/model.ts";
import { type ApiError, hasCode, storeRefusal } from "../errors.ts";
import type { Position } from "../routing/node-call.ts";
import type { Repetition, StoreClient } from "../store/store.ts";
import type { EnterResult, WaiterId, Waiter, WaitQueue } from "./wait-queue.ts";
import { hexOfLease } from "../store/lease-id.ts";
import { untilFirst } from "./turn.ts";

/**
 * An existing lease, or the TTL of a new one. A waiter lasts as long as its lease. With an existing lease, a repeated request
 * finds the same waiter. A new lease is renewed meanwhile, and ends if the waiter does not become first in time.
 */
export type WaiterLease = LeaseId | { readonly ttlMs: number };

export interface AcquireRequest {
  readonly value: Uint8Array;
  readonly lease: WaiterLease;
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

/** How often a lease is renewed within its TTL. */
const renewals = 3;
const timeIsOver = new Error("the wait has timed out");

/**
 * Throws `lease_not_found` if the lease is unknown or expires while waiting, and an `ApiError` if the store does not respond.
 * If the client has disconnected, the waiter is removed at once instead of when its lease expires.
 */
export function acquire(queue: WaitQueue, request: AcquireRequest): Promise<Acquired> {
  const acquiring = tryOrWait(queue, request).then((acquired) => {
    const isAbandoned = request.signal?.aborted === true && typeof request.lease === "object";
    if (acquired.held && isAbandoned) request.background(queue.leave(acquired.waiter).catch(() => undefined));
    return acquired;
  });
  // The platform ends the work of a client that has disconnected, even before it could remove the waiter.
  request.background(acquiring.catch(() => undefined));
  return acquiring;
}

async function tryOrWait(queue: WaitQueue, request: AcquireRequest): Promise<Acquired> {
  const { value, lease, waitMs } = request;
  for (;;) {
    const key = queue.keyOf(typeof lease === "object" ? crypto.randomUUID() : hexOfLease(lease));
    const entered = await queue.enter({ key, value, lease }, waitMs === 0, repetitionOf(request));
    const { waiter, count, position } = entered;
    if (waiter === undefined) {
      await checkLease(queue.store, lease);
      return { held: false, waiter, ahead: count, position };
    }
    const acquired = await settle(queue, { ...entered, waiter }, request);
    if (acquired !== undefined) return acquired;
  }
}

/** Others are ahead. With a lease that has ended, the client would try again for ever. */
async function checkLease(store: StoreClient, id: WaiterLease): Promise<void> {
  if (typeof id === "object") return;
  // Without an answer, the others are still the reason.
  const found = await store.query("lease", { kind: "lease", id, withKeys: false }).catch(() => undefined);
  if (found?.lease === null) throw leaseEnded();
}

/** Returns the outcome for an existing waiter. Undefined if the waiter is gone, so that it can be added again. */
async function settle(
  queue: WaitQueue,
  { waiter, count, isNew, revision, position }: EnterResult & { readonly waiter: Waiter },
  request: AcquireRequest,
): Promise<Acquired | undefined> {
  if (!(await hasValue(queue, waiter, request.value))) return undefined;
  if (count === 1) return { held: true, waiter, revision, position };
  if (request.waitMs === 0) return await checkFirst(queue, waiter);
  // An earlier waiter may be the first one by now, however many others there are.
  const ahead = isNew ? count - 1 : 1;
  return await awaitTurn(queue, { held: false, waiter, ahead, position }, request);
}

/**
 * A key with its own new lease may be sent twice: if a late attempt arrives after the waiter was removed, its key expires with that
 * lease. With an existing lease the key could stay for ever, so it needs an idempotency key.
 */
function repetitionOf({ lease }: AcquireRequest): Repetition {
  return typeof lease === "object" ? { harmless: true } : { idempotencyKey: `waiter ${crypto.randomUUID()}` };
}

/** Gives an existing waiter the value of this request. Returns false if the waiter is gone. */
async function hasValue(queue: WaitQueue, waiter: Waiter, value: Uint8Array): Promise<boolean> {
  if (equalBytes(value, waiter.value)) return true;
  const { txn } = await queue.change(waiter, value, { idempotencyKey: `value ${crypto.randomUUID()}` });
  return txn.succeeded;
}

/** Checks whether a waiter is first now. Undefined if the waiter is gone. */
async function checkFirst(queue: WaitQueue, waiter: Waiter): Promise<Acquired | undefined> {
  const { waiter: present, ahead, revision, position } = await queue.rank(waiter.token);
  if (present === undefined) return undefined;
  return ahead === 0 ? { held: true, waiter, revision, position } : { held: false, waiter, ahead, position };
}

async function awaitTurn(
  queue: WaitQueue,
  entered: Acquired & { readonly held: false; readonly waiter: Waiter },
  request: AcquireRequest,
): Promise<Acquired> {
  const [{ store }, { waiter, ahead }] = [queue, entered];
  const isOwn = typeof request.lease === "object";
  const over = new AbortController();
  const timer = setTimeout(() => over.abort(timeIsOver), request.waitMs);
  const signals = request.signal === undefined ? [over.signal] : [over.signal, request.signal];
  const stopRenewing = keepRenewing(store, waiter, request.lease, () => over.abort(leaseEnded()));
  let isKept = !isOwn;
  // The client leaves the queue in any case, and a busy group should not hear from it again.
  const asEntered = (error: unknown): Acquired => {
    if (isOwn && hasCode(error, "overloaded")) return entered;
    throw error;
  };
  try {
    const patient = queue.withTimeout(Math.max(store.target.timeoutMs, request.waitMs));
    const acquired = await untilFirst(patient, waiter, ahead, AbortSignal.any(signals)).then(
      (turn): Acquired | undefined => turn && { held: true, waiter, revision: turn.revision, position: turn.position },
      async (error: unknown) => {
        if (error !== timeIsOver && request.signal?.aborted !== true) throw error;
        // The waiter may have become first just before the deadline.
        return await checkFirst(queue, waiter).catch(asEntered);
      },
    );
    if (acquired === undefined) throw leaseEnded();
    if (isOwn && acquired.held && !(await isRenewed(store, waiter))) throw leaseEnded();
    if (acquired.held) isKept = true;
    return acquired.held || isKept ? acquired : { ...acquired, waiter: undefined };
  } finally {
    clearTimeout(timer);
    stopRenewing();
    if (!isKept) request.background(queue.leave(waiter).catch(() => undefined));
  }
}

/** Renews a waiter's own lease while it waits. A client that uses an existing lease renews that itself. */
function keepRenewing(store: StoreClient, waiter: Waiter, lease: WaiterLease, onEnd: () => void): () => void {
  if (typeof lease !== "object") return () => undefined;
  const renewOnce = async (): Promise<void> => {
    // Leases do not expire without a leader, so there is time to try again.
    const isAlive = await isRenewed(store, waiter).catch(() => true);
    if (!isAlive) onEnd();
  };
  const timer = setInterval(() => void renewOnce(), lease.ttlMs / renewals);
  return () => clearInterval(timer);
}

async function isRenewed(store: StoreClient, { lease }: Waiter): Promise<boolean> {
  const { ttlsMs } = await store.keepAlive([lease]);
  return ttlsMs[0] !== null;
}

/** The waiter has ended with its lease, so nothing is left of the request. */
function leaseEnded(): ApiError {
  return storeRefusal({ reason: "lease_not_found" }, { isConclusive: true });
}

export interface Renewed {
  readonly waiter: Waiter;
  readonly ttlMs: number;
  /** The number of earlier waiters. 0 for the first waiter. */
  readonly ahead: number;
  readonly position: Position;
}

/** Renews the lease of a waiter, and returns its rank. Undefined if the waiter is gone. */
export async function renew(queue: WaitQueue, by: WaiterId): Promise<Renewed | undefined> {
  // The lease may have other keys, and a refused request must not extend their life.
  const found = await queue.find(by);
  if (found === undefined) return undefined;
  const [ttlMs] = (await queue.store.keepAlive([found.lease])).ttlsMs;
  if (ttlMs === undefined || ttlMs === null) return undefined;
  // If the waiter exists after the renewal, it existed throughout.
  const { waiter, ahead, position } = await queue.rank(found.token);
  return waiter && { waiter, ttlMs, ahead, position };
}
