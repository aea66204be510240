/** etcd's Lease service. */

import { mapList } from "../../../support/bytes/lazy-list.ts";
import { maxTtlMs } from "../../model/limits.ts";
import type { LeaseId } from "../../model/model.ts";
import { requestBytes } from "../../../support/memory/memory.ts";
import { type Call, header } from "../call.ts";
import type { Send } from "../method.ts";
import type {
  leaseGrantRequest,
  leaseGrantResponse,
  leaseKeepAliveResponse,
  leaseLeasesResponse,
  leaseRequest,
  leaseTimeToLiveRequest,
  leaseTimeToLiveResponse,
  ResponseHeader,
} from "../messages.ts";
import { toLease } from "../operations.ts";
import type { Received, Sent } from "../schema.ts";
import { StatusError } from "../status.ts";
import { batchesOf } from "./read-ahead.ts";

/** etcd's minimum TTL with its default timeouts. Shorter TTLs are raised to it. */
const minTtlSeconds = 2n;
const maxTtlSeconds = BigInt(maxTtlMs / 1000);

type GrantRequest = Received<typeof leaseGrantRequest>;
type Request = Received<typeof leaseRequest>;

export async function grant(call: Call, request: GrantRequest): Promise<Sent<typeof leaseGrantResponse>> {
  if (request.TTL > maxTtlSeconds) throw new StatusError("outOfRange", "etcdserver: too large lease TTL");
  const seconds = request.TTL < minTtlSeconds ? minTtlSeconds : request.TTL;
  const outcome = await call.store.grantLease(toLease(request.ID), Number(seconds) * 1000);
  return { header: header(call, outcome), ID: outcome.id, TTL: wholeSeconds(outcome.ttlMs) };
}

export async function revoke(call: Call, request: Request): Promise<{ readonly header: ResponseHeader }> {
  return { header: header(call, await call.store.revokeLease(toLease(request.ID))) };
}

/** The most renewals in one command. */
const maxRenewals = 1000;
/** The memory of one renewal: as a request, in its command, and as a response. */
const renewalBytes = 512;
/**
 * The most concurrent renewals for a caller that may write only some keys. The check of its rights needs two reads for
 * each lease, and a node accepts at least 128 reads at a time.
 */
const maxCheckedRenewals = 50;

/**
 * Sends one response for each request, in their order. The response for an unknown lease has no TTL. A client renews
 * all its leases on one stream, and with a round trip for each, the last ones would expire. So the waiting requests are
 * renewed together.
 */
export async function keepAlive(
  call: Call,
  requests: AsyncIterable<Request>,
  send: Send<Sent<typeof leaseKeepAliveResponse>>,
): Promise<void> {
  const isChecked = (call.target.access?.writes ?? null) !== null;
  const checkBytes = requestBytes + (call.target.access?.memory?.callBytes ?? 0);
  const bytesOf = (count: number): number =>
    renewalBytes * count + (isChecked ? checkBytes * Math.min(count, maxCheckedRenewals) : 0);
  for await (const batch of batchesOf(requests, maxRenewals, bytesOf)) {
    const ids = batch.map(({ ID }) => toLease(ID));
    for await (const response of isChecked ? renewEach(call, ids) : await renew(call, ids)) await send(response);
  }
}

type Renewal = Sent<typeof leaseKeepAliveResponse>;

/**
 * Renews each lease with a command of its own, because a shared command would be refused as a whole if the caller may
 * not renew one of its leases. Repeated renewals of one lease share its command.
 */
async function* renewEach(call: Call, ids: readonly LeaseId[]): AsyncGenerator<Renewal> {
  const unsent = [...new Set(ids)];
  const settled = new Map<LeaseId, PromiseSettledResult<Renewal[]> | undefined>();
  for (const id of ids) {
    const next = settled.has(id) ? [] : unsent.splice(0, maxCheckedRenewals);
    const results = await Promise.allSettled(next.map((one) => renew(call, [one])));
    for (const [at, one] of next.entries()) settled.set(one, results[at]);
    const result = settled.get(id);
    if (result?.status === "rejected") throw result.reason;
    yield* result?.value ?? [];
  }
}

async function renew(call: Call, ids: readonly LeaseId[]): Promise<Renewal[]> {
  const outcome = await call.store.keepAlive(ids);
  return ids.map((ID, at) => {
    const ttlMs = outcome.ttlsMs[at] ?? null;
    return { header: header(call, outcome), ID, TTL: ttlMs === null ? undefined : wholeSeconds(ttlMs) };
  });
}

export async function timeToLive(
  call: Call,
  request: Received<typeof leaseTimeToLiveRequest>,
): Promise<Sent<typeof leaseTimeToLiveResponse>> {
  const id = toLease(request.ID);
  const found = await call.store.query("lease", { kind: "lease", id, withKeys: request.keys });
  const { lease, keys } = found;
  if (lease === null) return { header: header(call, found), ID: id, TTL: -1 };
  return {
    header: header(call, found),
    ID: id,
    // Rounded down, so that the lease lives at least as long as promised.
    TTL: Math.floor(lease.remainingMs / 1000),
    grantedTTL: wholeSeconds(lease.grantedTtlMs),
    keys,
  };
}

export async function leases(call: Call): Promise<Sent<typeof leaseLeasesResponse>> {
  const found = await call.store.query("leases", { kind: "leases" });
  return { header: header(call, found), leases: mapList(found.ids, (ID) => ({ ID })) };
}

/** Rounds down, because other APIs grant fractions of a second, but never to 0, which means expired. */
function wholeSeconds(ttlMs: number): number {
  return Math.max(1, Math.floor(ttlMs / 1000));
}
