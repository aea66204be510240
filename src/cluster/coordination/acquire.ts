/** Takes and renews places in the queue of a lock or an election. */

import { equalBytes } from "../../bytes/compare.ts";
import type { LeaseId } from "../../kv/model.ts";
import { type ApiError, hasCode, storeRefusal } from "../errors.ts";
import type { Position } from "../routing/node-call.ts";
import type { Repetition, StoreClient } from "../store/store.ts";
import type { EnterResult, PlaceId, QueuePlace, WaitQueue } from "./wait-queue.ts";
import { hexOfLease } from "../store/lease-id.ts";
import { untilFirst } from "./turn.ts";

/**
 * An existing lease, or the TTL of a new one. A place lasts as long as its lease. With an existing lease, a repeated request
 * finds the same place. A new lease is renewed while the place waits, and ends if the place does not become first in time.
 */
export type PlaceLease = LeaseId | { readonly ttlMs: number };

export interface AcquireRequest {
  readonly value: Uint8Array;
  readonly lease: PlaceLease;
  /** How long to wait. With 0, no place is taken if others are in the queue. */
  readonly waitMs: number;
  /** Aborted when the client disconnects. */
  readonly signal?: AbortSignal;
  /** Keeps work alive that continues after the response. */
  background(work: Promise<unknown>): void;
}

export type Acquired =
  | { readonly held: true; readonly place: QueuePlace; readonly revision: number; readonly position: Position }
  | {
      readonly held: false;
      /** The place, if it stays in the queue. */
      readonly place: QueuePlace | undefined;
      /** The number of earlier places. */
      readonly ahead: number;
      readonly position: Position;
    };

/** How often a lease is renewed within its TTL. */
const renewals = 3;
const timeIsOver = new Error("the wait has timed out");

/**
 * Throws `lease_not_found` if the lease is unknown or expires while waiting, and an `ApiError` if the store does not respond.
 * If the client has disconnected, the place is left at once instead of when its lease expires.
 */
export function acquire(places: WaitQueue, request: AcquireRequest): Promise<Acquired> {
  const acquiring = tryOrWait(places, request).then((acquired) => {
    const isAbandoned = request.signal?.aborted === true && typeof request.lease === "object";
    if (acquired.held && isAbandoned) request.background(places.leave(acquired.place).catch(() => undefined));
    return acquired;
  });
  // The platform ends the work of a client that has disconnected, even before it could leave the place.
  request.background(acquiring.catch(() => undefined));
  return acquiring;
}

async function tryOrWait(places: WaitQueue, request: AcquireRequest): Promise<Acquired> {
  const { value, lease, waitMs } = request;
  for (;;) {
    const key = places.keyOf(typeof lease === "object" ? crypto.randomUUID() : hexOfLease(lease));
    const entered = await places.enter({ key, value, lease }, waitMs === 0, repetitionOf(request));
    const { place, count, position } = entered;
    if (place === undefined) {
      await checkLease(places.store, lease);
      return { held: false, place, ahead: count, position };
    }
    const acquired = await settle(places, { ...entered, place }, request);
    if (acquired !== undefined) return acquired;
  }
}

/** Others are ahead. With a lease that has ended, the client would try again for ever. */
async function checkLease(store: StoreClient, id: PlaceLease): Promise<void> {
  if (typeof id === "object") return;
  // Without an answer, the others are still the reason.
  const found = await store.query("lease", { kind: "lease", id, withKeys: false }).catch(() => undefined);
  if (found?.lease === null) throw leaseEnded();
}

/** Returns the outcome for an existing place. Undefined if the place is gone, so that it can be taken again. */
async function settle(
  places: WaitQueue,
  { place, count, isNew, revision, position }: EnterResult & { readonly place: QueuePlace },
  request: AcquireRequest,
): Promise<Acquired | undefined> {
  if (!(await hasValue(places, place, request.value))) return undefined;
  if (count === 1) return { held: true, place, revision, position };
  if (request.waitMs === 0) return await checkFirst(places, place);
  // An earlier place may be the first one by now, however many others there are.
  const ahead = isNew ? count - 1 : 1;
  return await awaitTurn(places, { held: false, place, ahead, position }, request);
}

/**
 * A key with its own new lease may be sent twice: if a late attempt arrives after the place was left, its key expires with that
 * lease. With an existing lease the key could stay for ever, so it needs an idempotency key.
 */
function repetitionOf({ lease }: AcquireRequest): Repetition {
  return typeof lease === "object" ? { harmless: true } : { idempotencyKey: `place ${crypto.randomUUID()}` };
}

/** Gives an existing place the value of this request. Returns false if the place is gone. */
async function hasValue(places: WaitQueue, place: QueuePlace, value: Uint8Array): Promise<boolean> {
  if (equalBytes(value, place.value)) return true;
  const { txn } = await places.change(place, value, { idempotencyKey: `value ${crypto.randomUUID()}` });
  return txn.succeeded;
}

/** Checks whether a place is first now. Undefined if the place is gone. */
async function checkFirst(places: WaitQueue, place: QueuePlace): Promise<Acquired | undefined> {
  const { place: present, ahead, revision, position } = await places.rank(place.token);
  if (present === undefined) return undefined;
  return ahead === 0 ? { held: true, place, revision, position } : { held: false, place, ahead, position };
}

async function awaitTurn(
  places: WaitQueue,
  entered: Acquired & { readonly held: false; readonly place: QueuePlace },
  request: AcquireRequest,
): Promise<Acquired> {
  const [{ store }, { place, ahead }] = [places, entered];
  const isOwn = typeof request.lease === "object";
  const over = new AbortController();
  const timer = setTimeout(() => over.abort(timeIsOver), request.waitMs);
  const signals = request.signal === undefined ? [over.signal] : [over.signal, request.signal];
  const stopRenewing = keepRenewing(store, place, request.lease, () => over.abort(leaseEnded()));
  let isKept = !isOwn;
  // The client gives up its place in any case, and a busy group should not hear from it again.
  const asEntered = (error: unknown): Acquired => {
    if (isOwn && hasCode(error, "overloaded")) return entered;
    throw error;
  };
  try {
    const patient = places.withTimeout(Math.max(store.target.timeoutMs, request.waitMs));
    const acquired = await untilFirst(patient, place, ahead, AbortSignal.any(signals)).then(
      (turn): Acquired | undefined => turn && { held: true, place, revision: turn.revision, position: turn.position },
      async (error: unknown) => {
        if (error !== timeIsOver && request.signal?.aborted !== true) throw error;
        // The place may have become first just before the deadline.
        return await checkFirst(places, place).catch(asEntered);
      },
    );
    if (acquired === undefined) throw leaseEnded();
    if (isOwn && acquired.held && !(await isRenewed(store, place))) throw leaseEnded();
    if (acquired.held) isKept = true;
    return acquired.held || isKept ? acquired : { ...acquired, place: undefined };
  } finally {
    clearTimeout(timer);
    stopRenewing();
    if (!isKept) request.background(places.leave(place).catch(() => undefined));
  }
}

/** Renews a place's own lease while it waits. A client that uses an existing lease renews that itself. */
function keepRenewing(store: StoreClient, place: QueuePlace, lease: PlaceLease, onEnd: () => void): () => void {
  if (typeof lease !== "object") return () => undefined;
  const renewOnce = async (): Promise<void> => {
    // Leases do not expire without a leader, so there is time to try again.
    const isAlive = await isRenewed(store, place).catch(() => true);
    if (!isAlive) onEnd();
  };
  const timer = setInterval(() => void renewOnce(), lease.ttlMs / renewals);
  return () => clearInterval(timer);
}

async function isRenewed(store: StoreClient, { lease }: QueuePlace): Promise<boolean> {
  const { ttlsMs } = await store.keepAlive([lease]);
  return ttlsMs[0] !== null;
}

/** The place has ended with its lease, so nothing is left of the request. */
function leaseEnded(): ApiError {
  return storeRefusal({ reason: "lease_not_found" }, { isConclusive: true });
}

export interface Renewed {
  readonly place: QueuePlace;
  readonly ttlMs: number;
  /** The number of earlier places. 0 for the first place. */
  readonly ahead: number;
  readonly position: Position;
}

/** Renews the lease of a place, and returns its rank. Undefined if the place is gone. */
export async function renew(places: WaitQueue, by: PlaceId): Promise<Renewed | undefined> {
  // The lease may have other keys, and a refused request must not extend their life.
  const found = await places.find(by);
  if (found === undefined) return undefined;
  const [ttlMs] = (await places.store.keepAlive([found.lease])).ttlsMs;
  if (ttlMs === undefined || ttlMs === null) return undefined;
  // If the place exists after the renewal, it existed throughout.
  const { place, ahead, position } = await places.rank(found.token);
  return place && { place, ttlMs, ahead, position };
}
