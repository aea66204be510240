/**
 * Serves the store's API in a local cluster, whether or not the project's Worker does.
 *
 * raftctl and the console need the HTTP API of the key-value store, but a user's Worker need not mount it. So the local
 * cluster wraps that Worker, and serves the API at `/_durable-raft/store/`.
 */

import { enterMount } from "../../../store/http/mount-point.ts";
import { createApp, createdApps } from "../../../deployment/app.ts";
import { mountedPaths } from "../../../deployment/mount.ts";
import { controlPath } from "../control-path.ts";
import { type Handlers, handlersOf, type Subject } from "../emulation.ts";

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
      const path = `${controlPath}store`;
      if (!`${new URL(request.url).pathname}/`.startsWith(`${path}/`)) return worker.fetch(request, env, context);
      return app.fetch(enterMount(request, { path }) ?? request, env, context);
    },
  };
}
