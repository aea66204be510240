/**
 * Divides the requests below `/live/` between the cluster's routes and the application.
 *
 * Up to 0.5.0, a local cluster had its "control" routes, such as those that stop a node, below `/live/`. Scripts still
 * call them there, but the user's application can have pages below that path too. Neither side can always be asked
 * first. So a request goes to the cluster if it exactly matches a control request, and otherwise to the application,
 * with the cluster as the fallback for a 404. The store's API below `/live/store/` is asked before the application.
 */

import { noSuchPath } from "../../app.ts";
import { isObject, parseJson } from "../../protocol/json.ts";
import { assetRulesVariable, assetsBinding, covers } from "../control-path.ts";

/** The control requests, as their method and what follows `/live/`, with the query. */
const exactRequests = [
  /^POST cron(?:\?cron=[^&]*)?$/,
  /^(?:GET|PUT) network$/,
  /^DELETE faults$/,
  /^POST (?:nodes\/[^/?]+|regions)\/[^/?]+(?:\?binding=\w+)?$/,
  /^(?:GET|POST) test-clock$/,
  /^(?:PUT|POST) plain$/,
  /^GET mount$/,
  // An application's own page could be /live/leader/ada or /live/messages/lobby. So the next two patterns match only a
  // request that clearly means a group: one with the name `default` or, for `leader`, with the parameter `binding`.
  /^GET leader\/(?:default|[^/?]+\?binding=\w+)$/,
  /^GET messages\/default(?:\?after=\d+)?$/,
];

/**
 * An application with a catch-all route responds to any request, so a test's fault or cron trigger would be dropped without
 * an error. So a request goes straight to the cluster if its method, path, query and body are all those of a control request.
 *
 * @param path the part of the path that follows `/live/`
 */
export async function isExactControl(request: Request, path: string): Promise<boolean> {
  const line = `${request.method} ${path}${new URL(request.url).search}`;
  if (!exactRequests.some((pattern) => pattern.test(line))) return false;
  if (request.method !== "POST") return true;
  const body = new Uint8Array(await request.clone().arrayBuffer());
  return body.length === 0 || isObject(parseJson(body));
}

/** Whether a request calls the store's API at its earlier address. The application keeps paths such as /live/store/shoes. */
export function isStoreRequest(request: Request): boolean {
  return /^\/live\/store\/(?:v[13]\/|(?:version|health|healthz|readyz|metrics)$)/.test(new URL(request.url).pathname);
}

/**
 * Asks the store first, because a catch-all route of the application would drop its calls. If the store has no such path or parameter,
 * it has done nothing, and the request goes to the application.
 */
export async function storeFirst(
  request: Request,
  application: (request: Request) => Response | Promise<Response>,
  store: (request: Request) => Promise<Response>,
): Promise<Response> {
  const copy = request.clone();
  const response = await store(request);
  const refusal = [400, 404].includes(response.status) ? await response.clone().text() : "";
  if (![noSuchPath, "Unknown parameter ", "This path takes no parameters."].some((text) => refusal.includes(text))) {
    // The copy would otherwise keep each byte of a streamed body.
    void copy.body?.cancel();
    return response;
  }
  const own = await application(copy);
  return own.status === 404 ? response : own;
}

/** The routes below `/live/` that the manual of 0.5.0 documented. */
const documented: ReadonlySet<string> = new Set(["cron", "network", "store"]);

/**
 * Asks the application first, for a request that only resembles a control request. A 404 does not show that the
 * application lacks the route, because its route may have found no such id. So the cluster takes over after any 404
 * only for the `documented` routes. For the others, the 404 must be the one with which the store's API reports an
 * unknown path.
 *
 * @param name the first segment below `/live/`
 * @param route returns undefined to leave the application's response
 */
export async function applicationFirst(
  name: string,
  request: Request,
  application: (request: Request) => Response | Promise<Response>,
  route: (request: Request) => Promise<Response | undefined>,
): Promise<Response> {
  const copy = request.clone();
  const response = await application(request);
  if (response.status !== 404) return response;
  const isUnrouted = documented.has(name) || (await response.clone().text()).includes(noSuchPath);
  return (isUnrouted ? await route(copy) : undefined) ?? response;
}

/** Returns the response of the assets if the request would reach them in a deployment. They serve no POST. */
export function fromAssets(request: Request, env: object): Response | Promise<Response> | undefined {
  const assets = Reflect.get(env, assetsBinding) as Fetcher | undefined;
  const rules = (Reflect.get(env, assetRulesVariable) ?? []) as readonly string[];
  if (assets === undefined || isStoreRequest(request)) return undefined;
  if (!rules.some((rule) => covers(rule, new URL(request.url).pathname))) return undefined;
  return request.method === "POST" ? new Response(null, { status: 404 }) : assets.fetch(request);
}
