/** `/healthz`, `/readyz` and `/metrics`: the paths for load balancers and Prometheus. */

import { permitWhole } from "../../cluster/access/guard.ts";
import type { ClusterClient } from "../../cluster/client/cluster-client.ts";
import { isWorking, reportGroup } from "../../cluster/members/node-status.ts";
import { internalPath } from "../../protocol/calls.ts";
import { expositionHeaders, mergeExpositions, metricFamily, type Sample } from "../exposition.ts";
import type { ApiContext, GroupRequest, RouteCall } from "../group-request.ts";
import { isFromFirstAdmin } from "../auth/auth.ts";
import { headersWith, jsonResponse } from "../respond.ts";
import { read } from "../read.ts";
import { hasMajority, requireSystemGroup } from "../../cluster/health/system-health.ts";
import { defaultGroup, type Target } from "../../cluster/access/target.ts";
import { systemTarget } from "../../cluster/store/store-target.ts";
import { plainResource } from "./resource.ts";

export const livenessRoutes = [plainResource("/healthz", { GET: liveness })];

/**
 * Whether the path names no group. Such a probe covers the whole deployment, and so also checks the system group, which
 * stores the tokens and the list of groups.
 */
export const isOfDeployment = (c: ApiContext): boolean => !c.req.path.startsWith("/v1/groups/");

/** Needs no token and accepts any parameters, because probes may add some. */
function liveness({ c, cluster }: RouteCall): Response {
  // Only a caller with all rights gets the headers with the group's position.
  const isKnown = isFromFirstAdmin(c.req.raw, c.env);
  return jsonResponse(200, { status: "ok" }, isKnown ? cluster.lastPosition(defaultGroup) : undefined);
}

/** A group of the store is ready if its leader serves a linearizable read. Each token may read the status. */
export async function storeReadiness(request: GroupRequest): Promise<Response> {
  const { c, cluster } = request;
  const { env, timeoutMs, keepAlive } = request.target;
  const system = isOfDeployment(c) ? requireSystemGroup(cluster, systemTarget(env, timeoutMs, keepAlive)) : undefined;
  // If both groups fail, the error of the requested one is reported, and this rejection must not go unhandled.
  system?.catch(() => undefined);
  const { position } = await read(request, "status", { kind: "status" });
  await system;
  return jsonResponse(200, { status: "ready", group: request.target.group, leader: position.leader }, position);
}

/** How long a scrape waits for the nodes. Prometheus cancels it after ten seconds by default. */
const maxMetricsMs = 2000;
const decoder = new TextDecoder();

export async function scrape({
  c,
  cluster,
  target,
}: Pick<GroupRequest, "c" | "cluster" | "target">): Promise<Response> {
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
