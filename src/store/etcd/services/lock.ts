/** etcd's Lock service. */

import { maxKeyBytes } from "../../model/limits.ts";
import { acquire, type Acquired } from "../../service/coordination/acquire.ts";
import { WaitQueue } from "../../service/coordination/wait-queue.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { type Call, header } from "../call.ts";
import type { lockRequest, lockResponse, unlockRequest, ResponseHeader } from "../messages.ts";
import { toLease } from "../operations.ts";
import type { Received, Sent } from "../schema.ts";
import { invalidArgument, StatusError } from "../status.ts";

/** The TTL of the lease that a request without one gets. */
const ownTtlMs = 60_000;
/**
 * etcd's clients wait until they hold the lock or disconnect. So the wait has the longest delay that a timer can have.
 */
const forEverMs = 2 ** 31 - 1;

/** Resolves when the caller holds the lock. The response contains its key. */
export async function lock(call: Call, request: Received<typeof lockRequest>): Promise<Sent<typeof lockResponse>> {
  const { waiter, ...acquired } = await awaitAdmission(call, request, new Uint8Array(0));
  return { header: header(call, acquired), key: waiter.key };
}

/** Also succeeds if the key is already gone. */
export async function unlock(
  call: Call,
  { key }: Received<typeof unlockRequest>,
): Promise<{ readonly header: ResponseHeader }> {
  if (key.length === 0) throw new StatusError("unknown", "etcdserver: key is not provided");
  const queue = new WaitQueue(call.store, key);
  const rank = await queue.named(key);
  const [waiter] = rank.waiters;
  return { header: header(call, waiter === undefined ? rank : await queue.leave(waiter)) };
}

/** Waits until the caller is first in the queue for a name. */
export async function awaitAdmission(
  call: Call,
  { name, lease }: { readonly name: Uint8Array; readonly lease: bigint },
  value: Uint8Array,
): Promise<Extract<Acquired, { held: true }>> {
  // The key consists of the name, a slash, and 16 digits of the lease or a UUID.
  if (name.length > maxKeyBytes - 40) throw invalidArgument("etcdserver: request is too large");
  const { store, signal, background } = call;
  const waiterLease = lease === 0n ? { ttlMs: ownTtlMs } : toLease(lease);
  const request = { value, lease: waiterLease, waitMs: forEverMs, signal, background };
  const acquired = await acquire(new WaitQueue(store, name), request).catch(leaseUnknown);
  if (acquired.held) return acquired;
  throw new StatusError("unknown", "context canceled");
}

/** In these services etcd returns this error with the code "unknown". */
function leaseUnknown(error: unknown): never {
  if (!(error instanceof ApiError) || error.code !== "lease_not_found") throw error;
  throw new StatusError("unknown", "etcdserver: requested lease not found");
}
