/**
 * `/locks/{name}` and `/elections/{name}`: fair queues whose first waiter holds the lock or leads.
 *
 * A waiter is a key below the name, which is tied to a lease and so disappears if the caller stops renewing it. Waiters
 * are ordered by the revision that created them, which is also their fencing token. Locks and elections differ mainly
 * in their words (`QueueKind`), so they share the handlers that join, renew and leave.
 */

import { parseDurationMs } from "../../../support/time/duration.ts";
import { acquire, type Acquired, type AcquireRequest } from "../../service/coordination/acquire.ts";
import { observe, type Observed } from "../../service/coordination/observe.ts";
import type { WaiterLease } from "../../service/coordination/place.ts";
import { checkedName, storedName, WaitQueue } from "../../service/coordination/wait-queue.ts";
import type { Waiter, WaiterId, WaiterName } from "../../service/coordination/waiter.ts";
import { ApiError, inDoubt } from "../../../group/base/errors.ts";
import type { StoreOutcome } from "../../service/store.ts";
import { keyJson, valueJson } from "../../model/item-json.ts";
import { apiNames, namesIn } from "../accepted.ts";
import { writesOf } from "../auth/caller.ts";
import { peek, readBody, refuseCompression } from "../body/body.ts";
import { refuseMisplaced } from "../body/ignored-body.ts";
import { memoryOf } from "../body/request-memory.ts";
import {
  acceptsEvents,
  eventStreamResponse,
  lastEventIdOf,
  outcomeEvents,
  type ServerSentEvent,
  streamFailures,
} from "../event-stream.ts";
import { type GroupRequest, keepAliveOf } from "../group-request.ts";
import { idempotencyKeyOf, refuseIdempotency } from "../headers.ts";
import type { Parameters } from "../parameters.ts";
import { decodePercent, parseCount } from "../parse.ts";
import { jsonResponse } from "../respond.ts";
import { leaseIdOf, leaseTtlMsOf } from "./leases.ts";
import { resource, streamResource } from "./resource.ts";

/** The JSON of a waiter, without its value. */
function waiterJson({ token, lease, key }: WaiterName): Record<string, unknown> {
  return { token, lease, ...keyJson(key) };
}

/** The JSON of a waiter with its value, and the revision at which that value was put. */
function valuedWaiterJson(waiter: Waiter): Record<string, unknown> {
  return { ...waiterJson(waiter), ...valueJson(waiter.value), revision: waiter.modRevision };
}

/** The TTL of a waiter whose request gives neither a lease nor a TTL. etcd's locks have the same default. */
const defaultTtlMs = 60_000;

/** The lease of a new waiter: an existing one, or a new one with a time to live. */
function waiterLeaseOf(parameters: Parameters): WaiterLease {
  const [lease, ttlMs] = [leaseIdOf(parameters), leaseTtlMsOf(parameters)];
  if (lease === undefined) return { ttlMs: ttlMs ?? defaultTtlMs };
  if (ttlMs === undefined) return lease;
  throw new ApiError("invalid_parameter", "Use either lease or ttl: a lease has its own TTL.");
}

/** Selects a waiter by its token or by its lease. */
function waiterNamed(parameters: Parameters): WaiterId {
  const [lease, token] = [leaseIdOf(parameters), parseCount(parameters.text("token") ?? "") ?? 0];
  if (lease !== undefined && !parameters.has("token")) return { lease };
  if (lease === undefined && token > 0) return { token };
  throw new ApiError("invalid_parameter", "Specify the holder or waiter with either token= or lease=.");
}

/** The differences between locks and elections. */
interface QueueKind {
  readonly path: "locks" | "elections";
  /** The field that says whether the waiter is first in the queue. */
  readonly heldField: "held" | "leads";
  /** The field that says that the waiter has left. */
  readonly leftField: "released" | "resigned";
  /** The error when one other waiter is ahead in the queue. */
  readonly behind: readonly ["lock_held" | "not_elected", string];
  readonly missing: readonly ["lock_not_held" | "not_elected", string];
}

interface QueueRequest extends GroupRequest {
  readonly kind: QueueKind;
  readonly name: string;
  readonly queue: WaitQueue;
}

/** Adapts a handler to a path that begins with `{kind.path}/{name}`. */
function inQueue(
  kind: QueueKind,
  handle: (request: QueueRequest) => Promise<Response>,
): (request: GroupRequest) => Promise<Response> {
  return (request) => {
    const name = nameOf(request.rest.split("/")[1] ?? "");
    return handle({ ...request, kind, name, queue: new WaitQueue(request.store, storedName(kind.path, name)) });
  };
}

const decoder = new TextDecoder("utf-8", { fatal: false, ignoreBOM: true });
const isDots = /^(?:\.|%2e){1,2}$/i;

/**
 * Decodes the name in a segment of the path. Refuses `.` and `..`, because most clients resolve such segments, and so
 * does Cloudflare (URL Standard).
 */
export function nameOf(segment: string): string {
  const bytes = decodePercent(segment);
  if (isDots.test(segment)) {
    throw new ApiError("invalid_name", 'A URL cannot contain the names "." and "..": choose another.');
  }
  // Invalid UTF-8 becomes U+FFFD, which `checkedName` refuses.
  return checkedName(bytes === undefined ? "" : decoder.decode(bytes));
}

/** The longest wait without a stream of events. Proxies may drop a connection that is silent for longer. */
const maxSilentWaitMs = 60_000;
const maxStreamWaitMs = 60 * 60 * 1000;
/** The interval of the comments on a waiter's event stream. Sending one reveals a client that has disconnected. */
export const keepAliveMs = 2000;

async function renewWaiter({ kind, name, queue, parameters }: QueueRequest): Promise<Response> {
  const renewed = await queue.renew(waiterNamed(parameters));
  if (renewed === undefined) throw missingWaiter(kind);
  const { waiter, ttlMs, ahead, position } = renewed;
  const body = { name, ...waiterJson(waiter), ttl_ms: ttlMs, [kind.heldField]: ahead === 0, ahead };
  return jsonResponse(200, body, position);
}

/** Removes a waiter, whether or not it is first in the queue. */
async function leaveQueue({ kind, name, queue, parameters }: QueueRequest): Promise<Response> {
  const left = await queue.release(waiterNamed(parameters));
  if (left === undefined) throw missingWaiter(kind);
  const body = { name, ...waiterJson(left.waiter), [kind.leftField]: true, revision: left.revision };
  return jsonResponse(200, body, left.position);
}

function missingWaiter({ missing: [code, message] }: QueueKind): ApiError {
  return new ApiError(code, message);
}

/** The error for a waiter that is not first in the queue. */
function waiterBehind(
  kind: QueueKind,
  { waiter, ahead, position }: Omit<Acquired & { held: false }, "held">,
): ApiError {
  const [code, text] = kind.behind;
  const message = ahead === 1 ? text : `${ahead} clients are ahead in the queue.`;
  const kept = waiter === undefined ? {} : { place: waiterJson(waiter) };
  return new ApiError(code, message, { position, facts: { ahead, ...kept }, isConclusive: true });
}

/**
 * Adds a waiter to the queue, with the body as its value. Returns 201 when the waiter is first, or an error when the time to
 * wait is over. With `Accept: text/event-stream` it returns a stream of one event, `held` or `failure`: comments before it
 * keep the connection open and reveal that the client has disconnected.
 */
async function joinQueue({ c, headers, kind, name, queue, parameters }: QueueRequest): Promise<Response> {
  refuseCompression(headers);
  if (parameters.has("wait")) memoryOf(c.req.raw).use = "waiters";
  const value = await readBody(c.req.raw);
  refuseIdempotency(headers, "grant a lease and send lease=, so that a retry finds the same waiter");
  const isStream = acceptsEvents(headers);
  const maxWaitMs = isStream ? maxStreamWaitMs : maxSilentWaitMs;
  const waitRule = `must be a duration in ms, s or m, at most ${maxWaitMs / 1000}s`;
  const end = new AbortController();
  const request: AcquireRequest = {
    value,
    lease: waiterLeaseOf(parameters),
    waitMs: parameters.number("wait", parseDurationMs, 0, maxWaitMs, waitRule) ?? 0,
    signal: AbortSignal.any([c.req.raw.signal, end.signal]),
    background: (work) => keepAliveOf(c)?.(work),
  };
  refuseMisplaced(c.req.raw, value, [["ttl", "lease"], ["wait"]]);
  const acquiring = async (): Promise<{ readonly body: unknown; readonly position: Acquired["position"] }> => {
    const acquired = await acquire(queue, request);
    if (!acquired.held) throw waiterBehind(kind, acquired);
    const { waiter, revision, position } = acquired;
    const ttl = typeof request.lease === "object" ? { ttl_ms: request.lease.ttlMs } : {};
    return { body: { name, ...waiterJson(waiter), ...ttl, revision }, position };
  };
  if (!isStream) {
    const { body, position } = await acquiring();
    return jsonResponse(201, body, position);
  }
  const outcome = acquiring();
  memoryOf(c.req.raw).keepUntil(outcome);
  const events = outcomeEvents("held", async () => (await outcome).body, writesOf(c.req.raw));
  return eventStreamResponse(c.req.raw, events, end, undefined, keepAliveMs);
}

const maxShown = 100;

const locks: QueueKind = {
  path: "locks",
  heldField: "held",
  leftField: "released",
  behind: ["lock_held", "Another client has the lock."],
  missing: ["lock_not_held", "No such holder or waiter. It was released, its lease has expired, or it never existed."],
};

const waiterParameters = namesIn(apiNames.waiter);

export const lockRoutes = [
  resource("/locks/:name", {
    GET: inQueue(locks, showLock),
    POST: { query: ["ttl", "lease", "wait"], hasBody: true, handle: inQueue(locks, joinQueue) },
    DELETE: { query: waiterParameters, handle: inQueue(locks, leaveQueue) },
  }),
  resource("/locks/:name/renew", { POST: { query: waiterParameters, handle: inQueue(locks, renewWaiter) } }),
];

async function showLock({ name, queue }: QueueRequest): Promise<Response> {
  const { waiters: listed, count, revision, position } = await queue.list(maxShown + 1);
  const [first, ...waiting] = listed;
  const holder = first && (await queue.at(first.key, revision)).waiters[0];
  const body = {
    name,
    held: holder !== undefined,
    holder: holder === undefined ? null : valuedWaiterJson(holder),
    waiting: Math.max(0, count - 1),
    queue: waiting.map(waiterJson),
    revision,
  };
  return jsonResponse(200, body, position);
}

const elections: QueueKind = {
  path: "elections",
  heldField: "leads",
  leftField: "resigned",
  behind: ["not_elected", "Another candidate leads."],
  missing: ["not_elected", "No such candidate. It resigned, its lease has expired, or it never existed."],
};

export const electionRoutes = [
  resource("/elections/:name", { GET: inQueue(elections, showElection) }),
  streamResource("/elections/:name/observe", {
    query: ["lastEventId"],
    handle: (call) => streamFailures(call, inQueue(elections, observeElection)),
  }),
  resource("/elections/:name/campaign", {
    POST: { query: ["ttl", "lease", "wait"], hasBody: true, handle: inQueue(elections, joinQueue) },
  }),
  resource("/elections/:name/proclaim", {
    POST: { query: waiterParameters, hasBody: true, handle: inQueue(elections, proclaim) },
  }),
  resource("/elections/:name/resign", { POST: { query: waiterParameters, handle: inQueue(elections, leaveQueue) } }),
  resource("/elections/:name/renew", { POST: { query: waiterParameters, handle: inQueue(elections, renewWaiter) } }),
];

/** Changes the leader's value. */
async function proclaim({ request, headers, name, queue, parameters }: QueueRequest): Promise<Response> {
  const idempotencyKey = idempotencyKeyOf(headers);
  refuseCompression(headers);
  const value = await readBody(request);
  const named = waiterNamed(parameters);
  const respond = (waiter: Waiter, { txn, revision, position }: StoreOutcome<"txn">): Response => {
    if (!txn.succeeded) throw missingWaiter(elections);
    return jsonResponse(200, { name, ...valuedWaiterJson({ ...waiter, value, modRevision: revision }) }, position);
  };
  const waiter = await queue.find(named);
  if (waiter === undefined) {
    if (idempotencyKey === null) throw missingWaiter(elections);
    // An earlier request with the same key may have succeeded before the waiter was deleted. Only its token finds it again.
    if (!("token" in named)) throw inDoubt(missingWaiter(elections));
    const earlier = await queue.recallChange(named.token, value, { idempotencyKey }, missingWaiter(elections));
    return respond(earlier.waiter, earlier.answer);
  }
  // A leader stays first until it is deleted: no candidate can get ahead of it.
  const { ahead, position } = await queue.rank(waiter.token);
  if (ahead > 0) throw waiterBehind(elections, { waiter, ahead, position });
  return respond(waiter, await queue.change(waiter, value, { idempotencyKey }));
}

async function showElection({ name, queue }: QueueRequest): Promise<Response> {
  const { waiters, count, revision, position } = await queue.first();
  const leader = waiters.map(valuedWaiterJson)[0] ?? null;
  return jsonResponse(200, { name, leader, candidates: count, revision }, position);
}

/** Sends `leader` at once and after each change, or `vacant` if there is no leader. */
async function observeElection({
  cluster,
  request,
  headers,
  store,
  queue,
  parameters,
}: QueueRequest): Promise<Response> {
  const ended = new AbortController();
  const lastId = lastEventIdOf(headers, parameters);
  // An error before the first event becomes an error response.
  const [, events] = await peek(eventsOf(observe(queue, ended.signal), lastId));
  return eventStreamResponse(request, events, ended, cluster.lastPosition(store.target.group));
}

/** A client that reconnects does not get its last event again. */
async function* eventsOf(
  observed: AsyncGenerator<Observed, void>,
  lastId: string | undefined,
): AsyncGenerator<readonly ServerSentEvent[], void> {
  for await (const change of observed) yield eventsOfChange(change, lastId);
}

function eventsOfChange({ first, revision }: Observed, lastId: string | undefined): readonly ServerSentEvent[] {
  if (first === undefined) return [{ event: "vacant", id: String(revision), data: { revision } }];
  const id = String(first.modRevision);
  return id === lastId ? [] : [{ event: "leader", id, data: valuedWaiterJson(first) }];
}
