/**
 * etcd's JSON gateway as a hono app: paths, methods, headers and error responses.
 *
 * etcd offers each gRPC method as `POST /v3/{service}/{method}` with a JSON body, which it calls its gateway. A unary
 * method returns one JSON object. A streaming one returns lines of JSON, or uses a WebSocket. Errors have etcd's form
 * (`status.ts`).
 */

import { Hono } from "hono";
import type { Authorizer } from "../http/auth/auth.ts";
import { type ApiContext, type ApiEnvironment, keepAliveOf } from "../http/group-request.ts";
import { isAuthorized, logAdministration, setCaller, writesOf } from "../http/auth/caller.ts";
import { noAccess, requireRole } from "../service/access/access.ts";
import type { ClusterClient } from "../../group/client/cluster-client.ts";
import { ApiError } from "../../group/base/errors.ts";
import { memoryOf } from "../http/body/request-memory.ts";
import { mountPointOf } from "../http/mount-point.ts";
import { jsonBody, respond, uncached } from "../http/respond.ts";
import { StoreClient } from "../service/store.ts";
import { defaultGroup, type Target } from "../../group/base/target.ts";
import { storeTarget } from "../service/store-target.ts";
import { guarded } from "../service/access/permit.ts";
import { identify, type Caller, requireUsable, subprotocolOf, userNameEmpty } from "./access.ts";
import type { Call } from "./call.ts";
import { statusOf, StatusError } from "./status.ts";
import { enterStream, lineStream, socketStream } from "./streams.ts";
import type { StreamMethod } from "./method.ts";
import { administeringMethods, authenticatePath, methods, rolesOfMethods, unauthenticatedMethods } from "./methods.ts";
import { readDocument, readDocuments, readOnlyDocument } from "./request-body.ts";
import { etcdClusterVersion, etcdVersion } from "./services/maintenance.ts";

/**
 * Matches the part of the path before `/v3/`, which names the group. A client appends the paths of its later calls to
 * that part.
 */
const prefix = /^\/v1\/groups\/([^/]+)/;
const method = /\/v3(?:alpha|beta)?\/(.*)$/;
/**
 * Pages of any origin may call this API with a token. `Authorizer` does not let them use the credentials that a browser
 * adds by itself.
 */
const allowOrigin = { "access-control-allow-origin": "*" };
const answerHeaders = { "content-type": "application/json", "cache-control": uncached, ...allowOrigin };
const sharedHeaders = new Headers(answerHeaders);
/** Proxies close a connection that is silent for a minute or more. */
const maxSilenceMs = 50_000;
const corsHeaders = {
  ...allowOrigin,
  "access-control-allow-methods": "POST, GET, OPTIONS, PUT, DELETE",
  "access-control-allow-headers": "accept, content-type, authorization",
};

export function etcdRoutes(cluster: ClusterClient, authorizer: Authorizer): Hono<ApiEnvironment> {
  const routes = new Hono<ApiEnvironment>();
  for (const version of ["v3", "v3beta", "v3alpha"]) {
    routes.all(`/${version}/*`, async (c) => {
      const { raw } = c.req;
      const path = method.exec(c.req.path)?.[1] ?? "";
      const response = await answer(cluster, authorizer, c, path);
      const isLogged = administeringMethods.has(path) && isAuthorized(raw);
      if (isLogged) logAdministration(raw, siteOf(c).group, response.status);
      return response;
    });
  }
  // antietcd's command line opens its WebSocket here. Below a group this path belongs to the REST API.
  routes.get("/watch", (c, next) =>
    c.req.path === "/watch" && isUpgrade(c) ? answer(cluster, authorizer, c, "watch") : next(),
  );
  routes.get("/version", () => json({ etcdserver: etcdVersion, etcdcluster: etcdClusterVersion }));
  routes.get("/health", (c) => health(cluster, authorizer, c));
  return routes;
}

async function answer(cluster: ClusterClient, authorizer: Authorizer, c: ApiContext, path: string): Promise<Response> {
  const called = methods.get(path);
  if (c.req.method === "OPTIONS") return new Response(null, { headers: corsHeaders });
  if (called === undefined) return text(404, "Not Found");
  const isSocket = called.kind !== "unary" && c.req.method === "GET" && isUpgrade(c);
  if (c.req.method !== "POST" && !isSocket) return text(405, "Method Not Allowed");
  try {
    // The caller's token may have expired, so authentication ignores it.
    const isOpen = path === authenticatePath;
    const site = siteOf(c);
    if (isOpen) requireUsable(c.req.raw, c.env);
    const caller = isOpen ? null : await identify(authorizer, c.req.raw, site);
    const allowed = isOpen || caller !== null ? called : unauthenticatedMethods.get(path);
    if (allowed === undefined) throw userNameEmpty();
    requireRole(caller?.access, rolesOfMethods.get(path) ?? "reader", "change anything");
    const call = callOf(cluster, authorizer, c, site, caller);
    if (path === "election/campaign" || path === "lock/lock") memoryOf(c.req.raw).use = "waiters";
    if (allowed.kind === "unary") return json(await allowed.answer(call, await readDocument(c.req.raw)));
    return isSocket ? overSocket(allowed, call, c.req.raw) : await overHttp(allowed, call, c.req.raw);
  } catch (error) {
    return failure(error instanceof ApiError ? writesOf(c.req.raw).qualify(error) : error, called.kind !== "unary");
  }
}

function isUpgrade(c: ApiContext): boolean {
  return c.req.header("upgrade")?.toLowerCase() === "websocket";
}

function overSocket(called: StreamMethod, call: Call, request: Request): Response {
  const serve = (requests: AsyncIterable<unknown>, send: (text: string) => Promise<void>, signal: AbortSignal) =>
    called.serve({ ...call, signal }, requests, send);
  return socketStream(serve, subprotocolOf(request.headers), call.target.access);
}

async function overHttp(called: StreamMethod, call: Call, request: Request): Promise<Response> {
  const requests = called.kind === "oneToMany" ? await readOnlyDocument(request) : readDocuments(request);
  const leave = called.kind === "oneToMany" ? undefined : enterStream(call.target.access);
  return await lineStream(
    (send, signal) => called.serve({ ...call, maxSilenceMs, signal }, requests, send).finally(leave),
    // Without this header, `wrangler dev` compresses JSON and holds lines back.
    { ...answerHeaders, "content-encoding": "identity" },
    request.signal,
  );
}

/** The group that a request addresses, with the bindings and the context in which the request runs. */
interface Site extends Pick<Target, "env" | "group" | "keepAlive"> {
  /** The path before `/v3/`. */
  readonly start: string;
}

function siteOf(c: ApiContext): Site {
  const [start = "", group = defaultGroup] = prefix.exec(c.req.path) ?? [];
  return { start, group, env: c.env, keepAlive: keepAliveOf(c) };
}

/** @param caller null for a method that is open to all: it can't reach the group */
function callOf(
  cluster: ClusterClient,
  authorizer: Authorizer,
  c: ApiContext,
  { start, group, keepAlive }: Site,
  caller: Caller | null,
): Call {
  if (caller !== null) setCaller(c.req.raw, c.env, caller.access);
  const named = storeTarget(c.env, group, undefined, keepAlive, caller?.access, writesOf(c.req.raw));
  const target = caller === null ? { ...named, access: guarded(noAccess) } : { ...named, memory: memoryOf(c.req.raw) };
  const store = new StoreClient(cluster, target);
  return {
    cluster,
    authorizer,
    store,
    target,
    // Few methods need these two, and the platform creates an object for each.
    get url() {
      return new URL(c.req.raw.url).origin + mountPointOf(c.req.raw).path + start;
    },
    get signal() {
      return c.req.raw.signal;
    },
    background: (work) => keepAlive?.(work),
  };
}

/** A group is healthy if its leader confirms that it leads. */
async function health(cluster: ClusterClient, authorizer: Authorizer, c: ApiContext): Promise<Response> {
  let call: Call;
  try {
    const site = siteOf(c);
    const caller = await identify(authorizer, c.req.raw, site);
    if (caller === null) throw userNameEmpty();
    call = callOf(cluster, authorizer, c, site, caller);
    memoryOf(c.req.raw).enter(c.req.url);
  } catch (error) {
    return failure(error, false);
  }
  try {
    await call.store.query("status", { kind: "status" });
    return json({ health: "true", reason: "" });
  } catch (error) {
    return json({ health: "false", reason: statusOf(error).message }, 503);
  }
}

/** The response to a request that failed before its stream began. */
function failure(error: unknown, isStream: boolean): Response {
  const status = statusOf(error);
  const isOwn = !isStream || error instanceof StatusError;
  const retry = status.httpStatus === 503 || status.httpStatus === 429 ? { "retry-after": "1" } : {};
  return json(isOwn ? status.body() : status.streamBody(), status.httpStatus, retry);
}

function json(body: unknown, status = 200, more: Readonly<Record<string, string>> = {}): Response {
  return respond(status, body instanceof ReadableStream ? body : jsonBody(body), sharedHeaders, more);
}

function text(status: number, body: string): Response {
  return new Response(body, { status, headers: { "content-type": "text/plain; charset=utf-8", ...allowOrigin } });
}
