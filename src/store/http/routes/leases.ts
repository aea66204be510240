/** `/leases`: times to live that several keys share. */

import { parseTtlMs } from "../../../support/time/duration.ts";
import { keyJson } from "../../model/item-json.ts";
import { maxTtlMs } from "../../model/limits.ts";
import { type LeaseId, noLease } from "../../model/model.ts";
import type { KeyAtRevision } from "../../model/query-model.ts";
import { apiNames, namesIn } from "../accepted.ts";
import type { ApiContext, GroupRequest } from "../group-request.ts";
import { closedStoreError, isLimitedToOnce } from "../../../group/base/maintenance.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { holdsClaim } from "../../service/coordination/running-once.ts";
import { readPastLeases, readTimeMs } from "../../service/past-lifetimes.ts";
import type { StoreClient } from "../../service/store.ts";
import { idempotencyKeyOf, idempotencyOf } from "../headers.ts";
import { type Parameters, refuseParameter } from "../parameters.ts";
import { parseCount, parseLease } from "../parse.ts";
import { jsonList, jsonResponse } from "../respond.ts";
import { resource } from "./resource.ts";
import { storeRefusal } from "../../service/refusals.ts";

const leaseRule = "must be a 64-bit integer in decimal digits, and not 0";
/** A shorter lease could expire before a renewal arrives from another continent. */
const minTtlMs = 1000;

export const leaseRoutes = [
  resource("/leases", { GET: listLeases, POST: { query: namesIn(apiNames.leaseGrant), handle: grantLease } }),
  resource("/leases/:id", {
    GET: { query: ["keys", "key", "revision"], handle: showLease },
    DELETE: { query: [...namesIn(apiNames.leaseRevoke), "key", "token"], handle: revokeLease },
  }),
  resource("/leases/:id/keepalive", { POST: { query: namesIn(apiNames.leaseKeepAlive), handle: keepAlive } }),
];

/** `ttl` is required. `id` selects an unused id. */
async function grantLease({ headers, store, parameters }: GroupRequest): Promise<Response> {
  const [ttlMs, id] = [leaseTtlMsOf(parameters), leaseIdOf(parameters, "id")];
  if (ttlMs === undefined) throw new ApiError("invalid_parameter", "ttl is required in the query, such as ?ttl=30s.");
  const granted = await store.grantLease(id ?? noLease, ttlMs, { idempotencyKey: idempotencyKeyOf(headers) });
  return jsonResponse(201, { id: granted.id, ttl_ms: granted.ttlMs, revision: granted.revision }, granted.position);
}

async function listLeases({ store }: GroupRequest): Promise<Response> {
  const { ids, revision, position } = await store.query("leases", { kind: "leases" });
  return jsonResponse(200, { leases: jsonList(ids, (id) => ({ id })), revision }, position);
}

/** `keys=true` adds the lease's keys. */
async function showLease({ c, store, parameters }: GroupRequest): Promise<Response> {
  const id = leaseInPath(c);
  const withKeys = parameters.flag("keys");
  const member = memberOf(parameters);
  const { lease: present, keys, revision, position } = await store.query("lease", { kind: "lease", id, withKeys });
  const lease = present ?? (member === null ? null : await pastLease(store, member));
  if (lease === null) throw storeRefusal({ reason: "lease_not_found" }, { position });
  const body = {
    id,
    granted_ttl_ms: lease.grantedTtlMs,
    remaining_ms: lease.remainingMs,
    ...(withKeys && { keys: jsonList(keys, keyJson) }),
    revision,
  };
  return jsonResponse(200, body, position);
}

/**
 * Reads the parameters `key` and `revision`, which name a key that had the lease, for `pastLease`. Null unless given.
 */
function memberOf(parameters: Parameters): KeyAtRevision | null {
  if (!parameters.has("key") && !parameters.has("revision")) return null;
  const [key, revision] = [parameters.firmBound("key"), parseCount(parameters.text("revision") ?? "") ?? 0];
  if (key === null || revision === 0) throw new ApiError("invalid_parameter", "Specify both key= and its revision=.");
  return { key, revision };
}

/**
 * Returns what would remain of the lease that a key had at a revision, although that lease has ended. Each write with a
 * TTL gives the key a new lease. If that happens many times a second, the lease that a distant caller has just read is
 * always gone when the caller asks for its remaining time.
 */
async function pastLease(
  store: StoreClient,
  member: KeyAtRevision,
): Promise<{ grantedTtlMs: number; remainingMs: number } | null> {
  const [[terms = null], nowMs] = await Promise.all([readPastLeases(store.ask, [member]), readTimeMs(store.ask, 0)]);
  return (
    terms && { grantedTtlMs: terms.ttlMs, remainingMs: Math.max(0, Math.min(terms.ttlMs, terms.expiresAtMs - nowMs)) }
  );
}

/** Renews a lease. */
async function keepAlive({ c, request, store }: GroupRequest): Promise<Response> {
  const id = leaseInPath(c);
  /** During maintenance, a lease may be renewed only if it belongs to a client's `once` that is still running. */
  if (isLimitedToOnce(request) && !(await holdsClaim(store, id))) throw closedStoreError();
  const { ttlsMs, position } = await store.keepAlive([id]);
  const [ttlMs] = ttlsMs;
  if (ttlMs === undefined || ttlMs === null) throw storeRefusal({ reason: "lease_not_found" }, { position });
  return jsonResponse(200, { id, ttl_ms: ttlMs }, position);
}

/**
 * Revokes a lease, and deletes its keys. The holder of a lock can pass its `key` and its fencing `token`. `held` in the
 * response then says whether that key still existed.
 */
async function revokeLease({ c, headers, store, parameters }: GroupRequest): Promise<Response> {
  const id = leaseInPath(c);
  if (parameters.has("key") || parameters.has("token")) {
    const [key, token] = [parameters.firmBound("key"), parseCount(parameters.text("token") ?? "") ?? 0];
    if (key === null || token === 0) {
      throw new ApiError("invalid_parameter", "Specify the holder with both its key= and its token=.");
    }
    const done = await store.checkAndRevoke({ key, createRevision: token }, id, idempotencyOf(headers));
    return jsonResponse(200, { id, revision: done.revision, held: done.wasHeld }, done.position);
  }
  const { revision, position } = await store.revokeLease(id, idempotencyOf(headers));
  return jsonResponse(200, { id, revision }, position);
}

/** Undefined unless given. */
export function leaseIdOf(parameters: Parameters, name = "lease"): LeaseId | undefined {
  return parameters.parsed(name, parseLease, leaseRule);
}

/** Undefined unless given. */
export function leaseTtlMsOf(parameters: Parameters): number | undefined {
  const rule = `must be a duration in ms, s, m, h or d, from 1s to ${maxTtlMs / 1000}s`;
  return parameters.number("ttl", parseTtlMs, minTtlMs, maxTtlMs, rule);
}

export function leaseInPath(c: ApiContext): LeaseId {
  return parseLease(c.req.param("id") ?? "") ?? refuseParameter("A lease id", leaseRule);
}
