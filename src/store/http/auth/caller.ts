/** Records the caller of a request and its actions, for its route, its error and the audit log. */

import { type Access, hasGroup } from "../../service/access/access.ts";
import { authorOf, logAccess } from "../../../group/base/log.ts";
import { refuseRequestInMaintenance } from "../../../group/base/maintenance.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { SentWrites } from "../../../group/client/sent-writes.ts";
import { showsEffect } from "../../service/answers.ts";
import { type Env, systemGroup } from "../../../support/settings/env.ts";
import { memoryOf } from "../body/request-memory.ts";
import { needsToken } from "../known-messages.ts";

/** The rights of each authorized request. The value is undefined for a caller that may do everything. */
const callers = new WeakMap<Request, Access | undefined>();

/**
 * Records the rights of an authorized request. During maintenance, it throws for a caller with limited rights. The
 * exception is a request that may come from a client's running `once`, which must still renew its lease and store the
 * result of its work.
 */
export function setCaller(request: Request, env: Env, access: Access | undefined): void {
  if (access !== undefined) refuseRequestInMaintenance(env, request);
  callers.set(request, access);
  if (access !== undefined) memoryOf(request).caller = access;
  // A caller with limited rights is refused access to the system group, and that refusal is logged elsewhere.
  if (access === undefined && request.url.includes(systemPath)) logSystemWrite(request);
}

const systemPath = `/v1/groups/${systemGroup}/`;
/**
 * Matches the paths of the HTTP API and of etcd's API that write keys, and that `isAdministration` does not log. The
 * match ends before any key in the path, so it is safe to log.
 */
const writingKeys =
  /^(?:kv|txn|batch|stream|leases|locks|elections|limits|v3\w*\/(?:kv\/(?:put|deleterange|txn|lease)|lease|lock|election))(?=\/|$)/;

/**
 * Logs a direct write to the system group, whose keys are the records of tokens and users. A client can also write over
 * the WebSocket of `GET /stream`. Its commands go straight to the leader without passing this code, so the request that
 * opens the WebSocket is logged instead.
 */
function logSystemWrite({ method, url }: Request): void {
  const { pathname } = new URL(url);
  const resource = pathname.startsWith(systemPath)
    ? writingKeys.exec(pathname.slice(systemPath.length))?.[0]
    : undefined;
  if (resource === undefined || (resource !== "stream" && (method === "GET" || method === "HEAD"))) return;
  logAccess({ event: "system_write", action: `${method} ${systemPath}${resource}`, ...authorOf(undefined) });
}

/** Undefined for a caller that may do everything. Throws for a request that nothing has authorized. */
export function callerOf(request: Request): Access | undefined {
  if (!isAuthorized(request)) throw new ApiError("unauthorized", "This request was not authorized.");
  return callers.get(request);
}

export function isAuthorized(request: Request): boolean {
  return callers.has(request);
}

/** Whether the request was authorized, and its sender may use the group. */
export function mayUseGroup(request: Request, group: string): boolean {
  const access = callers.get(request);
  return access === undefined ? isAuthorized(request) : hasGroup(access, group);
}

const writes = new WeakMap<Request, SentWrites>();

export function writesOf(request: Request): SentWrites {
  return writes.getOrInsertComputed(request, () => new SentWrites(showsEffect));
}

export function unauthorized(message = needsToken): ApiError {
  return new ApiError("unauthorized", message, { headers: { "www-authenticate": 'Bearer realm="durable-raft"' } });
}

/**
 * The paths whose writes do not count as administration, because they are everyday work or have log lines of their own.
 */
const unlogged = /^(?:kv|get|txn|batch|leases|locks|elections|limits|tokens)(?:\/|$)|^sessions$/;
/** The query parameters that the audit log may show, because they never contain a key. */
const loggedParameters = ["into", "revision", "time", "force", "recreate", "dry_run", "backup"];

/**
 * Whether a request counts as administration, and so gets a line in the audit log.
 *
 * @param rest the path after `/v1/` or `/v1/groups/{group}/`
 */
export function isAdministration(method: string, rest: string): boolean {
  return method === "GET" || method === "HEAD" ? rest === "export" : !unlogged.test(rest);
}

/**
 * Writes the line of the audit log for a request. A failed request is logged too, because it may still have taken
 * effect.
 */
export function logAdministration(request: Request, group: string, status: number, unnamedCaller?: string): void {
  const { pathname, searchParams } = new URL(request.url);
  const parameters = [...searchParams].filter(([name]) => loggedParameters.includes(name));
  const caller = callerOf(request);
  const author =
    caller === undefined && unnamedCaller !== undefined ? { by: unnamedCaller, by_token: null } : authorOf(caller);
  const action = `${request.method} ${pathname}`;
  logAccess({ event: "administered", action, group, ...Object.fromEntries(parameters), status, ...author });
}
