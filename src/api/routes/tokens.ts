/** `/tokens` and `/token`: what callers may do, and for how long. */

import { Hono } from "hono";
import { type Access, requireWholeDeployment } from "../../cluster/access/access.ts";
import type { ClusterClient } from "../../cluster/cluster-client.ts";
import { ApiError } from "../../cluster/errors.ts";
import { authorOf, logAccess } from "../../cluster/access/log.ts";
import { defaultGroup, groupTarget, systemTargetFor } from "../../cluster/target.ts";
import { disconnectToken } from "../../cluster/tokens/disconnection.ts";
import type { StoredSecret, TokenRecord } from "../../cluster/tokens/record.ts";
import { digestOf, drawId, drawSecret, isTokenId, writeToken } from "../../cluster/tokens/secret.ts";
import type { TokenDirectory } from "../../cluster/tokens/token-directory.ts";
import { TokenStore, unknownToken } from "../../cluster/tokens/token-store.ts";
import { maxPageItems } from "../../kv/limits.ts";
import { callerOf, writesOf } from "../auth/caller.ts";
import { decodeCursor, encodeCursor } from "../cursor.ts";
import { type ApiContext, type ApiEnvironment, keepAliveOf, timeoutMsOf } from "../group-request.ts";
import { refuseIdempotency } from "../idempotency.ts";
import { Fields, readJsonBody, readOptionalJsonBody } from "../body/json-fields.ts";
import { ttlMsOf } from "../lifetime.ts";
import { onlyMethods } from "../method.ts";
import { Parameters, refuseParameters } from "../parameters.ts";
import { jsonResponse } from "../respond.ts";
import { changeRights, quotasJson, readRights, tokenJson, warningOf } from "../auth/token-request.ts";

const defaultLimit = 100;
const defaultOverlap = "1h";
const maxOverlapMs = 90 * 24 * 60 * 60 * 1000;
/** The most secrets that a token has while it is rotated. */
const maxSecrets = 5;

/** @param directory gets the changes that this isolate makes at once */
export function tokenRoutes(cluster: ClusterClient, directory: TokenDirectory): Hono<ApiEnvironment> {
  const routes = new Hono<ApiEnvironment>();
  routes.use("/tokens/:id/*", async (c, next) => {
    await next();
    directory.forget(c.req.param("id"));
  });
  routes.get("/token", showCaller);
  routes.all("/token", onlyMethods("GET, HEAD"));
  routes.get("/tokens", (c) => list(cluster, c));
  routes.post("/tokens", (c) => create(cluster, c));
  routes.all("/tokens", onlyMethods("GET, HEAD, POST"));
  routes.get("/tokens/:id", (c) => show(cluster, c));
  routes.patch("/tokens/:id", (c) => change(cluster, c));
  routes.delete("/tokens/:id", (c) => remove(cluster, c));
  routes.all("/tokens/:id", onlyMethods("GET, HEAD, PATCH, DELETE"));
  routes.post("/tokens/:id/rotate", (c) => rotate(cluster, c));
  routes.all("/tokens/:id/rotate", onlyMethods("POST"));
  return routes;
}

/** Shows what the caller may do. */
function showCaller(c: ApiContext): Response {
  refuseParameters(c.req.raw.url);
  const access = callerOf(c.req.raw);
  return jsonResponse(200, access === undefined ? firstAdmin : accessJson(access), undefined);
}

const unlimited = { keys: null, bytes: null, requests_per_second: null };
/** The holder of `API_TOKEN`. */
const firstAdmin = {
  id: null,
  name: null,
  role: "admin",
  groups: ["*"],
  prefixes: [],
  expires_at: null,
  quotas: unlimited,
};
const decoder = new TextDecoder();

function accessJson({ scope, name, role, groups, prefixes, expiresAtMs, quotas }: Access): unknown {
  return {
    id: isTokenId(scope) ? scope : null,
    name,
    role,
    groups,
    prefixes: prefixes.map((prefix) => decoder.decode(prefix)),
    expires_at: expiresAtMs === null ? null : new Date(expiresAtMs).toISOString(),
    quotas: quotasJson(quotas),
  };
}

/** The response has the token's text, which is not stored and never shown again. */
async function create(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { store, by } = administration(cluster, c);
  refuseIdempotency(c.req.raw.headers, "after a lost response, list the tokens and delete what you can't use");
  const rights = readRights(await readJsonBody(c.req.raw));
  const [id, secret] = [drawId(), drawSecret()];
  const creator = by.by_token === null ? {} : { createdBy: by.by };
  const record: TokenRecord = { ...rights, ...creator, createdAtMs: Date.now(), secrets: [await stored(secret)] };
  const position = await store.create(id, record);
  logAccess({ event: "token_created", name: record.name, token: id, ...by });
  return jsonResponse(
    201,
    { token: writeToken({ id, secret }), ...tokenJson({ id, record }), ...warningOf(record) },
    position,
  );
}

async function list(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { store, parameters } = administration(cluster, c, ["limit", "cursor"]);
  const limit = parameters.count("limit") ?? defaultLimit;
  if (limit < 1 || limit > maxPageItems) {
    throw new ApiError("invalid_parameter", `limit must be an integer from 1 to ${maxPageItems}.`);
  }
  const cursor = parameters.text("cursor") ?? "";
  const after = cursor === "" ? null : decodeCursor(cursor);
  if (after === undefined) throw new ApiError("invalid_parameter", "cursor must come from an earlier page.");
  const { tokens, next, position } = await store.list(after, limit);
  const body = { tokens: tokens.map(tokenJson), cursor: next === null ? null : encodeCursor(next) };
  return jsonResponse(200, body, position);
}

async function show(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { store } = administration(cluster, c);
  const found = await store.find(idOf(c));
  if (found === undefined) throw unknownToken();
  return jsonResponse(200, tokenJson(found), undefined);
}

async function change(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { store, by, disconnect } = administration(cluster, c, ["disconnect"]);
  const body = await readJsonBody(c.req.raw);
  const { position, ...token } = await store.change(idOf(c), (record) => changeRights(record, body));
  logAccess({ event: "token_changed", name: token.record.name, token: token.id, ...by });
  return jsonResponse(
    200,
    { ...tokenJson(token), ...warningOf(token.record), ...(await disconnect(token.reach)) },
    position,
  );
}

/** The earlier secrets go on working for the time `overlap`. */
async function rotate(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { store, by, disconnect } = administration(cluster, c, ["disconnect"]);
  refuseIdempotency(c.req.raw.headers, "after a lost response, rotate again");
  const fields = new Fields(await readOptionalJsonBody(c.req.raw), "", ["overlap"]);
  const overlap = fields.words("overlap") ?? defaultOverlap;
  const overlapMs = /^0+[a-z]*$/.test(overlap)
    ? 0
    : ttlMsOf(overlap, (_, rule) => fields.refuse("overlap", rule), maxOverlapMs);
  const secret = drawSecret();
  const added = await stored(secret);
  const nowMs = Date.now();
  const untilMs = nowMs + overlapMs;
  const { position, ...token } = await store.change(idOf(c), (record) => {
    const earlier = record.secrets
      .map((one) => ({ ...one, untilMs: Math.min(one.untilMs ?? untilMs, untilMs) }))
      .filter((one) => one.untilMs > nowMs);
    return { ...record, secrets: [added, ...earlier].slice(0, maxSecrets) };
  });
  logAccess({ event: "token_rotated", name: token.record.name, token: token.id, ...by });
  const until = new Date(untilMs).toISOString();
  return jsonResponse(
    200,
    {
      token: writeToken({ id: token.id, secret }),
      ...tokenJson(token),
      earlier_until: until,
      ...(await disconnect(token.reach)),
    },
    position,
  );
}

async function remove(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { store, by, disconnect } = administration(cluster, c, ["disconnect"]);
  const id = idOf(c);
  const found = await store.find(id);
  if (found === undefined) {
    // An earlier request may have deleted the token and left its connections.
    await disconnect(["*"]);
    throw unknownToken();
  }
  const position = await store.delete(id);
  logAccess({ event: "token_deleted", name: found.record.name, token: id, ...by });
  return jsonResponse(200, { id, deleted: true, ...(await disconnect(found.reach)) }, position);
}

interface Administration {
  readonly store: TokenStore;
  readonly parameters: Parameters;
  readonly by: ReturnType<typeof authorOf>;
  /** Ends the token's connections to these groups if the request asks for that. Returns the fields for the response. */
  readonly disconnect: (groups: readonly string[]) => Promise<object>;
}

/** Throws `forbidden` unless the caller administers the whole deployment. */
function administration(cluster: ClusterClient, c: ApiContext, known: readonly string[] = []): Administration {
  const access = callerOf(c.req.raw);
  requireWholeDeployment(access);
  const parameters = new Parameters(c.req.raw.url, ["timeout", ...known]);
  const timeoutMs = timeoutMsOf(parameters.text("timeout"));
  const caller = groupTarget(c.env, defaultGroup, timeoutMs, keepAliveOf(c), access, writesOf(c.req.raw));
  const target = systemTargetFor(caller, requireWholeDeployment);
  const disconnects = known.includes("disconnect") && parameters.firmFlag("disconnect");
  const disconnect = async (groups: readonly string[]): Promise<object> => {
    if (!disconnects) return {};
    return { unreached: await disconnectToken(cluster, target, idOf(c), groups) };
  };
  return { store: new TokenStore(cluster, target), parameters, by: authorOf(access), disconnect };
}

function idOf(c: ApiContext): string {
  const id = c.req.param("id") ?? "";
  if (isTokenId(id)) return id;
  throw unknownToken();
}

async function stored(secret: string): Promise<StoredSecret> {
  return { sha256: await digestOf(secret), untilMs: null };
}
