/** `/sessions`: sessions, which determine how long their idempotency keys are kept. */

import { Hono } from "hono";
import { maxSessionTtlMs } from "../../kv/limits.ts";
import { type ApiContext, type ApiEnvironment, groupRequest } from "../group-request.ts";
import type { ClusterClient } from "../../cluster/cluster-client.ts";
import { Fields, readOptionalJsonBody } from "../body/json-fields.ts";
import { ttlMsOf } from "../lifetime.ts";
import { onlyMethods } from "../method.ts";
import { jsonResponse } from "../respond.ts";
import { idempotencyOf, refuseIdempotency } from "../idempotency.ts";
import { ApiError } from "../../cluster/errors.ts";
import { type Found, StoreClient } from "../../cluster/store/store.ts";

const defaultTtl = "1h";

export function sessionRoutes(cluster: ClusterClient): Hono<ApiEnvironment> {
  const routes = new Hono<ApiEnvironment>();
  routes.post("/sessions", (c) => open(cluster, c));
  routes.get("/sessions", (c) => list(cluster, c));
  routes.all("/sessions", onlyMethods("GET, HEAD, POST"));
  routes.delete("/sessions/:id", (c) => close(cluster, c));
  routes.all("/sessions/:id", onlyMethods("DELETE"));
  return routes;
}

/** The body is `{"ttl": "1h"}` or empty. A session expires when it has had no command for `ttl`. */
async function open(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { request, headers, target } = groupRequest(c);
  const idempotencyKey = idempotencyOf(headers);
  const fields = new Fields(await readOptionalJsonBody(request), "", ["ttl"]);
  const ttlMs = ttlMsOf(fields.words("ttl") ?? defaultTtl, fields.refuse, maxSessionTtlMs);
  const store = new StoreClient(cluster, target);
  const { id, position } = await store.command("session", { kind: "sessionOpen", ttlMs }, { idempotencyKey });
  return jsonResponse(201, { id, ttl_ms: ttlMs }, position);
}

async function list(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { sessions, position } = await visibleSessions(new StoreClient(cluster, groupRequest(c).target));
  const shown = sessions.map(({ id, ttlMs, remainingMs }) => ({ id, ttl_ms: ttlMs, remaining_ms: remainingMs }));
  return jsonResponse(200, { sessions: shown }, position);
}

/** An id is never used again, so a repeated attempt does no harm. */
async function close(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { headers, target, rest } = groupRequest(c);
  refuseIdempotency(headers, "a session can be closed only once");
  const store = new StoreClient(cluster, target);
  // An id has its owner's name percent-encoded, and a client may or may not encode it again.
  const spellings = [rest.slice("sessions/".length), c.req.param("id")];
  const found = await visibleSessions(store);
  const id = found.sessions.find((session) => spellings.includes(session.id))?.id;
  if (id === undefined) throw new ApiError("not_found", "You have no such session.", { position: found.position });
  const { position } = await store.command("timer", { kind: "trimSessions", ids: [id], upTo: 0 }, { harmless: true });
  return jsonResponse(200, { id, closed: true }, position);
}

/** An admin sees the sessions of all callers. */
function visibleSessions(store: StoreClient): Promise<Found<"sessions">> {
  const { access } = store.target;
  const owner = access === undefined || access.role === "admin" ? "" : access.origin.author;
  return store.query("sessions", { kind: "sessions", owner });
}
