/** Finds out what the sender of a request may do. */

import { timingSafeEqual } from "hono/utils/buffer";
import type { Access } from "../../cluster/access/access.ts";
import type { ClusterClient } from "../../cluster/cluster-client.ts";
import { ApiError } from "../../cluster/errors.ts";
import { logAccess } from "../../cluster/access/log.ts";
import type { KeepAlive } from "../../cluster/routing/node-call.ts";
import { readToken, resemblesToken } from "../../cluster/tokens/secret.ts";
import { TokenDirectory } from "../../cluster/tokens/token-directory.ts";
import { UserDirectory } from "../../cluster/users/user-directory.ts";
import type { Env } from "../../env.ts";
import { apiToken, closedReason, isOpen, unauthorized } from "./auth.ts";
import { JwtAuthorizer, jwtOf } from "./jwt.ts";
import { isFromOtherOrigin } from "./same-origin.ts";

/** Undefined if the deployment accepts no JSON Web Tokens. */
export function jwtSettingsIn(env: Env): unknown {
  return env.RAFT_JWT ?? undefined;
}

/** Create one per isolate, because it remembers tokens. */
export class Authorizer {
  readonly tokens: TokenDirectory;
  /** Only etcd's API knows users. */
  readonly users: UserDirectory;
  private readonly jwts = new JwtAuthorizer();

  constructor(cluster: ClusterClient) {
    this.tokens = new TokenDirectory(cluster);
    this.users = new UserDirectory(cluster);
  }

  /**
   * Returns undefined for a caller who may do everything. Throws an `ApiError` for one who may do nothing, or whose rights
   * can't be read.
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
    if (first !== undefined && given !== undefined && (await timingSafeEqual(given, first))) return undefined;
    if (first === undefined && !isOpen(request, env)) {
      throw new ApiError("no_token_configured", closedReason(request, env));
    }
    const token = given === undefined ? undefined : readToken(given);
    if (token !== undefined) {
      return await this.tokens.authorize(token, { env, keepAlive });
    }
    const settings = jwtSettingsIn(env);
    const jwt = jwtOf(request, given);
    if (settings !== undefined && jwt !== undefined) {
      // Cloudflare Access makes its header from a cookie, which a browser also sends for the pages of other origins.
      if (given === undefined && isFromOtherOrigin(request, env)) throw otherOrigin(request);
      return await this.jwts.authorize(jwt, settings);
    }
    // An open server ignores the tokens of other deployments. But it must not allow everything for a mistyped one.
    if (given !== undefined && (first !== undefined || resemblesToken(given))) {
      throw unauthorized("This token is wrong, or for another API.");
    }
    if (first !== undefined) throw unauthorized();
    return undefined;
  }
}

function otherOrigin({ headers }: Request): ApiError {
  logAccess({ event: "forbidden", reason: "other_origin", origin: headers.get("origin") });
  const advice = "Send a token in the header Authorization, or list the origin in RAFT_ACCESS.origins.";
  return new ApiError("forbidden", `A page of another origin may not use your sign-in. ${advice}`);
}
