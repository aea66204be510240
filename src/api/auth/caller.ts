/** Facts that each request carries from the middleware to its route and to its error: its access and its writes. */

import { type Access, hasGroup } from "../../cluster/access/access.ts";
import { ApiError } from "../../cluster/errors.ts";
import { SentWrites } from "../../cluster/routing/sent-writes.ts";

/** Null for a caller who may do everything. */
const callers = new WeakMap<Request, Access | null>();

export function setCaller(request: Request, access: Access | undefined): void {
  callers.set(request, access ?? null);
}

/** Undefined for a caller who may do everything. Throws for a request that nothing has authorized. */
export function callerOf(request: Request): Access | undefined {
  const access = callers.get(request);
  if (access === undefined) throw new ApiError("unauthorized", "This request was not authorized.");
  return access ?? undefined;
}

export function isAuthorized(request: Request): boolean {
  return callers.has(request);
}

/** Whether the request was authorized, and its sender may use the group. */
export function mayUseGroup(request: Request, group: string): boolean {
  const access = callers.get(request);
  return access === null || (access !== undefined && hasGroup(access, group));
}

const writes = new WeakMap<Request, SentWrites>();

/** The writes that were sent for a request. */
export function writesOf(request: Request): SentWrites {
  const sent = writes.get(request) ?? new SentWrites();
  writes.set(request, sent);
  return sent;
}
