/**
 * Serves the store's API in a local cluster, whether or not the project's Worker does.
 *
 * raftctl and the console need the HTTP API of the key-value store, but a user's Worker need not mount it. So the local
 * cluster wraps that Worker, and serves the API at `/_durable-raft/store/`. It shares the earlier address,
 * `/live/store/`, with the application (`earlier-routes.ts`).
 */

import { enterMount } from "../../api/mount-point.ts";
import { createApp, createdApps } from "../../app.ts";
import { mountedPaths } from "../../mount.ts";
import { controlPath, earlierPath } from "../control-path.ts";
import { type Handlers, handlersOf, type Subject } from "../emulation.ts";
import { applicationFirst, isStoreRequest, storeFirst } from "./earlier-routes.ts";

/** Call it after the project's modules have run. */
export function withLocalStore(exported: Subject["worker"]): Handlers {
  const worker = handlersOf(exported);
  const mayServeRoot = createdApps.count > mountedPaths.size || mountedPaths.has("");
  const app = createApp();
  return {
    ...worker,
    ...(worker.scheduled !== undefined && { scheduled: worker.scheduled.bind(worker) }),
    fetch(request, env, context) {
      // The tools send probes with this header to find out where the Worker has mounted the API. An application that
      // handles every path would take one for a visitor, so we answer it here.
      if (!mayServeRoot && request.headers.has("x-live-probe")) return new Response(null, { status: 404 });
      const application = (given: Request) => worker.fetch(given, env, context);
      const { pathname } = new URL(request.url);
      const base = [controlPath, earlierPath].find((path) => `${pathname}/`.startsWith(`${path}store/`));
      if (base === undefined) return application(request);
      const serve = async (given: Request): Promise<Response> =>
        await app.fetch(enterMount(given, { path: `${base}store` }) ?? given, env, context);
      if (base === controlPath) return serve(request);
      return isStoreRequest(request)
        ? storeFirst(request, application, serve)
        : applicationFirst("store", request, application, serve);
    },
  };
}
