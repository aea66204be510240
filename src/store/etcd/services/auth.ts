/**
 * etcd's Auth service, apart from the management of users and roles: authenticates callers, and enables or disables
 * authentication.
 */

import { apiToken } from "../../http/auth/auth.ts";
import type { Access } from "../../service/access/access.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { StoreClient } from "../../service/store.ts";
import { matchesSecret, readToken } from "../../service/access/secret.ts";
import { drawSalt } from "../../service/system/users/password.ts";
import { accessOfUser, noUsers, rightsOfRoles, rootRole } from "../../service/system/users/user-record.ts";
import { guarded } from "../../service/access/permit.ts";
import { type Call, type HeaderResponse, onlyHeader } from "../call.ts";
import type { authenticateRequest, authenticateResponse, authStatusResponse } from "../messages.ts";
import type { Received, Sent } from "../schema.ts";
import { invalidArgument, StatusError } from "../status.ts";
import { changeUsers, rootUser } from "./users.ts";

/**
 * Checks a password, and returns the token that the client sends with its later calls. The password is either that of
 * the named user or a token of the deployment, which is accepted with any user name.
 */
export async function authenticate(
  call: Call,
  { name, password }: Received<typeof authenticateRequest>,
): Promise<Sent<typeof authenticateResponse>> {
  const { access, token } = (await knownToken(call, password.trim())) ?? (await tokenOfUser(call, name, password));
  const store = new StoreClient(call.cluster, { ...call.target, access: access && guarded(access) });
  return { ...(await onlyHeader({ ...call, store })), token };
}

interface Credential {
  readonly token: string;
  /** What the token permits. Undefined if it permits everything. */
  readonly access: Access | undefined;
}

/** Undefined if the password is not a token of the deployment. */
async function knownToken({ authorizer, target }: Call, given: string): Promise<Credential | undefined> {
  const { env } = target;
  const token = readToken(given);
  if (token !== undefined) {
    return { token: given, access: await authorizer.tokens.authorize(token, target).catch(refuseWrong) };
  }
  const first = apiToken(env);
  return first !== undefined && matchesSecret(given, first) ? { token: given, access: undefined } : undefined;
}

async function tokenOfUser({ authorizer, target }: Call, name: string, password: string): Promise<Credential> {
  const { group, env } = target;
  const isClosed = apiToken(env) !== undefined;
  // No user has an empty name or password, so this can be refused without reading the record of users.
  if (isClosed && (name === "" || password === "")) throw wrongPassword();
  const users = await authorizer.users.read(group, target);
  if (users?.enabled !== true) {
    // A deployment with an API token accepts its tokens as passwords even while users are disabled. So it reports a
    // wrong password, and not that authentication is off.
    if (isClosed) throw wrongPassword();
    throw new StatusError("failedPrecondition", "etcdserver: authentication is not enabled");
  }
  const token = await authorizer.users.authenticate(users, group, { name, password });
  const user = users.users.find((one) => one.name === name);
  if (token === undefined || user === undefined) throw wrongPassword();
  // The header of the response needs no right to a key.
  return { token, access: accessOfUser(group, user, rightsOfRoles([], users)) };
}

function refuseWrong(error: unknown): never {
  throw error instanceof ApiError && error.code === "unauthorized" ? wrongPassword() : error;
}

function wrongPassword(): StatusError {
  return invalidArgument("etcdserver: authentication failed, invalid user ID or password");
}

export async function authStatus(call: Call): Promise<Sent<typeof authStatusResponse>> {
  const { group, env } = call.target;
  const response = await onlyHeader(call);
  const { enabled, revision } = (await call.authorizer.users.read(group, call.target)) ?? noUsers;
  return { ...response, enabled: enabled || apiToken(env) !== undefined, authRevision: revision };
}

export function enable(call: Call): Promise<HeaderResponse> {
  return changeUsers(call, "enable", "", (before) => {
    const root = before.users.find(({ name }) => name === rootUser);
    if (root === undefined) throw new StatusError("failedPrecondition", "etcdserver: root user does not exist");
    if (!root.roles.includes(rootRole)) {
      throw new StatusError("failedPrecondition", "etcdserver: root user does not have root role");
    }
    return before.enabled ? before : { ...before, enabled: true };
  });
}

/** Disables the authentication of users. The new salt invalidates the tokens of all users. */
export function disable(call: Call): Promise<HeaderResponse> {
  return changeUsers(call, "disable", "", (before) => {
    return before.enabled ? { ...before, enabled: false, tokenSalt: drawSalt() } : before;
  });
}
