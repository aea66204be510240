/** `/sessions`: sessions, which determine how long their idempotency keys are kept. */

import { maxSessionTtlMs } from "../../kv/limits.ts";
import type { GroupRequest } from "../group-request.ts";
import { Fields, readOptionalJsonBody } from "../body/json-fields.ts";
import { idempotencyOf, refuseIdempotency } from "../headers.ts";
import { ttlMsOf } from "../parse.ts";
import { jsonResponse } from "../respond.ts";
import { ApiError } from "../../cluster/errors.ts";
import type { Found, StoreClient } from "../../cluster/store/store.ts";
import { resource } from "./resource.ts";

const defaultTtl = "1h";

export const sessionRoutes = [
  resource("/sessions", { GET: list, POST: open }),
  resource("/sessions/:id", { DELETE: close }),
];

/** The body is `{"ttl": "1h"}` or empty. A session expires when it has had no command for `ttl`. */
async function open({ request, headers, store }: GroupRequest): Promise<Response> {
  const idempotencyKey = idempotencyOf(headers);
  const fields = new Fields(await readOptionalJsonBody(request), "", ["ttl"]);
  const ttlMs = ttlMsOf(fields.words("ttl") ?? defaultTtl, fields.refuse, maxSessionTtlMs);
  const { id, position } = await store.command("session", { kind: "sessionOpen", ttlMs }, { idempotencyKey });
  return jsonResponse(201, { id, ttl_ms: ttlMs }, position);
}

async function list({ store }: GroupRequest): Promise<Response> {
  const { sessions, position } = await visibleSessions(store);
  const shown = sessions.map(({ id, ttlMs, remainingMs }) => ({ id, ttl_ms: ttlMs, remaining_ms: remainingMs }));
  return jsonResponse(200, { sessions: shown }, position);
}

/** An id is never used again, so a repeated attempt does no harm. */
async function close({ c, headers, store, rest }: GroupRequest): Promise<Response> {
  refuseIdempotency(headers, "a session can be closed only once");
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
