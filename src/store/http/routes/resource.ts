/**
 * Binds the handlers of a path to its methods.
 *
 * A method without a handler gets 405. Query parameters and bodies that its route does not declare are refused. The
 * handlers of a `plainResource` check their parameters themselves.
 */

import type { Hono } from "hono";
import type { ClusterClient } from "../../../group/client/cluster-client.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { refuseBody } from "../body/ignored-body.ts";
import {
  type ApiContext,
  type ApiEnvironment,
  type GroupRequest,
  groupRequest,
  type RouteCall,
} from "../group-request.ts";

type Handler<Call> = (call: Call) => Response | Promise<Response>;

/** A handler with the inputs that it accepts. `npm test -- openapi` compares them with the description. */
export interface Route<Call> {
  /** The query parameters besides `timeout`. Null if there is no `timeout` either. */
  readonly query?: readonly string[] | null;
  readonly hasBody?: true;
  /** Whether the handler refuses a body itself, with its own advice. */
  readonly refusesBody?: true;
  readonly handle: Handler<Call>;
}

/** A bare handler accepts only `timeout`. */
type Declared<Call> = Route<Call> | Handler<Call>;
/** The handlers of a path by method. The header `Allow` lists the methods in the order of this object. */
export type Handlers<Call> = Readonly<Partial<Record<"GET" | "PUT" | "POST" | "PATCH" | "DELETE", Declared<Call>>>>;

export interface Resource {
  readonly path: string;
  readonly routes: Readonly<Record<string, Route<RouteCall>>>;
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
        byMethod ??= new Map(Object.entries(one.routes).map(([method, route]) => [method, withInputs(route, cluster)]));
        const { method } = c.req;
        return (byMethod.get(method === "HEAD" ? "GET" : method) ?? refuseMethod(allowedOf(one)))(c);
      });
    }
  }
}

/** The base paths of a group's resources. */
export const groupBases = ["/v1", "/v1/groups/:group"];

function allowedOf({ routes, allowed }: Resource): string {
  return allowed ?? Object.keys(routes).join(", ").replace("GET", "GET, HEAD");
}

/** Checks the group, the caller's role and the names of the parameters before the handler runs. */
export function inGroup(handle: Handler<GroupRequest>): Handler<RouteCall> {
  return (call) => handle(groupRequest(call));
}

/** Declares a path whose handlers get a `GroupRequest`, after the checks of `inGroup`. */
export function resource(path: string, handlers: Handlers<GroupRequest>): Resource {
  return resourceWith(inGroup, path, handlers);
}

/** Declares a path whose handlers each run behind `wrap`. */
export function resourceWith<Call>(
  wrap: (handle: Handler<Call>) => Handler<RouteCall>,
  path: string,
  handlers: Handlers<Call>,
): Resource {
  const routes = Object.entries(handlers).map(([method, declared]) => {
    const route = routeOf(declared);
    return [method, { ...route, handle: wrap(route.handle) }] as const;
  });
  return { path, routes: Object.fromEntries(routes) };
}

function routeOf<Call>(declared: Declared<Call>): Route<Call> {
  return typeof declared === "function" ? { handle: declared } : declared;
}

/** All query parameters of a route. */
export function parametersOf({ query = [] }: Pick<Route<never>, "query">): readonly string[] {
  return query === null ? [] : ["timeout", ...query];
}

function withInputs(route: Route<RouteCall>, cluster: ClusterClient): Handler<ApiContext> {
  const { handle, hasBody = false, refusesBody = false } = route;
  const known = parametersOf(route);
  if (hasBody || refusesBody) return (c) => handle({ c, cluster, known });
  return async (c) => {
    await refuseBody(c.req.raw, known.length === 0 ? "Remove the body." : `Its query takes ${known.join(", ")}.`);
    return await handle({ c, cluster, known });
  };
}

/** A path whose handlers read the request themselves. The handler of `GET` also serves `HEAD`. */
export function plainResource(path: string, handlers: Handlers<RouteCall>): Resource {
  return resourceWith((handle) => handle, path, handlers);
}

/** A path whose response may be endless, so it refuses `HEAD`. */
export function streamResource(path: string, declared: Declared<RouteCall>): Resource {
  const route = routeOf(declared);
  const get: Handler<RouteCall> = (call) => (call.c.req.method === "HEAD" ? refuseMethod("GET") : route.handle(call));
  return { path, routes: { GET: { ...route, handle: get } }, allowed: "GET" };
}

function refuseMethod(allow: string): never {
  throw new ApiError("method_not_allowed", `This path supports ${allow} only.`, { headers: { allow } });
}
