/** `/readyz` and `/metrics`: the probes of the store, an object or a state machine. */

import type { GroupRequest, RouteCall } from "../api/group-request.ts";
import { groupRequest, splitPath } from "../api/group-request.ts";
import { jsonResponse } from "../api/respond.ts";
import { isOfDeployment, scrape, storeReadiness } from "../api/routes/probes.ts";
import { plainResource } from "../api/routes/resource.ts";
import { groupTarget } from "../cluster/access/target.ts";
import { ApiError, groupDeleted } from "../cluster/base/errors.ts";
import { runsStore } from "../cluster/health/bindings.ts";
import { surveyRegistries } from "../cluster/health/registered-groups.ts";
import { clientOf } from "../cluster/client/binding-clients.ts";
import { anyGroupRequest, anyGroupResource, type NamedGroup } from "./any-group.ts";

export const probeRoutes = [
  plainResource("/readyz", { GET: readiness }),
  anyGroupResource("/metrics", { GET: scrape }),
];

async function readiness(call: RouteCall): Promise<Response> {
  if (/%2f/i.test(splitPath(call.c.req.path).group)) return await groupReadiness(await anyGroupRequest(call));
  const request = groupRequest(call);
  if (await runsStore(call.c.env)) return await storeReadiness(request);
  return await (isOfDeployment(call.c) ? workerReadiness(request) : groupReadiness(await machineOf(request)));
}

/** The state machine that is bound as `RAFT_NODE`. The store's client would enter it in a directory, and so create one. */
async function machineOf({ target: { env, group, timeoutMs, keepAlive } }: GroupRequest): Promise<NamedGroup> {
  const target = groupTarget(env, group, timeoutMs, keepAlive);
  const cluster = clientOf(target);
  const { state, kind } = await cluster.lookUp(target);
  if (state === "deleted") throw groupDeleted();
  if (state === "unused") throw new ApiError("group_not_found", `There is no group ${group}.`);
  return { name: group, kind, cluster, target };
}

/** The group is ready if a majority confirms its leader, whose code starts. Its state machine gets no query. */
async function groupReadiness({ name, cluster, target }: NamedGroup): Promise<Response> {
  const { status, position } = await cluster.leaderStatus(target);
  const advice = "GET /v1/deployment/health has the details.";
  if (status.startup?.failure !== undefined) throw new ApiError("unavailable", `${name} does not start. ${advice}`);
  if (status.divergence?.state === "disputed") {
    throw new ApiError("data_disputed", `The nodes of ${name} have different data. ${advice}`);
  }
  return jsonResponse(200, { status: "ready", group: name, leader: position.leader }, position);
}

/** Without the store, the Worker is ready unless a group is known not to serve. A registry that is down stops no group. */
async function workerReadiness({ target: { env, timeoutMs } }: GroupRequest): Promise<Response> {
  const { groups, findings } = await surveyRegistries(env, timeoutMs / 2);
  if (groups.some(({ health }) => !health.available) || findings.some(({ code }) => code === "start_failed")) {
    throw new ApiError("unavailable", "An object or state machine does not serve. GET /v1/deployment/health names it.");
  }
  return jsonResponse(200, { status: "ready", group: "", leader: "" }, undefined);
}
