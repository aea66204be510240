/**
 * Determines what the sender of a request may do.
 *
 * A caller has one of three credentials:
 *
 * - The secret `API_TOKEN`. Its holder is the "first admin", and may do everything.
 * - A token that an admin has created, whose rights are stored in the system group.
 * - A JSON Web Token, whose rights follow from the rules in `RAFT_JWT` (`jwt.ts`).
 *
 * A server without `API_TOKEN` refuses all requests, unless it is "open": `RAFT_OPEN=loopback` admits requests from the
 * same machine, for development.
 */

import { parseDurationMs } from "../../../support/time/duration.ts";
import type { Access } from "../../service/access/access.ts";
import { logAccess } from "../../../group/base/log.ts";
import { asOpenRequest } from "../../service/access/open-request.ts";
import type { LookupContext } from "../../service/system/record-cache.ts";
import type { ClusterClient } from "../../../group/client/cluster-client.ts";
import type { KeepAlive } from "../../../group/routing/transport/node-call.ts";
import { defaultTimeoutMs } from "../../../group/base/target.ts";
import { accessSettingsOf } from "../../service/store-target.ts";
import { matchesSecret, readToken, resemblesToken } from "../../service/access/secret.ts";
import { TokenDirectory } from "../../service/system/tokens/token-directory.ts";
import { UserDirectory } from "../../service/system/users/user-directory.ts";
import { type Env, hasStore } from "../../../support/settings/env.ts";
import { isFromOtherOrigin } from "../../../support/origin.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { maxTimeoutMs, rawPath } from "../group-request.ts";
import { unauthorized } from "./caller.ts";
import { authorizeJwt } from "./jwt.ts";

/** Checks credentials. Create one per isolate, because it caches the tokens that it has looked up. */
export class Authorizer {
  readonly tokens: TokenDirectory;
  /** The accounts with a name and a password, which exist only in etcd's API. */
  readonly users: UserDirectory;
  private readonly cluster: ClusterClient;

  constructor(cluster: ClusterClient) {
    this.cluster = cluster;
    this.tokens = new TokenDirectory(cluster);
    this.users = new UserDirectory(cluster);
  }

  /**
   * Returns the caller's rights, or undefined if it may do everything. Throws an `ApiError` if the caller has no
   * rights, or if they can't be read.
   *
   * @param given the credential in the request, if it has one
   */
  async authorize(
    request: Request,
    given: string | undefined,
    env: Env,
    keepAlive?: KeepAlive,
  ): Promise<Access | undefined> {
    const first = apiToken(env);
    if (first !== undefined && given !== undefined && matchesSecret(given, first)) return undefined;
    if (first === undefined && !isOpen(request, env)) {
      throw new ApiError("no_token_configured", closedReason(request, env));
    }
    const token = given === undefined || !hasStore(env) ? undefined : readToken(given);
    if (token !== undefined) {
      // The request will need the leader of the default group, so the search for it runs during the lookup of the
      // token.
      if (mayWriteDefaultGroup(request)) this.cluster.searchEarly(env, keepAlive);
      return await this.tokens.authorize(token, lookupFor(request, env, keepAlive));
    }
    const settings = env.RAFT_JWT ?? undefined;
    const jwt = jwtOf(request, given);
    if (settings !== undefined && jwt !== undefined) {
      // Cloudflare Access makes its header from a cookie, which a browser also sends for the pages of other origins.
      if (given === undefined && isFromOtherOrigin(request, () => accessSettingsOf(env).origins)) {
        logAccess({ event: "forbidden", reason: "other_origin", origin: request.headers.get("origin") });
        const advice = "Send a token in the header Authorization, or list the origin in RAFT_ACCESS.origins.";
        throw new ApiError("forbidden", `A page of another origin may not use your sign-in. ${advice}`);
      }
      return await asOpenRequest(request.url + jwt, () => authorizeJwt(jwt, settings));
    }
    // An open server needs no token, so it ignores a credential that is meant for another deployment. But a mistyped
    // token of its own must not get all rights.
    if (given !== undefined && (first !== undefined || resemblesToken(given))) {
      throw unauthorized("This token is invalid, or belongs to another API.");
    }
    if (first !== undefined) throw unauthorized();
    return undefined;
  }
}

const defaultStore = /^\/v1\/(?:groups\/default\/)?(?:kv|txn|batch|leases|locks|elections|limits)(?:\/|$)/;

function mayWriteDefaultGroup(request: Request): boolean {
  return request.method !== "GET" && request.method !== "HEAD" && defaultStore.test(rawPath(request));
}

/**
 * Returns the context for looking up the token of a request, with the request's `timeout`. The parameters are not
 * validated yet, so a malformed timeout counts as the default here. The route refuses it later.
 */
export function lookupFor({ url }: Request, env: Env, keepAlive?: KeepAlive): LookupContext {
  const given = url.includes("timeout=") ? new URL(url).searchParams.get("timeout") : null;
  const timeoutMs = Math.min(parseDurationMs(given ?? "") ?? defaultTimeoutMs, maxTimeoutMs);
  return { env, keepAlive, timeoutMs, urlOfNew: url };
}

const bearer = /^Bearer +(.+)$/i;
const jwtForm = /^[\w-]+\.[\w-]+\.[\w-]+$/;
const controlCharacter = /\p{Cc}/u;
const loopback = /^https?:\/\/(?:localhost|127(?:\.\d{1,3}){3}|\[::1\])(?::\d+)?(?:[/?#]|$)/i;

/**
 * The deployment's token, undefined without one. White space around the secret does not count: `echo` and files end with
 * a line end, and no header can carry it. Throws for a secret that no client can send.
 */
export function apiToken({ API_TOKEN }: Pick<Env, "API_TOKEN">): string | undefined {
  const secret: unknown = API_TOKEN ?? "";
  const token = typeof secret === "string" ? secret.trim() : undefined;
  if (token !== undefined && !controlCharacter.test(token)) return token === "" ? undefined : token;
  const message = token === undefined ? notText : unusable;
  // The message is logged too, because otherwise only clients would see it. Neither the log nor the error contains the
  // secret.
  // oxlint-disable-next-line eslint/no-console
  console.error(JSON.stringify({ event: "unusable_token", message }));
  throw new ApiError("no_token_configured", message);
}

export function bearerOf(request: Request): string | undefined {
  return bearer.exec(request.headers.get("authorization") ?? "")?.[1];
}

/** The JSON Web Token of a request, if it has one. Cloudflare Access adds it to each request that it lets through. */
export function jwtOf(request: Request, given: string | undefined): string | undefined {
  if (given === undefined) return request.headers.get("cf-access-jwt-assertion") ?? undefined;
  return jwtForm.test(given) ? given : undefined;
}

/** Whether the request comes from the holder of `API_TOKEN`, or from this machine if that is open. Reads no records. */
export function isFromFirstAdmin(request: Request, env: Env): boolean {
  try {
    const [token, given] = [apiToken(env), bearerOf(request)];
    if (token === undefined) return isOpen(request, env);
    return given !== undefined && matchesSecret(given, token);
  } catch (error) {
    if (error instanceof ApiError) return false;
    throw error;
  }
}

/**
 * Whether this request is accepted without a token, which needs `RAFT_OPEN=loopback`.
 *
 * A request from this machine can still come from a hostile page in the developer's browser, in two ways. With DNS
 * rebinding, the page makes its own name resolve to this machine. The browser still sends that name, so the host must
 * be a loopback name. The page can also call `localhost` directly. So its origin must be the server's own, or one that
 * `RAFT_ACCESS.origins` lists.
 */
export function isOpen(request: Request, env: Env): boolean {
  if (env.RAFT_OPEN !== "loopback" || !loopback.test(request.url)) return false;
  const origin = request.headers.get("origin");
  const listed = (): readonly string[] => accessSettingsOf(env).origins;
  if (isFromOtherOrigin(request, listed)) return false;
  // A proxy on this machine may have replaced the host of a page from elsewhere.
  return origin === null || loopback.test(origin) || listed().includes(origin);
}

/** The reason for a refusal by a server without a token, with advice for use on this machine or in a deployment. */
export function closedReason({ url }: Request, { RAFT_OPEN: open }: Env): string {
  if (open === "loopback") return localOnly;
  return loopback.test(url) ? closedDevelopment : closed;
}

const closedDevelopment =
  "This server has no API token, so it refuses everything but /healthz. Open it to this machine: " +
  "npx wrangler dev --var RAFT_OPEN:loopback. With Vite, put RAFT_OPEN=loopback into .dev.vars.";
const closed =
  "This deployment has no API token, so it refuses everything but /healthz. Set one: npx wrangler secret put API_TOKEN";
const unusable =
  "The secret API_TOKEN contains a line break or another control character, which no header can carry, so no client can be " +
  "authorized. Set a new one: npx wrangler secret put API_TOKEN";
const notText =
  "API_TOKEN is not text, so no client can be authorized. A binding to Secrets Store is not supported. Remove API_TOKEN " +
  "from the Worker's configuration, and set it as a secret: npx wrangler secret put API_TOKEN";
/**
 * The refusal by an open server. It does not advise setting a token, because the developer can use another host name
 * instead.
 */
const localOnly =
  "This server runs without a token, so it accepts only requests to localhost or 127.0.0.1, and only from its own " +
  "pages. RAFT_ACCESS.origins in the Worker's configuration admits other origins.";
