/**
 * `/v1/deployment`: the health and the metrics of all groups, and the list of objects and state machines.
 *
 * The first two run a survey, which collects a health report for each group of the deployment. For an idle group, the
 * survey normally takes the last report from the monitor, and calls no node.
 */

import { forbidden } from "../../store/service/access/access.ts";
import { permitWhole } from "../../store/service/access/guard.ts";
import { ApiError, ignoring } from "../../group/base/errors.ts";
import { worstLevel } from "../health/findings.ts";
import { askMonitor } from "../../group/base/monitor.ts";
import { type Survey, surveyGroups, type SurveyOptions } from "../health/survey.ts";
import type { SurveyedGroup } from "../health/survey-steps.ts";
import { listRegistered } from "../health/registered-groups.ts";
import { maxStatusMs } from "../../group/administration/node-status.ts";
import type { Target } from "../../group/base/target.ts";
import { internalPath } from "../../node/protocol/calls.ts";
import type { RequestCount, Troubles } from "../../node/protocol/monitor.ts";
import { versionOf } from "../../node/protocol/version.ts";
import { formatCount, plural } from "../../support/format.ts";
import { Deadline } from "../../support/time/time.ts";
import { memoryOf } from "../../store/http/body/request-memory.ts";
import { deploymentMetrics } from "../health/metrics.ts";
import { expositionHeaders } from "../health/exposition.ts";
import type { GroupRequest } from "../../store/http/group-request.ts";
import { cursorRule, pageLimit, refuseParameter } from "../../store/http/parameters.ts";
import { jsonResponse } from "../../store/http/respond.ts";
import { maxSurveyBytes } from "../../support/memory/memory.ts";
import { resource } from "../../store/http/routes/resource.ts";

export const deploymentRoutes = [
  resource("/v1/deployment/health", { GET: { query: ["fresh"], handle: describeHealth } }),
  resource("/v1/deployment/groups", {
    GET: { query: ["after", "limit", "binding", "failing", "failing_work", "fresh", "names"], handle: listGroups },
  }),
  resource("/v1/deployment/metrics", { GET: scrapeAll }),
];

/**
 * The survey begins calls to nodes only during this fraction of the timeout. The rest is for the calls that are still
 * open, and for the monitor.
 */
const askingShare = 0.5;
/**
 * The most nodes whose own metrics a scrape collects, which limits its memory. Further nodes get only the few gauges
 * that an idle node gets.
 */
const maxDetailedNodes = 600;
/** The estimated memory for the report of one group, with the metrics of its nodes. */
const groupBytes = 32 * 1024;
const maxPageGroups = 1000;

function requireOverview({ access }: Target): void {
  if (access !== undefined && !access.groups.includes("*")) throw forbidden(access, "see all groups");
  permitWhole(access);
}

/**
 * Surveys all groups. The caller must be allowed to read all keys of all groups. The survey then reveals nothing that
 * the caller could not get from each group.
 */
async function survey(
  { cluster, request, target }: GroupRequest,
  options: Omit<SurveyOptions, "timeoutMs">,
): Promise<Survey> {
  const { env, timeoutMs } = target;
  requireOverview(target);
  if (typeof (env.RAFT_COUNT_REQUESTS ?? false) !== "boolean") {
    throw new ApiError("misconfigured", "RAFT_COUNT_REQUESTS must be true or false, without quotes.");
  }
  const memory = memoryOf(request);
  memory.use = "surveys";
  // The number of groups is unknown until their reports have arrived. So this reserves the maximum, which `counted`
  // then reduces.
  await memory.reserve(maxSurveyBytes);
  const counted = (groups: number): Promise<void> => memory.reserve(Math.min(maxSurveyBytes, groups * groupBytes));
  return await surveyGroups(cluster, env, { ...options, counted, timeoutMs: askingShare * timeoutMs });
}

/** Returns the health of all groups. The status is 200 even if some are unhealthy, as for `GET /cluster`. */
async function describeHealth(request: GroupRequest): Promise<Response> {
  const surveyed = await survey(request, { isFresh: request.parameters.flag("fresh") });
  const { groups, findings, classes } = surveyed;
  const ofGroups = groups.flatMap(({ group, health }) => health.findings.map((found) => ({ group, ...found })));
  const all = [...ofGroups, ...findings.map((found) => ({ group: null, ...found }))].toSorted(
    (one, other) => Number(other.level === "critical") - Number(one.level === "critical"),
  );
  const ofStore = groups.filter(({ binding }) => binding === undefined);
  const failing = classes.map(({ faults }) => sum(Object.values(faults)));
  const count = ofStore.length + sum(classes.map((one) => one.groups));
  const unwell = ofStore.filter(({ health }) => health.level !== "ok").length + sum(failing);
  const allWell =
    count === 0
      ? "The settings and backups have no findings."
      : count === 1
        ? "The only group is healthy."
        : `All ${plural(count, "group")} are healthy.`;
  const summary =
    unwell > 0
      ? `${formatCount(unwell)} of ${plural(count, "group")} ${unwell === 1 ? "needs" : "need"} attention.`
      : (findings[0]?.text ?? allWell);
  const version = versionOf(request.target.env.RAFT_VERSION);
  const body = { level: worstLevel(all), summary, version, findings: all, groups: groups.map(groupJson) };
  const counts = classes.map(({ binding, kind, groups: known }, at) => {
    return { binding, kind, groups: known, failing: failing[at] };
  });
  return jsonResponse(200, { ...body, bindings: counts }, undefined);
}

function sum(counts: readonly number[]): number {
  return counts.reduce((total, count) => total + count, 0);
}

/** Lists the objects and state machines. Without `fresh` and `names`, it calls only their registries. */
async function listGroups({ target, parameters }: GroupRequest): Promise<Response> {
  requireOverview(target);
  const after = parameters.text("after");
  if (after !== undefined && !/^[^/]{1,256}\/[\w.-]{1,64}$/.test(after)) refuseParameter("after", cursorRule);
  if (parameters.text("binding") === "") refuseParameter("binding", "must not be empty");
  const page = { after, limit: pageLimit(parameters, maxPageGroups), binding: parameters.text("binding") };
  const only = { onlyFaults: parameters.flag("failing"), onlyWork: parameters.flag("failing_work") };
  const asking = { isFresh: parameters.flag("fresh"), withNames: parameters.flag("names") };
  const deadline = new Deadline(askingShare * target.timeoutMs);
  return jsonResponse(200, await listRegistered(target.env, { ...page, ...only, ...asking }, deadline), undefined);
}

function groupJson({ group, health, quiescent, leader, ageMs, nodes, backup, cost }: SurveyedGroup): object {
  const { level, available } = health;
  const versions = nodes.map(({ id, reachable, version }) => ({ id, reachable, version }));
  return { group, level, available, quiescent, leader, age_ms: ageMs, nodes: versions, backup, cost };
}

async function scrapeAll(request: GroupRequest): Promise<Response> {
  const { cluster, target } = request;
  const texts = new Map<string, string>();
  const visit = async (awake: Target): Promise<void> => {
    if (texts.size >= maxDetailedNodes) return;
    const attempts = await cluster.callAll(awake, internalPath.metrics, maxStatusMs).catch(ignoring("group_deleted"));
    for (const { member, attempt } of attempts ?? []) {
      if (attempt.kind === "answer") texts.set(`${awake.group}/${member.id}`, new TextDecoder().decode(attempt.body));
    }
  };
  const surveyed = await survey(request, { visit });
  const isCounted = target.env.RAFT_COUNT_REQUESTS === true;
  const [counts = [], troubles] = await Promise.all([
    isCounted ? askMonitor<readonly RequestCount[]>(target.env, { kind: "counts" }) : undefined,
    askMonitor<Troubles>(target.env, { kind: "troubles" }),
  ]);
  return new Response(deploymentMetrics(surveyed, texts, counts, troubles?.counts ?? {}), {
    headers: expositionHeaders,
  });
}
