/** Adds the store's handlers to the default export of an application's Worker. */

import type { Env } from "../support/settings/env.ts";
import { type MountOptions, mountStore } from "./mount.ts";
import { scheduled } from "./scheduled.ts";

type Handlers = ExportedHandler<Env>;

/**
 * Serves the HTTP API below a path, as `mountStore` does, and passes all other requests to the Worker's own `fetch`.
 *
 * @param worker an object with handlers, such as a Hono app. It is changed and returned.
 */
export function withMount<Worker extends object>(worker: Worker, path: string, options?: MountOptions): Worker {
  const own = handlersOf(worker).fetch?.bind(worker) ?? (() => new Response("Not found", { status: 404 }));
  const store = mountStore(path, options);
  return Object.assign(worker, {
    fetch: (request, env, context) => store.handle(request, env, context) ?? own(request, env, context),
  } satisfies Handlers);
}

/**
 * Runs the store's `scheduled` for one cron trigger. The other triggers go to the Worker's own handler, or to the store's if
 * the Worker has none.
 *
 * @param worker an object with handlers, such as a Hono app. It is changed and returned.
 * @param cron the expression as it is written in `triggers.crons`
 */
export function withCron<Worker extends object>(worker: Worker, cron: string): Worker {
  const own = handlersOf(worker).scheduled?.bind(worker) ?? scheduled;
  return Object.assign(worker, {
    scheduled: (controller, env, context) => (controller.cron === cron ? scheduled : own)(controller, env, context),
  } satisfies Handlers);
}

function handlersOf(worker: object): Handlers {
  if (typeof worker !== "function") return worker;
  throw new TypeError("withMount and withCron take an object. In a class, call mountStore and scheduled instead.");
}
