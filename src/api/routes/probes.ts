/** `/healthz`, `/readyz` and `/metrics`: the paths for load balancers and Prometheus. */

import { permitWhole } from "../../cluster/access/guard.ts";
import type { ClusterClient } from "../../cluster/cluster-client.ts";
import { reportGroup } from "../../cluster/routing/node-status.ts";
import { internalPath } from "../../protocol/calls.ts";
import { mergeExpositions } from "../exposition.ts";
import type { ApiContext, GroupRequest, RouteCall } from "../group-request.ts";
import { isFromFirstAdmin } from "../auth/auth.ts";
import { headersWith, jsonResponse, uncached } from "../respond.ts";
import { read } from "../read.ts";
import { hasMajority, isWorking, requireSystemGroup } from "../../cluster/system-health.ts";
import { defaultGroup, systemTarget, type Target } from "../../cluster/target.ts";
import { plainResource, resource } from "./resource.ts";

export const livenessRoutes = [plainResource("/healthz", { GET: liveness })];
export const probeRoutes = [resource("/readyz", { GET: readiness }), resource("/metrics", { GET: scrape })];

/** A path without a group stands for the whole deployment, which also needs the system group. */
const isOfDeployment = (c: ApiContext): boolean => !c.req.path.startsWith("/v1/groups/");

/** Needs no token and accepts any parameters, because probes may add some. */
async function liveness({ c, cluster }: RouteCall): Promise<Response> {
  // Others do not see the position of the group.
  const isKnown = await isFromFirstAdmin(c.req.raw, c.env);
  return jsonResponse(200, { status: "ok" }, isKnown ? cluster.lastPosition(defaultGroup) : undefined);
}

/** A group is ready if its leader serves a linearizable read. Each token may read the status. */
async function readiness(request: GroupRequest): Promise<Response> {
  const { c, cluster } = request;
  const { env, timeoutMs, keepAlive } = request.target;
  const system = isOfDeployment(c) ? requireSystemGroup(cluster, systemTarget(env, timeoutMs, keepAlive)) : undefined;
  // An error of the group itself comes first.
  system?.catch(() => undefined);
  const { position } = await read(request, "status", { kind: "status" });
  await system;
  return jsonResponse(200, { status: "ready", group: request.target.group, leader: position.leader }, position);
}

/** Prometheus cancels a scrape after ten seconds by default. */
const maxMetricsMs = 2000;
const decoder = new TextDecoder();

async function scrape({ c, cluster, target }: GroupRequest): Promise<Response> {
  const { group } = target;
  permitWhole(target.access);
  const [attempts, system] = await Promise.all([
    cluster.callAll(target, internalPath.metrics, maxMetricsMs),
    isOfDeployment(c) ? systemMetrics(cluster, target) : "",
  ]);
  const texts = attempts.flatMap(({ attempt }) => (attempt.kind === "answer" ? [decoder.decode(attempt.body)] : []));
  const reachable = attempts.map(({ member, attempt }) => {
    return `{group="${group}",node="${member.id}"} ${Number(attempt.kind === "answer")}`;
  });
  const up = gauge("durable_raft_node_up", "Whether the node answered this scrape.", reachable);
  const headers = headersWith(cluster.lastPosition(group), {
    "content-type": "text/plain; version=0.0.4; charset=utf-8",
    "cache-control": uncached,
  });
  return new Response(mergeExpositions([up, ...texts, system]), { headers });
}

/** These have names of their own, so that sums over the metrics of the group stay what they are. */
async function systemMetrics(cluster: ClusterClient, { env, timeoutMs, keepAlive }: Target): Promise<string> {
  const { nodes, statuses, newest } = await reportGroup(cluster, systemTarget(env, timeoutMs, keepAlive));
  const working = nodes.map(({ member, report }) => {
    const isUp = "status" in report && newest !== undefined && isWorking(report.status, newest.status);
    return `{node="${member.id}"} ${Number(isUp)}`;
  });
  const ready = [` ${Number(hasMajority(statuses))}`];
  return (
    gauge("durable_raft_system_node_up", "Whether the node takes part in the system group.", working) +
    gauge("durable_raft_system_ready", "Whether the system group has a working majority.", ready)
  );
}

/** @param samples the text of each after the name: its labels and its value */
function gauge(name: string, help: string, samples: readonly string[]): string {
  return `# HELP ${name} ${help}\n# TYPE ${name} gauge\n${samples.map((sample) => `${name}${sample}\n`).join("")}`;
}
