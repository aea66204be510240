/** Adapts the Worker of any release to a cluster of processes. */

import type { Env } from "../../../src/support/settings/env.ts";
import { deliver, deliveryPath, type Route, routedNamespace } from "./routed-namespace.ts";

export interface ProcessEnv extends Env {
  readonly CHAOS_ROUTE: Route;
  /** The prefix of all request paths in this run. */
  readonly CHAOS_WORD: string;
}

interface App {
  fetch(request: Request, env: Env, ctx: ExecutionContext): Response | Promise<Response>;
}

/** Serves the API of `app`, and passes calls from other processes on to this node. */
export function serveProcess(app: App): { fetch(original: Request, env: ProcessEnv, ctx: ExecutionContext): unknown } {
  return {
    fetch: (original, env, ctx) => {
      const url = new URL(original.url);
      const start = `/${env.CHAOS_WORD}`;
      // The request was meant for an earlier process with this address.
      if (!url.pathname.startsWith(`${start}/`)) return new Response(null, { status: 421 });
      url.pathname = url.pathname.slice(start.length);
      const request = new Request(url, original);
      return url.pathname.startsWith(deliveryPath)
        ? deliver(request, env.RAFT_NODE)
        : app.fetch(request, routed(env), ctx);
    },
  };
}

/** Replaces the binding of the nodes by one that reaches the nodes of other processes too. */
export function routed<ThisEnv extends ProcessEnv>(env: ThisEnv): ThisEnv {
  return { ...env, RAFT_NODE: routedNamespace(env.RAFT_NODE, env.CHAOS_ROUTE) };
}
