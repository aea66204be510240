/** `/txn`, `/compact` and `/sessions`: single commands with a JSON body, and the sessions that keep their idempotency keys. */

import { closedStoreError, isLimitedToOnce } from "../../../group/base/maintenance.ts";
import { sessionOwnerOf } from "../../service/access/session-owner.ts";
import { ApiError } from "../../../group/base/errors.ts";
import type { Found } from "../../service/answers.ts";
import { storesResult } from "../../service/coordination/running-once.ts";
import type { StoreClient } from "../../service/store.ts";
import { maxSessionTtlMs } from "../../model/limits.ts";
import { largeValueAdvice } from "../../model/large-values.ts";
import { apiNames, namesIn } from "../accepted.ts";
import type { GroupRequest } from "../group-request.ts";
import { readJsonBody, readOptionalJsonBody } from "../body/json-body.ts";
import { Fields } from "../body/json-fields.ts";
import { idempotencyOf, refuseIdempotency } from "../headers.ts";
import { OperationReader } from "../operations.ts";
import { txnJson } from "../operation-results.ts";
import { ttlMsOf } from "../parse.ts";
import { jsonResponse } from "../respond.ts";
import { resource } from "./resource.ts";

export const txnRoutes = [
  resource("/txn", { POST: { hasBody: true, handle: transact } }),
  resource("/compact", { POST: { hasBody: true, handle: compact } }),
  resource("/sessions", { GET: listSessions, POST: { hasBody: true, handle: openSession } }),
  resource("/sessions/:id", { DELETE: { query: namesIn(apiNames.trimSessions), handle: closeSession } }),
];

/**
 * The advice for a body that is too long. It names the limit of the encoded command, which is far below the limit of
 * the JSON body. A caller that shortened its body only to the limit of the JSON would fail again.
 */
const tooLongAdvice = `A transaction can have at most 1800000 bytes of keys and values. ${largeValueAdvice}`;

/** Returns 200 even if the compares failed: see `succeeded`. */
async function transact({ request, headers, store }: GroupRequest): Promise<Response> {
  const idempotencyKey = idempotencyOf(headers);
  const body = await readJsonBody(request, tooLongAdvice);
  const build = (nowMs: number) => new OperationReader(nowMs).txn(body, "");
  /** During maintenance, a transaction is accepted only if it stores the result of a client's running `once`. */
  if (isLimitedToOnce(request) && !storesResult(build(0))) throw closedStoreError();
  const { txn, revision, position } = await store.command("txn", build, { idempotencyKey });
  return jsonResponse(200, { ...txnJson(txn, build(0)), revision }, position);
}

/** The body is `{"revision": 7}`. That revision and later ones remain readable. */
async function compact({ request, headers, store }: GroupRequest): Promise<Response> {
  const idempotencyKey = idempotencyOf(headers);
  const fields = new Fields(await readJsonBody(request), "", namesIn(apiNames.compact));
  const compactRevision = fields.number("revision");
  if (compactRevision < 1) fields.refuse("revision", "must be a positive integer");
  const body = { kind: "compact", revision: compactRevision } as const;
  const { revision, position } = await store.command("compacted", body, { idempotencyKey });
  return jsonResponse(200, { compact_revision: compactRevision, revision }, position);
}

/** The body is `{"ttl": "1h"}` or empty. A session expires when it has had no command for `ttl`. */
async function openSession({ request, headers, store }: GroupRequest): Promise<Response> {
  const idempotencyKey = idempotencyOf(headers);
  const fields = new Fields(await readOptionalJsonBody(request), "", namesIn(apiNames.sessionOpen));
  const ttlMs = ttlMsOf(fields.words("ttl") ?? "1h", fields.refuse, maxSessionTtlMs);
  const { id, position } = await store.command("session", { kind: "sessionOpen", ttlMs }, { idempotencyKey });
  return jsonResponse(201, { id, ttl_ms: ttlMs }, position);
}

async function listSessions({ store }: GroupRequest): Promise<Response> {
  const { sessions, position } = await visibleSessions(store);
  const shown = sessions.map(({ id, ttlMs, remainingMs }) => ({ id, ttl_ms: ttlMs, remaining_ms: remainingMs }));
  return jsonResponse(200, { sessions: shown }, position);
}

/** Closes a session. Its id is never used again, so a repeated attempt does no harm. */
async function closeSession({ c, headers, store, rest }: GroupRequest): Promise<Response> {
  refuseIdempotency(headers, "a session can be closed only once");
  // A session's id contains the percent-encoded name of its owner. A client may or may not encode the id again for the
  // path, so both spellings are tried.
  const spellings = [rest.slice("sessions/".length), c.req.param("id")];
  const id = await findSession(store, spellings);
  const { position } = await store.command("timer", { kind: "trimSessions", ids: [id], upTo: 0 }, { harmless: true });
  return jsonResponse(200, { id, closed: true }, position);
}

async function findSession(store: StoreClient, spellings: readonly (string | undefined)[]): Promise<string> {
  const { sessions, position } = await visibleSessions(store);
  const found = sessions.find(({ id }) => spellings.includes(id));
  if (found === undefined) throw new ApiError("not_found", "You have no such session.", { position });
  return found.id;
}

/** An admin sees the sessions of all callers. */
async function visibleSessions(store: StoreClient): Promise<Found<"sessions">> {
  const { access } = store.target;
  const owner = access === undefined || access.role === "admin" ? "" : await sessionOwnerOf(access.origin);
  return await store.query("sessions", { kind: "sessions", owner });
}
