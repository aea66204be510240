/** Authorization of requests to the public API. */

import { timingSafeEqual } from "hono/utils/buffer";
import type { Env } from "../../env.ts";
import { ApiError } from "../../cluster/errors.ts";
import { isFromOtherOrigin, isListedOrigin } from "./same-origin.ts";

const bearer = /^Bearer +(.+)$/i;
const controlCharacter = /\p{Cc}/u;
const loopback = /^https?:\/\/(?:localhost|127(?:\.\d{1,3}){3}|\[::1\])(?::\d+)?(?:[/?#]|$)/i;

/**
 * The deployment's token, undefined without one. White space around the secret does not count: `echo` and files end with
 * a line end, and no header can carry it. Throws for a secret that no client can send.
 */
export function apiToken({ API_TOKEN }: Pick<Env, "API_TOKEN">): string | undefined {
  const token = API_TOKEN?.trim() ?? "";
  if (!controlCharacter.test(token)) return token === "" ? undefined : token;
  // Also for the log, because clients see this error first. The secret itself stays out of both.
  // oxlint-disable-next-line eslint/no-console
  console.error(JSON.stringify({ event: "unusable_token", message: unusable }));
  throw new ApiError("no_token_configured", unusable);
}

/** The credential in the header of a request, if it has one. */
export function bearerOf(request: Request): string | undefined {
  return bearer.exec(request.headers.get("authorization") ?? "")?.[1];
}

/** Whether the request comes from the holder of `API_TOKEN`, or from this machine if that is open. Reads no records. */
export async function isFromFirstAdmin(request: Request, env: Env): Promise<boolean> {
  try {
    const [token, given] = [apiToken(env), bearerOf(request)];
    if (token === undefined) return isOpen(request, env);
    return given !== undefined && (await timingSafeEqual(given, token));
  } catch (error) {
    if (error instanceof ApiError) return false;
    throw error;
  }
}

export function unauthorized(message = "This API requires the header Authorization: Bearer <API_TOKEN>."): ApiError {
  return new ApiError("unauthorized", message, { headers: { "www-authenticate": 'Bearer realm="durable-raft"' } });
}

/**
 * Whether requests are accepted without a token. With DNS rebinding, a web page makes its own name resolve to this
 * machine, but the browser still sends that name: so the host must be a loopback name. To be on this machine is a credential
 * that a browser gives to every page: so the page must be the server's own, or a listed one.
 */
export function isOpen(request: Request, env: Env): boolean {
  if (env.RAFT_OPEN !== "loopback" || !loopback.test(request.url) || isFromOtherOrigin(request, env)) return false;
  // A proxy on this machine may have replaced the host of a page from elsewhere.
  const origin = request.headers.get("origin");
  return origin === null || loopback.test(origin) || isListedOrigin(origin, env);
}

/** Why a server without a token refuses a request, and what to do on this machine or in a deployment. */
export function closedReason({ url }: Request, { RAFT_OPEN: open }: Env): string {
  if (open === "loopback") return localOnly;
  return loopback.test(url) ? closedDevelopment : closed;
}

const closedDevelopment =
  "This server has no API token, so it refuses everything but /healthz. Open it to this machine: " +
  "npx wrangler dev --var RAFT_OPEN:loopback";
const closed =
  "This deployment has no API token, so it refuses everything but /healthz. Set one: npx wrangler secret put API_TOKEN";
const unusable =
  "The secret API_TOKEN has a line end or another control character, which no header can carry, so no client can be " +
  "authorized. Set another: npx wrangler secret put API_TOKEN";
/** The developer has no token to set, but can use another host name. */
const localOnly =
  "This server runs without a token, so it accepts only requests to localhost or 127.0.0.1, and only from its own " +
  "pages. RAFT_ACCESS.origins in wrangler.toml admits other origins.";
