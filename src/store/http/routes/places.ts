/**
 * `/leases/{lease}/place`: the place of a lease at a lock, an election, a semaphore or work that runs once.
 *
 * The first `slots` places of a queue are admitted, which is one for a lock or an election. The client first takes its
 * place, and if it is not admitted, waits for that with a second request.
 */

import { parseDurationMs } from "../../../support/time/duration.ts";
import { concatenate } from "../../../support/bytes/records.ts";
import { permitWaiting } from "../../service/access/guard.ts";
import { Place, type WaiterRequest } from "../../service/coordination/place.ts";
import { checkedName, storedName, WaitQueue } from "../../service/coordination/wait-queue.ts";
import type { QueueStatus } from "../../service/coordination/waiter.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { keyJson } from "../../model/item-json.ts";
import { maxKeyBytes } from "../../model/limits.ts";
import type { LeaseId } from "../../model/model.ts";
import { writesOf } from "../auth/caller.ts";
import { readBody, refuseCompression } from "../body/body.ts";
import { memoryOf } from "../body/request-memory.ts";
import { eventStreamResponse, outcomeEvents } from "../event-stream.ts";
import { type GroupRequest, keepAliveOf } from "../group-request.ts";
import { idempotencyKeyOf } from "../headers.ts";
import { refuseParameter } from "../parameters.ts";
import { jsonResponse } from "../respond.ts";
import { leaseInPath, leaseTtlMsOf } from "./leases.ts";
import { keepAliveMs } from "./queues.ts";
import { resource } from "./resource.ts";
import { storeRefusal } from "../../service/refusals.ts";

export const placeRoutes = [
  resource("/leases/:id/place", {
    POST: { query: ["kind", "name", "slots", "stay", "ttl"], hasBody: true, handle: enterQueue },
  }),
  resource("/leases/:id/place/wait", {
    POST: { query: ["kind", "name", "slots", "stay", "token", "mod_revision", "wait"], handle: awaitAdmission },
  }),
];

const kinds = ["locks", "elections", "permits", "once"] as const;
const maxWaitMs = 60_000;
const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: false, ignoreBOM: true });

/**
 * Puts the caller's key in the queue, with the body as its value. With `ttl`, the lease is granted in the same round
 * trip.
 */
async function enterQueue(call: GroupRequest): Promise<Response> {
  const { request, headers, parameters } = call;
  refuseCompression(headers);
  const value = await readBody(request);
  const [wanted, ttlMs] = [waiterRequestOf(call, request.signal), leaseTtlMsOf(parameters)];
  const idempotencyKey = { key: idempotencyKeyOf(headers) ?? crypto.randomUUID(), session: "" };
  const taking = new Place(wanted).take(value, ttlMs === undefined ? undefined : { ttlMs, idempotencyKey });
  const queueStatus = await outliving(call, taking);
  return jsonResponse(200, queueStatusJson(queueStatus, wanted), queueStatus.position);
}

/**
 * Waits for a place to be admitted, and returns a stream of one event, `standing` or `failure`. The stream has comments
 * during the wait, by which the Worker notices that the client has disconnected.
 */
async function awaitAdmission(call: GroupRequest): Promise<Response> {
  const { request, parameters } = call;
  memoryOf(request).use = "waiters";
  const end = new AbortController();
  const wanted = waiterRequestOf(call, AbortSignal.any([request.signal, end.signal]));
  if (!Number.isFinite(wanted.slots)) refuseParameter("kind", "must name a queue. For once, watch the key");
  permitWaiting(call.store.target.access, wanted.queue.span);
  const required = (name: string): number => parameters.revision(name) || refuseParameter(name, "is required");
  const taken = { token: required("token"), modRevision: required("mod_revision") };
  const waiter = { ...taken, key: wanted.key, lease: wanted.lease, value: new Uint8Array(0), metadata: "" };
  const waitMs = parameters.number("wait", parseDurationMs, 0, maxWaitMs, "must be a duration of at most 60s") ?? 0;
  const waiting = outliving(call, new Place(wanted).wait(waiter, waitMs));
  memoryOf(request).keepUntil(waiting);
  const outcome = async (): Promise<object> => {
    const queueStatus = await waiting;
    if (queueStatus !== undefined) return queueStatusJson(queueStatus, wanted);
    if (parameters.text("kind") === "permits") throw new ApiError("lock_not_held", "The place in the queue was lost.");
    throw storeRefusal({ reason: "lease_not_found" }, { isConclusive: true });
  };
  const events = outcomeEvents("standing", outcome, writesOf(request));
  return eventStreamResponse(request, events, end, undefined, keepAliveMs);
}

/**
 * Keeps `work` running after the client has disconnected. Otherwise the platform would end it before it could delete
 * the place.
 */
function outliving<Result>({ c }: GroupRequest, work: Promise<Result>): Promise<Result> {
  const settled = work.catch(() => undefined);
  keepAliveOf(c)?.(settled);
  return work;
}

function waiterRequestOf(call: GroupRequest, signal: AbortSignal): WaiterRequest & { readonly lease: LeaseId } {
  const lease = leaseInPath(call.c);
  const { name, ending, slots } = layoutOf(call, lease);
  const queue = new WaitQueue(call.store, name);
  const key = queue.keyOf(ending);
  if (key.length > maxKeyBytes) refuseParameter("name", `is too long for a key of ${maxKeyBytes} bytes`);
  return { queue, key, lease, slots, stays: call.parameters.flag("stay"), reconnects: true, signal };
}

/**
 * Returns the name of the queue, the last segment of the caller's key, and the number of places that are admitted. This
 * layout can't change, because etcd's clients write the same keys directly.
 */
function layoutOf({ parameters }: GroupRequest, lease: LeaseId): { name: Uint8Array; ending: string; slots: number } {
  const kind = parameters.choice("kind", kinds) ?? refuseParameter("kind", "is required");
  const given = decoder.decode(parameters.bytes("name") ?? refuseParameter("name", "is required"));
  if (kind === "permits") {
    const name = concatenate([storedName("_raft", given), encoder.encode("/permits")]);
    return { name, ending: lease, slots: parameters.revision("slots") || refuseParameter("slots", "is required") };
  }
  if (parameters.has("slots")) refuseParameter("slots", "is only for permits");
  if (kind === "once") return { name: storedName("_raft", given), ending: "once", slots: Number.POSITIVE_INFINITY };
  return { name: storedName(kind, checkedName(given)), ending: BigInt(lease).toString(16), slots: 1 };
}

function queueStatusJson({ waiter, ahead }: QueueStatus, { slots }: WaiterRequest): object {
  if (waiter === undefined) return { held: false, ahead, place: null };
  const place = { ...keyJson(waiter.key), token: waiter.token, mod_revision: waiter.modRevision };
  return ahead < slots ? { held: true, place } : { held: false, ahead, place };
}
