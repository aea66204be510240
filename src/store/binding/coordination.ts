/** Leases, locks and elections for other Workers. */

import { parseTtlMs } from "../../support/time/duration.ts";
import { acquire } from "../service/coordination/acquire.ts";
import type { WaiterLease } from "../service/coordination/place.ts";
import { checkedName, storedName, WaitQueue } from "../service/coordination/wait-queue.ts";
import type { Waiter, WaiterId } from "../service/coordination/waiter.ts";
import { ApiError } from "../../group/base/errors.ts";
import { Fields } from "../http/body/json-fields.ts";
import { parseLease } from "../http/parse.ts";
import type { StoreClient } from "../service/store.ts";
import { type LeaseId, noLease } from "../model/model.ts";
import { maxTtlMs } from "../model/limits.ts";
import { textFromUtf8 } from "./entries.ts";
import type { Bytes, Held, Holder, HoldOptions, PlaceName } from "./types.ts";
import { valueFrom } from "./bytes.ts";
import { argumentFields, callerWording, withOptions } from "./rest-names.ts";
import { storeRefusal } from "../service/refusals.ts";

export type QueueKind = "locks" | "elections";

const defaultTtlMs = 60_000;
const minTtlMs = 1000;
/** The longest wait for a lock or an election. The platform may end an invocation that waits longer. */
const maxWaitMs = 10 * 60 * 1000;
const nothing = new Uint8Array(0);

export async function grantLease(
  store: StoreClient,
  ttlMs: number,
  options: { readonly id?: string },
): Promise<{ id: string; ttlMs: number }> {
  const fields = argumentFields(withOptions(options, { ttlMs }), ["id", "ttl"]);
  const chosen = leaseIn(fields, "id");
  const lifeMs = ttlIn(fields) ?? fields.refuse("ttl", "is required");
  const granted = await store.grantLease(chosen ?? noLease, lifeMs);
  return { id: granted.id, ttlMs: granted.ttlMs };
}

export async function keepAlive(store: StoreClient, lease: string): Promise<number> {
  const { ttlsMs, position } = await store.keepAlive([leaseOf(lease)]);
  const [ttlMs] = ttlsMs;
  if (ttlMs === undefined || ttlMs === null) throw storeRefusal({ reason: "lease_not_found" }, { position });
  return ttlMs;
}

export async function revokeLease(store: StoreClient, lease: string): Promise<void> {
  await store.revokeLease(leaseOf(lease));
}

export function queueOf(store: StoreClient, kind: QueueKind, name: string): WaitQueue {
  return new WaitQueue(store, storedName(kind, checkedName(name)));
}

export async function hold(
  store: StoreClient,
  kind: QueueKind,
  name: string,
  options: HoldOptions,
  background: (work: Promise<unknown>) => void,
): Promise<Held> {
  const fields = argumentFields(options, ["ttl", "lease", "wait_ms", "value"]);
  const waitMs = fields.number("wait_ms");
  if (waitMs > maxWaitMs) fields.refuse("wait_ms", `must be at most ${maxWaitMs}`);
  const value = fields.has("value") ? valueFrom(fields.value("value")) : nothing;
  const request = { value, lease: waiterLeaseIn(fields), waitMs, background };
  const acquired = await acquire(queueOf(store, kind, name), request);
  if (!acquired.held) return { held: false, ahead: acquired.ahead };
  const { token, lease, key } = acquired.waiter;
  return { held: true, token, lease, key: textFromUtf8(key) };
}

/** Returns the new time to live. */
export async function renewWaiter(
  store: StoreClient,
  kind: QueueKind,
  name: string,
  named: PlaceName,
): Promise<number> {
  const renewed = await queueOf(store, kind, name).renew(waiterIn(named));
  if (renewed === undefined) throw waiterNotFound(kind);
  return renewed.ttlMs;
}

export async function leaveQueue(
  store: StoreClient,
  kind: QueueKind,
  name: string,
  named: PlaceName,
): Promise<boolean> {
  return (await queueOf(store, kind, name).release(waiterIn(named))) !== undefined;
}

export async function proclaim(store: StoreClient, name: string, named: PlaceName, value: Bytes): Promise<void> {
  const bytes = valueFrom(value);
  const queue = queueOf(store, "elections", name);
  const waiter = await queue.find(waiterIn(named));
  const leads = waiter !== undefined && (await queue.rank(waiter.token)).ahead === 0;
  if (!leads || !(await queue.change(waiter, bytes, {})).txn.succeeded) throw waiterNotFound("elections");
}

export async function holder(store: StoreClient, kind: QueueKind, name: string): Promise<Holder | null> {
  const [first] = (await queueOf(store, kind, name).first()).waiters;
  return first === undefined ? null : holderOf(first);
}

export function holderOf({ token, lease, key, value }: Waiter): Holder {
  return { token, lease, key: textFromUtf8(key), value: value.slice() };
}

function waiterNotFound(kind: QueueKind): ApiError {
  return kind === "locks"
    ? new ApiError("lock_not_held", "This token or lease does not hold the lock.")
    : new ApiError("not_elected", "This token or lease does not lead the election.");
}

function waiterIn(named: PlaceName): WaiterId {
  const fields = argumentFields(named, ["token", "lease"]);
  const lease = leaseIn(fields, "lease");
  if (lease !== undefined && !fields.has("token")) return { lease };
  const token = fields.number("token");
  if (lease === undefined && token > 0) return { token };
  return fields.refuse("token", "or lease is required, but not both");
}

function waiterLeaseIn(fields: Fields): WaiterLease {
  const [lease, ttlMs] = [leaseIn(fields, "lease"), ttlIn(fields)];
  if (lease === undefined) return { ttlMs: ttlMs ?? defaultTtlMs };
  return ttlMs === undefined ? lease : fields.refuse("lease", "cannot be combined with ttlMs");
}

function leaseOf(lease: unknown): LeaseId {
  const fields = new Fields({ lease }, "", ["lease"], callerWording);
  return leaseIn(fields, "lease") ?? fields.refuse("lease", "is required");
}

function leaseIn(fields: Fields, name: string): LeaseId | undefined {
  const digits = fields.int64(name);
  if (digits === undefined) return undefined;
  return parseLease(digits) ?? fields.refuse(name, "must be a lease id: a 64-bit integer in decimal digits, not 0");
}

function ttlIn(fields: Fields): number | undefined {
  const text = fields.words("ttl");
  if (text === undefined) return undefined;
  const ttlMs = parseTtlMs(text);
  if (ttlMs !== undefined && ttlMs >= minTtlMs && ttlMs <= maxTtlMs) return ttlMs;
  return fields.refuse("ttl", `must be a whole number from ${minTtlMs} to ${maxTtlMs}`);
}
