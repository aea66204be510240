/** Serves the two paths of HTTP/1 that etcd has on its port for gRPC. kubeadm reads the version, and load balancers the health. */

import { createServer, type Server } from "node:http";
import type { LeaderMonitor } from "./leader-monitor.ts";
import { noLeaderText } from "./status.ts";
import type { Caller, Upstream } from "./upstream.ts";

type Reply = readonly [status: number, body: string];

/**
 * Returns a server that does not listen itself, but is given its connections. It passes no part of a request on to the
 * store, because any web page can send a request to a loopback address.
 */
export function createProbeServer(upstream: Upstream, leader: LeaderMonitor): Server {
  const replyTo = async (path: string | undefined, caller: Caller): Promise<Reply> => {
    if (path === "/version") return [200, await (await upstream.get("version", caller)).text()];
    if (path !== "/health") return failure(404, "Over HTTP/1 the proxy serves only /version and /health.");
    if (await leader.hasLeader(caller)) return [200, JSON.stringify({ health: "true", reason: "" })];
    return [503, JSON.stringify({ health: "false", reason: noLeaderText })];
  };
  return createServer((request, response) => {
    const ended = new AbortController();
    response.on("close", () => response.writableEnded || ended.abort());
    void replyTo(request.url?.split("?")[0], { token: undefined, signal: ended.signal })
      .catch((error: unknown) => failure(503, (error as Error).message))
      // An idle connection would delay the end of the proxy.
      .then(([status, body]) =>
        response.writeHead(status, { "content-type": "application/json", connection: "close" }).end(body),
      );
  });
}

function failure(status: number, error: string): Reply {
  return [status, JSON.stringify({ error })];
}
