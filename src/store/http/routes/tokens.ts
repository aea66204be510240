/**
 * `/tokens`, `/token`, `/users` and `/usage`: the callers of a deployment, their rights and their quotas.
 *
 * The record of each token is a key in the system group, with its rights and the hashes of its secrets. Each isolate
 * caches the records in a `TokenDirectory`, so a change takes effect in other isolates only when their cached copy
 * expires. Only an admin of all groups may manage tokens.
 */

import { noQuotas, requireWholeDeployment, spaceOf } from "../../service/access/access.ts";
import { authorOf, logAccess } from "../../../group/base/log.ts";
import { StoreClient } from "../../service/store.ts";
import { defaultGroup, type Target } from "../../../group/base/target.ts";
import { callerTarget, systemTargetFor } from "../../service/store-target.ts";
import { disconnectToken } from "../../service/system/tokens/disconnection.ts";
import { digestOf, drawId, drawSecret, isTokenId, writeToken } from "../../service/access/secret.ts";
import type { TokenDirectory } from "../../service/system/tokens/token-directory.ts";
import {
  accessOf,
  type StoredSecret,
  type StoredToken,
  type TokenRecord,
  TokenStore,
  unknownToken,
} from "../../service/system/tokens/token-store.ts";
import { pageOfUsers } from "../../service/system/users/user-store.ts";
import { callerOf, writesOf } from "../auth/caller.ts";
import type { ApiApp } from "../base-app.ts";
import {
  type ApiContext,
  enterRequest,
  type GroupRequest,
  keepAliveOf,
  type RouteCall,
  timeoutMsOf,
} from "../group-request.ts";
import { readJsonBody, readOptionalJsonBody } from "../body/json-body.ts";
import { Fields } from "../body/json-fields.ts";
import { refuseIdempotency } from "../headers.ts";
import { encodeCursor, keyBeforePage, pageLimit, Parameters, refuseParameters } from "../parameters.ts";
import { ttlMsOf } from "../parse.ts";
import { read } from "../read.ts";
import { jsonResponse } from "../respond.ts";
import {
  changeRights,
  quotasJson,
  readRights,
  rightsJson,
  tokenJson,
  unlimited,
  warningOf,
} from "../auth/token-request.ts";
import { plainResource, resource } from "./resource.ts";

const defaultOverlap = "1h";
const maxOverlapMs = 90 * 24 * 60 * 60 * 1000;
/** The maximum number of secrets that a token has while it is rotated. */
const maxSecrets = 5;

/** Drops a token from this isolate's cache after each request about that token. */
export function forgetChangedTokens(app: ApiApp, directory: TokenDirectory): void {
  app.use("/v1/tokens/:id/*", async (c, next) => {
    await next();
    directory.forget(c.req.param("id"));
  });
}

/** Clients send `disconnect=true`, without which a Worker of 0.10.0 leaves connections open. It has no effect here. */
const changeQuery = ["disconnect"];

export const tokenRoutes = [
  plainResource("/v1/token", { GET: { query: null, handle: showCaller } }),
  plainResource("/v1/tokens", {
    GET: { query: ["limit", "cursor"], handle: administer(list) },
    POST: { hasBody: true, handle: administer(create) },
  }),
  plainResource("/v1/tokens/:id", {
    GET: administer(show),
    PATCH: { query: changeQuery, hasBody: true, handle: administer(change) },
    DELETE: { query: changeQuery, handle: administer(remove) },
  }),
  plainResource("/v1/tokens/:id/rotate", {
    POST: { query: changeQuery, hasBody: true, handle: administer(rotate) },
  }),
  resource("/v1/users", { GET: { query: ["cursor"], handle: listUsers } }),
];

function showCaller({ c }: RouteCall): Response {
  refuseParameters(c.req.raw);
  const access = callerOf(c.req.raw);
  const ofApiToken = { id: null, ...rightsJson({ ...unlimited, name: "", role: "admin" }), name: null };
  if (access === undefined) return jsonResponse(200, ofApiToken, undefined);
  const rights = rightsJson({ ...access, prefixes: access.prefixes.map((prefix) => new TextDecoder().decode(prefix)) });
  return jsonResponse(200, { id: isTokenId(access.scope) ? access.scope : null, ...rights }, undefined);
}

/** The response has the token's text, which is not stored and never shown again. */
async function create({ c, tokens, by }: Administration): Promise<Response> {
  refuseIdempotency(c.req.raw.headers, "after a lost response, list the tokens and delete what you can't use");
  const rights = readRights(await readJsonBody(c.req.raw), [defaultGroup]);
  const [id, secret] = [drawId(), drawSecret()];
  const creator = by.by_token === null ? {} : { createdBy: by.by };
  const record: TokenRecord = { ...rights, ...creator, createdAtMs: Date.now(), secrets: [await stored(secret)] };
  const position = await tokens.create(id, record);
  logAccess({ event: "token_created", name: record.name, token: id, ...by });
  return jsonResponse(201, { ...secretJson({ id, record }, secret), ...warningOf(record) }, position);
}

async function list({ tokens, parameters }: Administration): Promise<Response> {
  const limit = pageLimit(parameters);
  const { tokens: page, next, position } = await tokens.list(keyBeforePage(parameters), limit);
  const body = { tokens: page.map(tokenJson), cursor: next === null ? null : encodeCursor(next) };
  return jsonResponse(200, body, position);
}

async function show({ c, tokens }: Administration): Promise<Response> {
  return jsonResponse(200, tokenJson(await tokens.get(idOf(c))), undefined);
}

async function change({ c, tokens, by, disconnect }: Administration): Promise<Response> {
  const changes = await readJsonBody(c.req.raw);
  const { position, ...token } = await tokens.change(idOf(c), (record) => changeRights(record, changes));
  logAccess({ event: "token_changed", name: token.record.name, token: token.id, ...by });
  const body = { ...tokenJson(token), ...warningOf(token.record), ...(await disconnect()) };
  return jsonResponse(200, body, position);
}

/** The earlier secrets remain valid for the duration `overlap`. */
async function rotate({ c, tokens, by, disconnect }: Administration): Promise<Response> {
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
  const { position, ...token } = await tokens.change(idOf(c), (record) => {
    const earlier = record.secrets
      .map((one) => ({ ...one, untilMs: Math.min(one.untilMs ?? untilMs, untilMs) }))
      .filter((one) => one.untilMs > nowMs);
    return { ...record, secrets: [added, ...earlier].slice(0, maxSecrets) };
  });
  logAccess({ event: "token_rotated", name: token.record.name, token: token.id, ...by });
  const body = { ...secretJson(token, secret), earlier_until: new Date(untilMs).toISOString() };
  return jsonResponse(200, { ...body, ...(await disconnect()) }, position);
}

function secretJson(token: StoredToken, secret: string): object {
  return { token: writeToken({ id: token.id, secret }), ...tokenJson(token) };
}

async function remove({ c, tokens, by, disconnect }: Administration): Promise<Response> {
  const id = idOf(c);
  const found = await tokens.find(id);
  if (found === undefined) {
    // An earlier request may have deleted the token and left its connections.
    await disconnect();
    throw unknownToken();
  }
  const position = await tokens.delete(id);
  logAccess({ event: "token_deleted", name: found.record.name, token: id, ...by });
  return jsonResponse(200, { id, deleted: true, ...(await disconnect()) }, position);
}

interface Administration extends Pick<GroupRequest, "c" | "parameters"> {
  readonly tokens: TokenStore;
  readonly by: ReturnType<typeof authorOf>;
  /** Ends the connections that have rights which the token has lost. Returns the fields for the response. */
  readonly disconnect: () => Promise<{ readonly unreached: readonly string[] }>;
}

/** Adapts a handler that only an admin of the whole deployment may call. */
function administer(handle: (request: Administration) => Promise<Response>): (call: RouteCall) => Promise<Response> {
  return ({ c, cluster, known }) => {
    const access = callerOf(c.req.raw);
    requireWholeDeployment(access);
    const parameters = new Parameters(c.req.raw, known);
    const [timeoutMs, writes] = [timeoutMsOf(parameters), writesOf(c.req.raw)];
    const target = callerTarget(c.env, defaultGroup, timeoutMs, keepAliveOf(c), access, writes);
    const system = administeredSystem({ ...target, memory: enterRequest(c.req.raw, target.timeoutMs) });
    const disconnect = async () => ({ unreached: await disconnectToken(cluster, system, idOf(c)) });
    return handle({ c, parameters, tokens: new TokenStore(cluster, system), by: authorOf(access), disconnect });
  };
}

/** The system group. Throws `forbidden` unless the caller administers the whole deployment. */
function administeredSystem(target: Target): Target {
  requireWholeDeployment(target.access);
  return systemTargetFor(target, requireWholeDeployment);
}

function idOf(c: ApiContext): string {
  const id = c.req.param("id") ?? "";
  if (isTokenId(id)) return id;
  throw unknownToken();
}

async function stored(secret: string): Promise<StoredSecret> {
  return { sha256: await digestOf(secret), untilMs: null };
}

/** The users of etcd's API in all groups, which sign in without a token. */
async function listUsers({ cluster, target, parameters }: GroupRequest): Promise<Response> {
  const store = new StoreClient(cluster, administeredSystem(target));
  const { groups, next } = await pageOfUsers(store, keyBeforePage(parameters));
  const users = groups.flatMap(({ group, enabled, users: all }) =>
    all.map(({ name, roles, createdBy = null }) => ({ group, name, roles, enabled, created_by: createdBy })),
  );
  return jsonResponse(200, { users, cursor: next && encodeCursor(next) }, undefined);
}

export const usageRoutes = [resource("/usage", { GET: { query: ["token"], handle: showUsage } })];

/**
 * Counts the keys with the caller's prefixes, regardless of their author. Without a prefix, all keys of the group. An admin that
 * administers the tokens may ask for the usage of another token.
 */
async function showUsage(request: GroupRequest): Promise<Response> {
  const { cluster, target, parameters } = request;
  const id = parameters.text("token");
  const token = id === undefined ? null : await new TokenStore(cluster, administeredSystem(target)).get(id);
  const access = token === null ? target.access : accessOf(token.id, token.record);
  const prefixes = access === undefined ? [] : spaceOf(access);
  const { keys, bytes, revision, position } = await read(request, "usage", { kind: "usage", prefixes });
  const quotas = quotasJson(access?.quotas ?? noQuotas);
  return jsonResponse(200, { group: target.group, keys, bytes, quotas, revision }, position);
}
