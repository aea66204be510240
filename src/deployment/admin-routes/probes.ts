/** `/healthz`, `/readyz` and `/metrics`: the paths for load balancers and Prometheus, for any kind of group. */

import { isFromFirstAdmin } from "../../store/http/auth/auth.ts";
import { expositionHeaders, mergeExpositions, metricFamily, type Sample } from "../health/exposition.ts";
import {
  type ApiContext,
  type GroupRequest,
  groupRequest,
  type RouteCall,
  splitPath,
} from "../../store/http/group-request.ts";
import { anyOther } from "../../store/http/parameters.ts";
import { read } from "../../store/http/read.ts";
import { headersWith, jsonResponse } from "../../store/http/respond.ts";
import { plainResource } from "../../store/http/routes/resource.ts";
import { permitWhole } from "../../store/service/access/guard.ts";
import { defaultGroup, groupTarget, type Target } from "../../group/base/target.ts";
import { ApiError, groupDeleted } from "../../group/base/errors.ts";
import { clientOf } from "../../group/client/binding-clients.ts";
import type { ClusterClient } from "../../group/client/cluster-client.ts";
import { runsStore } from "../lookup/bindings.ts";
import { surveyRegistries } from "../health/registered-groups.ts";
import { hasMajority, requireSystemGroup } from "../health/system-health.ts";
import { isWorking, reportGroup } from "../../group/administration/node-status.ts";
import { systemTarget } from "../../store/service/store-target.ts";
import { internalPath } from "../../node/protocol/calls.ts";
import { anyGroupRequest, anyGroupResource, type NamedGroup } from "../lookup/any-group.ts";

export const livenessRoutes = [plainResource("/healthz", { GET: { query: null, handle: liveness } })];

export const probeRoutes = [
  plainResource("/readyz", { GET: readiness }),
  anyGroupResource("/metrics", { GET: scrape }),
];

/**
 * Whether the path names no group. Such a probe covers the whole deployment, and so also checks the system group, which
 * stores the tokens and the list of groups.
 */
const isOfDeployment = (c: ApiContext): boolean => !c.req.path.startsWith("/v1/groups/");

/** Needs no token and accepts any parameters, because probes may add some. */
function liveness({ c, cluster }: RouteCall): Response {
  // Only a caller with all rights gets the headers with the group's position.
  const isKnown = isFromFirstAdmin(c.req.raw, c.env);
  return jsonResponse(200, { status: "ok" }, isKnown ? cluster.lastPosition(defaultGroup) : undefined);
}

/** Monitors add parameters of their own, to bypass caches. */
async function readiness(given: RouteCall): Promise<Response> {
  const call = { ...given, known: [...given.known, anyOther] };
  if (/%2f/i.test(splitPath(call.c.req.path).group)) return await groupReadiness(await anyGroupRequest(call));
  const request = groupRequest(call);
  if (await runsStore(call.c.env)) return await storeReadiness(request);
  return await (isOfDeployment(call.c) ? workerReadiness(request) : groupReadiness(await machineOf(request)));
}

/** A group of the store is ready if its leader serves a linearizable read. Each token may read the status. */
async function storeReadiness(request: GroupRequest): Promise<Response> {
  const { c, cluster } = request;
  const { env, timeoutMs, keepAlive } = request.target;
  const system = isOfDeployment(c) ? requireSystemGroup(cluster, systemTarget(env, timeoutMs, keepAlive)) : undefined;
  // If both groups fail, the error of the requested one is reported, and this rejection must not go unhandled.
  system?.catch(() => undefined);
  const { position } = await read(request, "status", { kind: "status" });
  await system;
  return jsonResponse(200, { status: "ready", group: request.target.group, leader: position.leader }, position);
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

/** How long a scrape waits for the nodes. Prometheus cancels it after ten seconds by default. */
const maxMetricsMs = 2000;
const decoder = new TextDecoder();

async function scrape({ c, cluster, target }: Pick<GroupRequest, "c" | "cluster" | "target">): Promise<Response> {
  const { group } = target;
  permitWhole(target.access);
  const [attempts, system] = await Promise.all([
    cluster.callAll(target, internalPath.metrics, maxMetricsMs),
    isOfDeployment(c) ? systemMetrics(cluster, target) : "",
  ]);
  const texts = attempts.flatMap(({ attempt }) => (attempt.kind === "answer" ? [decoder.decode(attempt.body)] : []));
  const reachable = attempts.map(({ member, attempt }): Sample => {
    return [{ group, node: member.id }, Number(attempt.kind === "answer")];
  });
  const up = metricFamily("node_up", "Whether the node answered this scrape.", reachable);
  const headers = headersWith(cluster.lastPosition(group), expositionHeaders);
  return new Response(mergeExpositions([up, ...texts, system]), { headers });
}

/**
 * Returns the metrics of the system group. They have names of their own, so that they don't change a sum over the
 * metrics of the scraped group.
 */
async function systemMetrics(cluster: ClusterClient, { env, timeoutMs, keepAlive }: Target): Promise<string> {
  const { nodes, statuses, newest } = await reportGroup(cluster, systemTarget(env, timeoutMs, keepAlive));
  const working = nodes.map(({ member, report }): Sample => {
    const isUp = "status" in report && newest !== undefined && isWorking(report.status, newest.status);
    return [{ node: member.id }, Number(isUp)];
  });
  const ready: Sample[] = [[{}, Number(hasMajority(statuses))]];
  return (
    metricFamily("system_node_up", "Whether the node takes part in the system group.", working) +
    metricFamily("system_ready", "Whether the system group has a working majority.", ready)
  );
}
