/** `/leases`: times to live that several keys share. */

import { Hono } from "hono";
import { keyJson } from "../../kv/item-json.ts";
import { type LeaseId, noLease } from "../../kv/model.ts";
import { type ApiContext, type ApiEnvironment, groupRequest } from "../group-request.ts";
import type { ClusterClient } from "../../cluster/cluster-client.ts";
import { leaseIdOf, ttlMsOf } from "../coordination.ts";
import { ApiError, storeRefusal } from "../../cluster/errors.ts";
import { parseLeaseId } from "../../cluster/store/lease-id.ts";
import { jsonList } from "../long-json.ts";
import { onlyMethods } from "../method.ts";
import type { Parameters } from "../parameters.ts";
import { parseInt64 } from "../parse.ts";
import { jsonResponse } from "../respond.ts";
import { StoreClient } from "../../cluster/store/store.ts";
import { idempotencyKeyOf, idempotencyOf } from "../idempotency.ts";

export function leaseRoutes(cluster: ClusterClient): Hono<ApiEnvironment> {
  const routes = new Hono<ApiEnvironment>();
  routes.get("/leases", (c) => listLeases(cluster, c));
  routes.post("/leases", (c) => grantLease(cluster, c));
  routes.all("/leases", onlyMethods("GET, HEAD, POST"));
  routes.get("/leases/:id", (c) => showLease(cluster, c));
  routes.delete("/leases/:id", (c) => revokeLease(cluster, c));
  routes.all("/leases/:id", onlyMethods("GET, HEAD, DELETE"));
  routes.post("/leases/:id/keepalive", (c) => keepAlive(cluster, c));
  routes.all("/leases/:id/keepalive", onlyMethods("POST"));
  return routes;
}

/** `ttl` is required. `id` selects an unused id. */
async function grantLease(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { store, parameters } = requestOf(cluster, c, ["ttl", "id"]);
  const [ttlMs, id] = [ttlMsOf(parameters), leaseIdOf(parameters, "id")];
  if (ttlMs === undefined) throw new ApiError("invalid_parameter", "ttl is required in the address, such as ?ttl=30s.");
  const idempotencyKey = idempotencyKeyOf(c.req.raw.headers);
  const isPlain = id === undefined && idempotencyKey === null;
  // A retry with the same Idempotency-Key must be the same request, so the store has to choose the id.
  const granting = isPlain ? store.grantNewLease(ttlMs) : store.grantLease(id ?? noLease, ttlMs, { idempotencyKey });
  const granted = await granting;
  return jsonResponse(201, { id: granted.id, ttl_ms: granted.ttlMs, revision: granted.revision }, granted.position);
}

async function listLeases(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { store } = requestOf(cluster, c, []);
  const { ids, revision, position } = await store.query("leases", { kind: "leases" });
  return jsonResponse(200, { leases: jsonList(ids, (id) => ({ id })), revision }, position);
}

/** `keys=true` adds the lease's keys. */
async function showLease(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { store, parameters, id } = leaseOf(cluster, c, ["keys"]);
  const withKeys = parameters.flag("keys");
  const { lease, keys, revision, position } = await store.query("lease", { kind: "lease", id, withKeys });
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

/** Renews a lease. */
async function keepAlive(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { store, id } = leaseOf(cluster, c, []);
  const { ttlsMs, position } = await store.keepAlive([id]);
  const [ttlMs] = ttlsMs;
  if (ttlMs === undefined || ttlMs === null) throw storeRefusal({ reason: "lease_not_found" }, { position });
  return jsonResponse(200, { id, ttl_ms: ttlMs }, position);
}

/** Deletes the lease's keys, too. */
async function revokeLease(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { store, id } = leaseOf(cluster, c, []);
  const { revision, position } = await store.revokeLease(id, idempotencyOf(c.req.raw.headers));
  return jsonResponse(200, { id, revision }, position);
}

interface LeaseRequest {
  readonly store: StoreClient;
  readonly parameters: Parameters;
}

function requestOf(cluster: ClusterClient, c: ApiContext, known: readonly string[]): LeaseRequest {
  const { target, parameters } = groupRequest(c, known);
  return { parameters, store: new StoreClient(cluster, target) };
}

function leaseOf(
  cluster: ClusterClient,
  c: ApiContext,
  known: readonly string[],
): LeaseRequest & { readonly id: LeaseId } {
  const request = requestOf(cluster, c, known);
  const id = parseLeaseId(parseInt64(c.req.param("id") ?? "") ?? "");
  if (id !== undefined) return { ...request, id };
  throw new ApiError("invalid_parameter", "A lease id must be a 64-bit integer in decimal digits, and not 0.");
}
