/** `GET /healthz` and `GET /readyz`: liveness of the Worker and readiness of a group. */

import { Hono } from "hono";
import { type ApiContext, type ApiEnvironment, groupRequest } from "../group-request.ts";
import { isFromFirstAdmin } from "../auth/auth.ts";
import type { ClusterClient } from "../../cluster/cluster-client.ts";
import { onlyMethods } from "../method.ts";
import { jsonResponse } from "../respond.ts";
import { read } from "../read.ts";
import { requireSystemGroup } from "../../cluster/system-health.ts";
import { defaultGroup, systemTarget } from "../../cluster/target.ts";

/** Needs no token and accepts any parameters, because probes may add some. */
export function livenessRoutes(cluster: ClusterClient): Hono<ApiEnvironment> {
  const routes = new Hono<ApiEnvironment>();
  routes.get("/healthz", async (c) => {
    // Others do not see the position of the group.
    const isKnown = await isFromFirstAdmin(c.req.raw, c.env);
    return jsonResponse(200, { status: "ok" }, isKnown ? cluster.lastPosition(defaultGroup) : undefined);
  });
  routes.all("/healthz", onlyMethods("GET, HEAD"));
  return routes;
}

export function readinessRoutes(cluster: ClusterClient): Hono<ApiEnvironment> {
  const routes = new Hono<ApiEnvironment>();
  routes.get("/readyz", (c) => readiness(cluster, c));
  routes.all("/readyz", onlyMethods("GET, HEAD"));
  return routes;
}

/**
 * A group is ready if its leader serves a linearizable read. Each token may read the status. `/readyz`
 * without a group speaks for the deployment, so it also needs the system group.
 */
async function readiness(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const request = groupRequest(c);
  const { env, timeoutMs, keepAlive } = request.target;
  const isOfDeployment = !c.req.path.startsWith("/v1/groups/");
  const system = isOfDeployment ? requireSystemGroup(cluster, systemTarget(env, timeoutMs, keepAlive)) : undefined;
  // An error of the group itself comes first.
  system?.catch(() => undefined);
  const { position } = await read(cluster, request, "status", { kind: "status" });
  await system;
  return jsonResponse(200, { status: "ready", group: request.target.group, leader: position.leader }, position);
}
