/** Identifies the caller of etcd's API: a token of the deployment or of a user, in each form that etcd's clients send. */

import { apiToken, type Authorizer, closedReason, isOpen, jwtOf, lookupFor } from "../http/auth/auth.ts";
import type { Access } from "../service/access/access.ts";
import type { Target } from "../../group/base/target.ts";
import { readUserToken } from "../service/system/users/password.ts";
import { type Env, isIdentifier } from "../../support/settings/env.ts";
import { invalidArgument, StatusError } from "./status.ts";

const authorization = /^(?:Bearer +(.+)|(\S+))$/i;
/** A browser cannot set headers of a WebSocket, so the token is its second subprotocol. */
const subprotocols = /^ *Bearer *, *(\S+) *$/i;

/** The error for a request without a token. etcd's clients recognize this text, and then authenticate. */
export function userNameEmpty(): StatusError {
  return invalidArgument("etcdserver: user name is empty");
}

/**
 * Returns the rights of the caller. Returns null if a token is needed and the request has none. Throws an error if the
 * token is wrong, or if the deployment has no token and is closed.
 */
export async function identify(
  authorizer: Authorizer,
  request: Request,
  { env, group, keepAlive }: Pick<Target, "env" | "group" | "keepAlive">,
): Promise<Caller | null> {
  const given = tokenOf(request.headers);
  requireUsable(request, env);
  if (apiToken(env) !== undefined) {
    const hasJwt = (env.RAFT_JWT ?? null) !== null && jwtOf(request, given) !== undefined;
    if (given === undefined && !hasJwt) return null;
  }
  const user = given === undefined ? undefined : readUserToken(given);
  const isUser = user !== undefined && isIdentifier(group);
  const access = isUser
    ? await authorizer.users.authorize(user, group, lookupFor(request, env, keepAlive))
    : await authorizer.authorize(request, given, env, keepAlive);
  return { access };
}

/** Throws if the deployment has no token and is closed to this request. */
export function requireUsable(request: Request, env: Env): void {
  if (apiToken(env) !== undefined || isOpen(request, env)) return;
  throw new StatusError("permissionDenied", `etcdserver: permission denied. ${closedReason(request, env)}`);
}

export interface Caller {
  /** Undefined: everything. */
  readonly access: Access | undefined;
}

/** The subprotocol that confirms a token sent with a WebSocket; undefined without one. */
export function subprotocolOf(headers: Headers): string | undefined {
  return subprotocols.test(headers.get("sec-websocket-protocol") ?? "") ? "Bearer" : undefined;
}

function tokenOf(headers: Headers): string | undefined {
  const [, bearer, bare] = authorization.exec(headers.get("authorization") ?? "") ?? [];
  return bearer ?? bare ?? subprotocols.exec(headers.get("sec-websocket-protocol") ?? "")?.[1];
}
