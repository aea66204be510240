/** Serves the cluster's routes below `/live/` where the application has none. */

import { noSuchPath } from "../../app.ts";
import { assetsBinding, earlierPath } from "../control-path.ts";

/** The manual of 0.5.0 named these routes. */
const documented: ReadonlySet<string> = new Set(["cron", "network", "store"]);

/**
 * Asks the application first. Its 404 can also come from a route of its own, such as for an unknown id. So only the documented routes
 * follow each 404, and the others only that of the store's API.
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
  if (assets === undefined || new URL(request.url).pathname !== `${earlierPath}cron`) return undefined;
  return request.method === "POST" ? new Response(null, { status: 404 }) : assets.fetch(request);
}
