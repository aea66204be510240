/** Requests for places in the queue of a lock or an election. */

import { readBody, refuseCompression } from "./body/body.ts";
import { writesOf } from "./auth/caller.ts";
import { acceptsEvents, eventStreamResponse, outcomeEvents } from "./event-stream.ts";
import { type ApiContext, groupRequest, keepAliveOf } from "./group-request.ts";
import type { Parameters } from "./parameters.ts";
import { decodePercent, parseDurationMs, parseInt64, parseTtlMs } from "./parse.ts";
import { jsonResponse } from "./respond.ts";
import { refuseIdempotency } from "./idempotency.ts";
import type { ClusterClient } from "../cluster/cluster-client.ts";
import {
  acquire,
  type Acquired,
  type AcquireRequest,
  type PlaceLease,
  renew,
} from "../cluster/coordination/acquire.ts";
import { checkedName, type QueuePlace, storedName, WaitQueue } from "../cluster/coordination/wait-queue.ts";
import { ApiError } from "../cluster/errors.ts";
import { parseLeaseId } from "../cluster/store/lease-id.ts";
import { StoreClient } from "../cluster/store/store.ts";
import { keyJson, valueJson } from "../kv/item-json.ts";
import { maxTtlMs } from "../kv/limits.ts";
import type { LeaseId } from "../kv/model.ts";

/** Without the value. */
export function placeJson({ token, lease, key }: QueuePlace): Record<string, unknown> {
  return { token, lease, ...keyJson(key) };
}

/** With the value, and the revision at which it was put. */
export function valuedPlaceJson(place: QueuePlace): Record<string, unknown> {
  return { ...placeJson(place), ...valueJson(place.value), revision: place.modRevision };
}

const acquireParameters = ["timeout", "ttl", "lease", "wait"] as const;
export const placeParameters = ["timeout", "token", "lease"] as const;

/** The default of etcd's locks. */
const defaultTtlMs = 60_000;
/** A shorter lease could expire before a renewal arrives from another continent. */
const minTtlMs = 1000;

/** Undefined unless given. */
export function leaseIdOf(parameters: Parameters, name = "lease"): LeaseId | undefined {
  const text = parameters.text(name);
  if (text === undefined) return undefined;
  const id = parseLeaseId(parseInt64(text) ?? "");
  if (id !== undefined) return id;
  throw new ApiError("invalid_parameter", `${name} must be a 64-bit integer in decimal digits, and not 0.`);
}

/** Undefined unless given. */
export function ttlMsOf(parameters: Parameters): number | undefined {
  const text = parameters.text("ttl");
  if (text === undefined) return undefined;
  const ttlMs = parseTtlMs(text);
  if (ttlMs !== undefined && ttlMs >= minTtlMs && ttlMs <= maxTtlMs) return ttlMs;
  const rule = `must be a duration in ms, s, m, h or d, from 1s to ${maxTtlMs / 1000}s`;
  throw new ApiError("invalid_parameter", `ttl ${rule}.`);
}

/** The lease of a new place: an existing one, or a new one with a time to live. */
function placeLeaseOf(parameters: Parameters): PlaceLease {
  const [lease, ttlMs] = [leaseIdOf(parameters), ttlMsOf(parameters)];
  if (lease === undefined) return { ttlMs: ttlMs ?? defaultTtlMs };
  if (ttlMs === undefined) return lease;
  throw new ApiError("invalid_parameter", "Use either lease or ttl: a lease has its own time to live.");
}

function waitMsOf(parameters: Parameters, maxWaitMs: number): number {
  const waitMs = parseDurationMs(parameters.text("wait") ?? "0s", ["ms", "s", "m"]);
  if (waitMs !== undefined && waitMs <= maxWaitMs) return waitMs;
  const longest = `${maxWaitMs / 1000}s`;
  throw new ApiError("invalid_parameter", `wait must be a duration in ms, s or m, at most ${longest}.`);
}

/** Selects a place by its token or by its lease. */
export function placeNamed(parameters: Parameters): { readonly token: number } | { readonly lease: LeaseId } {
  const [lease, token] = [leaseIdOf(parameters), parameters.count("token")];
  if (lease !== undefined && token === undefined) return { lease };
  if (lease === undefined && token !== undefined && token > 0) return { token };
  throw new ApiError("invalid_parameter", "Specify the place with either token= or lease=.");
}

/** What differs between locks and elections, which both are queues of places. */
export interface QueueKind {
  readonly path: "locks" | "elections";
  /** The field that says whether the place is first in the queue. */
  readonly heldField: "held" | "leads";
  /** The field that says that the place was given up. */
  readonly leftField: "released" | "resigned";
  /** The error when one other place is ahead in the queue. */
  readonly behind: readonly ["lock_held" | "not_elected", string];
  /** The error when the place does not exist. */
  readonly missing: readonly ["lock_not_held" | "not_elected", string];
}

interface PlaceContext {
  readonly kind: QueueKind;
  readonly name: string;
  readonly store: StoreClient;
  readonly places: WaitQueue;
  readonly parameters: Parameters;
}

/** The path begins with `{kind.path}/{name}`. */
export function placeContext(
  cluster: ClusterClient,
  c: ApiContext,
  kind: QueueKind,
  known: readonly string[],
): PlaceContext {
  const { target, rest, parameters } = groupRequest(c, known);
  const store = new StoreClient(cluster, target);
  const name = nameOf(rest.split("/")[1] ?? "");
  return { kind, name, store, parameters, places: new WaitQueue(store, storedName(kind.path, name)) };
}

const decoder = new TextDecoder("utf-8", { fatal: false, ignoreBOM: true });
const isDots = /^(?:\.|%2e){1,2}$/i;

/** Decodes the name in a segment of the path. Most clients resolve dots, and so does Cloudflare (URL Standard). */
export function nameOf(segment: string): string {
  const bytes = decodePercent(segment);
  if (isDots.test(segment)) throw new ApiError("invalid_name", 'URLs lose the names "." and "..": choose another.');
  // Invalid UTF-8 becomes U+FFFD, which `checkedName` refuses.
  return checkedName(bytes === undefined ? "" : decoder.decode(bytes));
}

/** Proxies may drop a connection that is silent for longer. */
const maxSilentWaitMs = 60_000;
const maxStreamWaitMs = 60 * 60 * 1000;
/** How soon a disconnected reader of a stream is detected. */
const keepAliveMs = 2000;

/** Renews the lease of a place. */
export async function renewPlace(cluster: ClusterClient, c: ApiContext, kind: QueueKind): Promise<Response> {
  const { name, store, places, parameters } = placeContext(cluster, c, kind, placeParameters);
  const renewed = await renew(store, places, placeNamed(parameters));
  if (renewed === undefined) throw missingPlace(kind);
  const { place, ttlMs, ahead, position } = renewed;
  return jsonResponse(
    200,
    { name, ...placeJson(place), ttl_ms: ttlMs, [kind.heldField]: ahead === 0, ahead },
    position,
  );
}

/** Gives up a place, whether it is first in the queue or waits. */
export async function leavePlace(cluster: ClusterClient, c: ApiContext, kind: QueueKind): Promise<Response> {
  const { name, places, parameters } = placeContext(cluster, c, kind, placeParameters);
  const place = await places.find(placeNamed(parameters));
  const left = place && (await places.leave(place));
  if (place === undefined || left?.existed !== true) throw missingPlace(kind);
  const body = { name, ...placeJson(place), [kind.leftField]: true, revision: left.revision };
  return jsonResponse(200, body, left.position);
}

export function missingPlace({ missing: [code, message] }: QueueKind): ApiError {
  return new ApiError(code, message);
}

/** The error for a place that is not first in the queue. */
export function placeBehind(kind: QueueKind, { place, ahead, position }: Omit<NotAcquired, "held">): ApiError {
  const [code, sentence] = kind.behind;
  const message = ahead === 1 ? sentence : `${ahead} clients are ahead in the queue.`;
  const kept = place === undefined ? {} : { place: placeJson(place) };
  return new ApiError(code, message, { position, facts: { ahead, ...kept }, isConclusive: true });
}

type NotAcquired = Acquired & { readonly held: false };

/**
 * Takes a place in the queue, with the body as its value. Returns 201 when the place is first, or an error when the time to
 * wait is over. With `Accept: text/event-stream` it returns a stream of one event, `held` or `failure`: comments before it
 * keep the connection open and reveal that the client has disconnected.
 */
export async function takePlace(cluster: ClusterClient, c: ApiContext, kind: QueueKind): Promise<Response> {
  const context = placeContext(cluster, c, kind, acquireParameters);
  const { parameters, store, places } = context;
  refuseCompression(c.req.raw.headers);
  const value = await readBody(c.req.raw);
  refuseIdempotency(c.req.raw.headers, "grant a lease and send lease=, so that a retry finds the same place");
  const isStream = acceptsEvents(c.req.raw.headers);
  const end = new AbortController();
  const request: AcquireRequest = {
    value,
    lease: placeLeaseOf(parameters),
    waitMs: waitMsOf(parameters, isStream ? maxStreamWaitMs : maxSilentWaitMs),
    signal: AbortSignal.any([c.req.raw.signal, end.signal]),
    background: (work) => keepAliveOf(c)?.(work),
  };
  const acquiring = async (): Promise<Held> => heldBy(context, request, await acquire(store, places, request));
  if (!isStream) {
    const { body, position } = await acquiring();
    return jsonResponse(201, body, position);
  }
  const events = outcomeEvents("held", async () => (await acquiring()).body, writesOf(c.req.raw));
  return eventStreamResponse(events, end, undefined, keepAliveMs);
}

interface Held {
  readonly body: unknown;
  readonly position: Acquired["position"];
}

function heldBy({ kind, name }: PlaceContext, { lease }: AcquireRequest, acquired: Acquired): Held {
  if (!acquired.held) throw placeBehind(kind, acquired);
  const { place, revision, position } = acquired;
  const ttl = typeof lease === "object" ? { ttl_ms: lease.ttlMs } : {};
  return { body: { name, ...placeJson(place), ...ttl, revision }, position };
}
