/** `GET /healthz` and `GET /readyz`: liveness of the Worker and readiness of a group. */

import type { GroupRequest, RouteCall } from "../group-request.ts";
import { isFromFirstAdmin } from "../auth/auth.ts";
import { jsonResponse } from "../respond.ts";
import { read } from "../read.ts";
import { requireSystemGroup } from "../../cluster/system-health.ts";
import { defaultGroup, systemTarget } from "../../cluster/target.ts";
import { plainResource, resource } from "./resource.ts";

export const livenessRoutes = [plainResource("/healthz", { GET: liveness })];
export const readinessRoutes = [resource("/readyz", { GET: readiness })];

/** Needs no token and accepts any parameters, because probes may add some. */
async function liveness({ c, cluster }: RouteCall): Promise<Response> {
  // Others do not see the position of the group.
  const isKnown = await isFromFirstAdmin(c.req.raw, c.env);
  return jsonResponse(200, { status: "ok" }, isKnown ? cluster.lastPosition(defaultGroup) : undefined);
}

/**
 * A group is ready if its leader serves a linearizable read. Each token may read the status. `/readyz`
 * without a group speaks for the deployment, so it also needs the system group.
 */
async function readiness(request: GroupRequest): Promise<Response> {
  const { c, cluster } = request;
  const { env, timeoutMs, keepAlive } = request.target;
  const isOfDeployment = !c.req.path.startsWith("/v1/groups/");
  const system = isOfDeployment ? requireSystemGroup(cluster, systemTarget(env, timeoutMs, keepAlive)) : undefined;
  // An error of the group itself comes first.
  system?.catch(() => undefined);
  const { position } = await read(request, "status", { kind: "status" });
  await system;
  return jsonResponse(200, { status: "ready", group: request.target.group, leader: position.leader }, position);
}
