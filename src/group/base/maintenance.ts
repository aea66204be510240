/**
 * `RAFT_MAINTENANCE`, which keeps applications out while an operator restores or moves a deployment.
 *
 * With `true`, the store is closed: it serves only `API_TOKEN`, and lets a client's running `once` store its result.
 * With `"all"`, replicated objects are closed too.
 */

import type { Env } from "../../support/settings/env.ts";
import { ApiError } from "./errors.ts";

type Variables = Pick<Env, "RAFT_MAINTENANCE">;

const closed = "closed for maintenance, because RAFT_MAINTENANCE is";
const closedObjects = `Replicated objects are ${closed} "all".`;
const maxCauses = 8;

/**
 * Whether the store is closed. `wrangler deploy --var` sets the variable as text, so `"false"` counts as false. Any
 * other value, even a mistyped one, closes the store.
 */
export function isInMaintenance({ RAFT_MAINTENANCE: given = false }: Variables): boolean {
  return given !== false && given !== "false";
}

/** Returns what is closed. `true` leaves replicated classes open, so closing them takes a value of its own. */
export function maintenanceOf(env: Variables): "store" | "all" | null {
  if (env.RAFT_MAINTENANCE === "all") return "all";
  return isInMaintenance(env) ? "store" : null;
}

/** Reads are refused too, because an application would act on the missing keys of a group that is not restored yet. */
export function refuseInMaintenance(env: Variables): void {
  if (isInMaintenance(env)) throw closedStoreError();
}

export function closedStoreError(): ApiError {
  return new ApiError("unavailable", `The store is ${closed} set.`);
}

const pathsOfOnce = /^\/v1\/(?:groups\/[^/]+\/)?(?:txn|leases\/[^/]+\/keepalive)$/;
const limited = new WeakSet<Request>();

/**
 * Refuses an HTTP request while the store is closed. A client's running `once` must still renew its lease and store its
 * result, and only the route can tell whether a request does that. So a request to one of those two routes is marked
 * and let through, and its route must check `isLimitedToOnce`.
 */
export function refuseRequestInMaintenance(env: Variables, request: Request): void {
  if (!isInMaintenance(env)) return;
  if (request.method !== "POST" || !pathsOfOnce.test(new URL(request.url).pathname)) throw closedStoreError();
  limited.add(request);
}

export function isLimitedToOnce(request: Request): boolean {
  return limited.has(request);
}

export function areObjectsClosed(env: Variables): boolean {
  return maintenanceOf(env) === "all";
}

export function closedObjectError(): ApiError {
  return new ApiError("unavailable", closedObjects);
}

/** Recognizes `closedObjectError` in the result of a call, which has only a copy of the error. */
export function isClosedObjectError(error: unknown): boolean {
  return error instanceof Error && error.message === closedObjects;
}

/** Reads are refused too, because any call would create an empty object in place of one that is not restored yet. */
export function refuseObjectCall(env: Variables): void {
  if (maintenanceOf(env) === "all") throw closedObjectError();
}

/**
 * Whether an error or one of its causes is a refusal because of maintenance. This tests the message, because no other
 * part of an error survives every kind of binding.
 */
export function isMaintenanceRefusal(error: unknown, depth = 0): boolean {
  if (!(error instanceof Error) || depth > maxCauses) return false;
  return error.message.includes(closed) || isMaintenanceRefusal(error.cause, depth + 1);
}

/**
 * How long an alarm, schedule or effect that maintenance has paused waits for its next attempt. From a quarter of an
 * hour on, the wait grows by two minutes for each hour of delay, so a deployment that stays closed wakes ever more
 * rarely.
 */
export function reopeningPauseMs(lateMs: number): number {
  return Math.max(30_000, lateMs / 30);
}

/**
 * The caller's id that marks a WebSocket which was opened during maintenance, as only `API_TOKEN` can do. No stored
 * token has such an id.
 */
export const operatorCaller = "(operator)";
