/**
 * Binds the handlers of a path to its methods.
 *
 * A method without a handler gets 405. Query parameters and bodies that `accepted.ts` does not list are refused. The
 * handlers of a `plainResource` check their parameters themselves.
 */

import type { Hono } from "hono";
import type { ClusterClient } from "../../../group/client/cluster-client.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { inputsOf } from "../accepted.ts";
import { refuseBody } from "../body/ignored-body.ts";
import {
  type ApiContext,
  type ApiEnvironment,
  type GroupRequest,
  groupRequest,
  type RouteCall,
} from "../group-request.ts";

type Handler<Call> = (call: Call) => Response | Promise<Response>;
/** The handlers of a path by method. The header `Allow` lists the methods in the order of this object. */
export type Handlers<Call> = Readonly<Partial<Record<"GET" | "PUT" | "POST" | "PATCH" | "DELETE", Handler<Call>>>>;

export interface Resource {
  readonly path: string;
  readonly handlers: Handlers<RouteCall>;
  /** The header `Allow`, unless it follows from the handlers. */
  readonly allowed?: string;
}

/**
 * Adds one route for each resource below each base path. Every isolate does this while it loads, and serves few of the
 * routes or none. So all other work waits for a request.
 */
export function addResources(
  app: Hono<ApiEnvironment>,
  bases: readonly string[],
  cluster: ClusterClient,
  all: readonly Resource[],
): void {
  for (const base of bases) {
    for (const one of all) {
      let byMethod: ReadonlyMap<string, Handler<ApiContext>> | undefined;
      app.all(base + one.path, (c) => {
        byMethod ??= new Map(
          Object.entries(one.handlers).map(([method, handle]) => [
            method,
            withInputs(method, one.path, handle, cluster),
          ]),
        );
        const { method } = c.req;
        return (byMethod.get(method === "HEAD" ? "GET" : method) ?? refuseMethod(allowedOf(one)))(c);
      });
    }
  }
}

/** The base paths of a group's resources. */
export const groupBases = ["/v1", "/v1/groups/:group"];

function allowedOf({ handlers, allowed }: Resource): string {
  return allowed ?? Object.keys(handlers).join(", ").replace("GET", "GET, HEAD");
}

/** Checks the group, the caller's role and the names of the parameters before the handler runs. */
export function inGroup(handle: Handler<GroupRequest>): Handler<RouteCall> {
  return (call) => handle(groupRequest(call));
}

/** Declares a path whose handlers get a `GroupRequest`, after the checks of `inGroup`. */
export function resource(path: string, handlers: Handlers<GroupRequest>): Resource {
  const checked = Object.entries(handlers).map(([method, handle]) => [method, inGroup(handle)] as const);
  return plainResource(path, Object.fromEntries(checked));
}

function withInputs(
  method: string,
  path: string,
  handle: Handler<RouteCall>,
  cluster: ClusterClient,
): Handler<ApiContext> {
  const { known, hasBody } = inputsOf(method, path);
  // A `POST` of a key has two actions, and its handler gives the advice for each.
  if (hasBody || `${method} ${path}` === "POST /kv/*") return (c) => handle({ c, cluster, known });
  return async (c) => {
    await refuseBody(c.req.raw, known.length === 0 ? "Remove the body." : `Its query takes ${known.join(", ")}.`);
    return await handle({ c, cluster, known });
  };
}

/** A path whose handlers read the request themselves. The handler of `GET` also serves `HEAD`. */
export function plainResource(path: string, handlers: Handlers<RouteCall>): Resource {
  return { path, handlers };
}

/** A path whose response may be endless, so it refuses `HEAD`. */
export function streamResource(path: string, handle: Handler<RouteCall>): Resource {
  const get: Handler<RouteCall> = (call) => (call.c.req.method === "HEAD" ? refuseMethod("GET") : handle(call));
  return { path, handlers: { GET: get }, allowed: "GET" };
}

function refuseMethod(allow: string): never {
  throw new ApiError("method_not_allowed", `This path supports ${allow} only.`, { headers: { allow } });
}
