/**
 * Reads the address of a request: its group, its key, its parameters and its timeout.
 *
 * Most routes exist at `/v1/{rest}` for the default group, and at `/v1/groups/{group}/{rest}` for any other.
 */

import type { Context } from "hono";
import { parseDurationMs } from "../../support/time/duration.ts";
import { requireRole } from "../service/access/access.ts";
import { parsePartition } from "../../client/base/partition-name.ts";
import type { ClusterClient } from "../../group/client/cluster-client.ts";
import type { KeepAlive } from "../../group/routing/transport/node-call.ts";
import { StoreClient } from "../service/store.ts";
import { maxKeyBytes } from "../model/limits.ts";
import { callerOf, writesOf } from "./auth/caller.ts";
import { memoryOf, type RequestMemory } from "./body/request-memory.ts";
import { Parameters } from "./parameters.ts";
import { decodePercent, parseCount } from "./parse.ts";
import { ApiError } from "../../group/base/errors.ts";
import { defaultGroup, type Target } from "../../group/base/target.ts";
import { storeTarget } from "../service/store-target.ts";
import { isWorkerContext } from "../../support/platform/observed.ts";
import { requestBytes } from "../../support/memory/memory.ts";
import type { Env } from "../../support/settings/env.ts";

export interface ApiEnvironment {
  Bindings: Env;
}

export type ApiContext = Context<ApiEnvironment>;

const groupsPrefix = "/v1/groups/";
const plainPrefix = "/v1/";

export const maxTimeoutMs = 60_000;

/** The path as it was sent, still percent-encoded: keys are bytes, and decoding the path would lose some. */
export function rawPath(request: Request): string {
  const { url } = request;
  const start = url.indexOf("/", url.indexOf("://") + 3);
  const query = url.indexOf("?", start);
  const end = query === -1 ? url.indexOf("#", start) : query;
  return url.slice(start, end === -1 ? url.length : end);
}

/** Splits `/v1/groups/{group}/{rest}` or `/v1/{rest}`. All other paths belong to the default group. */
export function splitPath(path: string): { group: string; rest: string } {
  if (!path.startsWith(groupsPrefix)) return { group: defaultGroup, rest: path.slice(plainPrefix.length) };
  const end = path.indexOf("/", groupsPrefix.length);
  if (end === -1) return { group: path.slice(groupsPrefix.length), rest: "" };
  return { group: path.slice(groupsPrefix.length, end), rest: path.slice(end + 1) };
}

/**
 * The execution contexts of requests that have come over a service binding. The platform lets a request have six calls
 * open at a time, and such a request shares those six with the request that has sent it.
 */
export const boundContexts = new WeakSet<object>();

/**
 * Returns a function that keeps background work running after the response, with `waitUntil`. Returns undefined if that
 * is not needed: without an execution context, nothing ends the work of a request.
 */
export function keepAliveOf(c: ApiContext): KeepAlive | undefined {
  try {
    const context = c.executionCtx;
    // In a Durable Object, background work continues without `waitUntil`. Also, a Worker may let another request send
    // its calls to the nodes, but in a Durable Object such a call would bypass the output gate.
    if ("blockConcurrencyWhile" in context) return undefined;
    const keepAlive: KeepAlive = (work) => context.waitUntil(work);
    // A Durable Object may have passed a context of its own making, so only a real one counts as that of a Worker.
    if (!isWorkerContext(context)) return keepAlive;
    return Object.assign(keepAlive, { isWorker: true, isSoleCaller: !boundContexts.has(context) });
  } catch {
    return undefined;
  }
}

/** Undefined unless given. */
export function timeoutMsOf(parameters: Parameters): number | undefined {
  const rule = "must be a duration in ms, s or m, from 1ms to 60s";
  return parameters.number("timeout", parseDurationMs, 1, maxTimeoutMs, rule);
}

/** A request that has reached its handler. */
export interface RouteCall {
  readonly c: ApiContext;
  readonly cluster: ClusterClient;
  /** The names of the query parameters that the route accepts. */
  readonly known: readonly string[];
}

export interface GroupRequest extends Omit<RouteCall, "known"> {
  readonly request: Request;
  readonly headers: Headers;
  readonly target: Target;
  readonly store: StoreClient;
  /** The path after the group's, percent-encoded as it was sent. */
  readonly rest: string;
  readonly parameters: Parameters;
}

/** The routes that use `POST` but may consist only of reads, so that a reader may call them. */
const readingPosts: ReadonlySet<string> = new Set(["get", "txn", "batch"]);

/** The routes whose open requests take about `requestBytes` of memory, as measured. */
const lightRoutes = /^(?:kv|get|txn|batch|leases|locks|elections|watch|stream)(?:\/|$)/;
/**
 * The additional memory that a request to any other route counts with, because it can have several steps with their own
 * state. The shortest import takes about 25 kB.
 */
const stepsBytes = 3 * requestBytes;

/** Throws for parameters that are not `known`. */
export function groupRequest({ c, cluster, known }: RouteCall): GroupRequest {
  const request = c.req.raw;
  const { group, rest } = splitPath(c.req.path);
  const isRead = request.method === "GET" || request.method === "HEAD" || readingPosts.has(rest);
  const caller = callerOf(request);
  // The role is checked first. Otherwise a caller with the role `reader` could get other errors, which don't show that
  // its request can never succeed.
  if (!isRead) requireRole(caller, "writer", "change anything");
  // These routes read before they change anything, and a read can create a group.
  if (!isRead && rest.startsWith("cluster/")) requireRole(caller, "admin", "administer groups");
  refuseDoubleSlash(rest);
  // Clients send `partitioned=true`, without which a Worker of 0.10.0 creates a partition by use. It has no effect here.
  const parameters = new Parameters(request, parsePartition(group) === null ? known : [...known, "partitioned"]);
  const named = storeTarget(c.env, group, timeoutMsOf(parameters), keepAliveOf(c), caller, writesOf(request));
  if (request.method !== "GET") tieRepetition(request.headers, named);
  const memory = enterRequest(request, named.timeoutMs, lightRoutes.test(rest) ? 0 : stepsBytes);
  const target = { ...named, memory };
  const store = new StoreClient(cluster, target);
  return { c, cluster, request, headers: request.headers, target, store, rest, parameters };
}

/** Counts the request among the open ones. Throws `overloaded` if there are too many. */
export function enterRequest(request: Request, timeoutMs: number, workBytes = stepsBytes): RequestMemory {
  const memory = memoryOf(request);
  memory.waitMs = timeoutMs;
  memory.enter(request.url, workBytes);
  return memory;
}

/**
 * Keeps a retry from reaching a group that was deleted and created again after the first attempt. The idempotency keys
 * were deleted with the old group, so only the client knows that this is a retry. It sends the time since its first
 * attempt in `X-Raft-Retry-Ms`.
 * @internal
 */
export function tieRepetition(headers: Headers, { group, writes }: Target): void {
  const text = headers.get("x-raft-retry-ms");
  if (text === null) return;
  const elapsedMs = parseCount(text);
  if (elapsedMs === undefined) throw new ApiError("invalid_header", "X-Raft-Retry-Ms must be a whole number.");
  writes?.tie(group, elapsedMs);
}

const keysPrefix = "kv/";
const maxShownLength = 256;
const dots = 'A URL cannot contain the keys "." and "..": use POST /v1/get and POST /v1/txn for them.';

const dotSegment = /\/(?:\.|%2e){1,2}(?:\/|$)/i;

/**
 * The key in `kv/{key}`: any bytes, percent-encoded, with plain or encoded slashes. Refuses the segments `.` and `..`,
 * even as `%2e`. Most clients resolve them, and so does Cloudflare, so the request would reach another key when deployed
 * (URL Standard).
 */
export function keyOf(path: string): Uint8Array {
  if (dotSegment.test(path)) {
    throw new ApiError("invalid_key", `Write %2F for the slashes next to "." and "..". ${dots}`);
  }
  const key = decodePercent(path.slice(keysPrefix.length));
  if (key === undefined) throw new ApiError("invalid_key", 'Write "%" in a key as "%25".');
  if (key.length >= 1 && key.length <= maxKeyBytes) return key;
  const advice = key.length === 0 ? ` Lists are at /v1/kv, without a trailing slash. ${dots}` : "";
  throw new ApiError("invalid_key", `A key must be 1 to ${maxKeyBytes} bytes long.${advice}`);
}

/**
 * Returns the key in the path. Call it before the parameters are checked: for `/kv/?prefix=a`, the error should be
 * about the slash and not about the prefix.
 */
export function pathKeyOf(c: ApiContext): Uint8Array {
  return keyOf(splitPath(c.req.path).rest);
}

/**
 * Cloudflare can fold slashes that follow each other before a Worker sees them. Such a path would work in development,
 * and name another key when deployed.
 */
function refuseDoubleSlash(rest: string): void {
  if (!rest.startsWith(keysPrefix) || !rest.includes("//")) return;
  const advised = rest.slice(keysPrefix.length, maxShownLength).replaceAll(/^\/|\/(?=\/)/g, "%2F");
  const message = `Cloudflare may fold // into / before a deployed Worker sees it. Write the key as ${advised}.`;
  throw new ApiError("invalid_key", message);
}
