/**
 * Writes a survey of all groups in Prometheus' text format.
 *
 * A survey is the collected health reports of all groups. A scrape must not wake idle groups, so only nodes that are
 * awake contribute their own metrics. For the others, a few gauges are derived from their summaries in the survey.
 */

import { healthLevels } from "./findings.ts";
import type { Survey } from "./survey.ts";
import type { NodeSummary, SurveyedGroup } from "./survey-steps.ts";
import type { RequestCount, Troubles } from "../../node/protocol/monitor.ts";
import { mergeExpositions, metricFamily, type Sample } from "./exposition.ts";

type Gauges<Subject> = Readonly<Record<string, readonly [help: string, read: (of: Subject) => Value]>>;
type Value = number | boolean | null | undefined;

const seconds = (ms: number | null | undefined): Value => (typeof ms === "number" ? ms / 1000 : null);

const ofGroups: Gauges<SurveyedGroup> = {
  group_health: ["0 for ok, 1 for a warning, 2 for critical.", ({ health }) => healthLevels.indexOf(health.level)],
  group_available: ["1 if the group can write, if need be after it has woken.", ({ health }) => health.available],
  group_idle: ["1 while the group is idle.", ({ quiescent }) => quiescent],
  group_report_age_seconds: ["The time since the group's nodes were asked.", ({ ageMs }) => seconds(ageMs)],
  backup_age_seconds: [
    "The time since a backup had the group's present state.",
    ({ backup }) => seconds(backup?.age_ms),
  ],
  cost_spent_dollars: ["This month's cost so far at list prices, without duration.", ({ cost }) => cost?.spent.total],
  cost_month_dollars: ["The cost of 30 days at this month's rate, without duration.", ({ cost }) => cost?.month.total],
};

/** The gauges for a node that was not asked for its metrics. They are those that stay valid while a node is idle. */
const ofSummaries: Gauges<NodeSummary> = {
  quiescent: ["1 while the group is idle.", ({ quiescent }) => quiescent],
  store_bytes: ["The used size of the node's storage.", ({ store }) => store?.bytes],
  store_limit_bytes: ["What the node may store.", ({ store }) => store?.limit],
};

/** @param texts the metrics of the nodes that are awake, by `group/node` */
export function deploymentMetrics(
  { groups, findings, classes }: Survey,
  texts: ReadonlyMap<string, string>,
  counts: readonly RequestCount[],
  troubles: Troubles["counts"],
): string {
  const nodes = groups.flatMap(({ group, nodes: all }) => all.map((one) => [{ group, node: one.id }, one] as const));
  const summarized = nodes.filter(([{ group, node }]) => !texts.has(`${group}/${node}`));
  const found = [{ group: "", health: { findings } }, ...groups].flatMap(({ group, health }) =>
    [...Map.groupBy(health.findings, ({ code }) => code)].map(([code, all]): Sample => [
      { group, code, level: all[0]?.level ?? "" },
      1,
    ]),
  );
  const up = nodes.map(([labels, { reachable }]): Sample => [labels, Number(reachable)]);
  const versions = nodes.flatMap(([labels, { version }]): Sample[] =>
    version === undefined ? [] : [[{ ...labels, version }, 1]],
  );
  const requests = counts.map(({ group, status, token, count }): Sample => [{ group, status, token }, count]);
  const sizes = classes.map(({ binding, groups: count }): Sample => [{ binding }, count]);
  const faults = classes.flatMap(({ binding, faults: all }) =>
    Object.entries(all).map(([code, count]): Sample => [{ binding, code }, count]),
  );
  const work = classes.flatMap(({ binding, kind, work: sums }) => {
    if (sums === undefined || kind !== "object") return [];
    const states = { failing: sums.failing, set_aside: sums.setAside, waiting: sums.waiting };
    return Object.entries(states).map(([state, count]): Sample => [{ binding, state }, count]);
  });
  return mergeExpositions([
    ...gaugesOf(
      ofGroups,
      groups.map((one) => [{ group: one.group }, one]),
    ),
    metricFamily("finding", "1 for each kind of problem that a group has, by code and level.", found),
    metricFamily("class_groups", "The known objects or state machines of a binding.", sizes),
    metricFamily("class_groups_failing", "Those of them that have a finding, by its code.", faults),
    metricFamily("class_work", "The work of objects whose work has failed for five minutes, by its state.", work),
    metricFamily("node_up", "Whether the node answered when it was last asked.", up),
    metricFamily("node_info", "1 for the version that the node runs.", versions),
    metricFamily("http_requests_total", "Requests to the API, by group, status and token.", requests),
    ...troubleFamilies(troubles),
    ...texts.values(),
    ...gaugesOf(ofSummaries, summarized),
  ]);
}

function troubleFamilies(counts: Troubles["counts"]): string[] {
  const [failed, slow]: [Sample[], Sample[]] = [[], []];
  for (const [series, count] of Object.entries(counts)) {
    const [code = "", group = ""] = series.split(" ");
    if (code === "slow") slow.push([{ group }, count]);
    else failed.push([{ group, code }, count]);
  }
  return [
    metricFamily("requests_failed_total", "Requests that their group did not serve, by error code.", failed),
    metricFamily("requests_slow_total", "Requests that their group served after a second or more.", slow),
  ];
}

function gaugesOf<Subject>(gauges: Gauges<Subject>, subjects: readonly (readonly [Sample[0], Subject])[]): string[] {
  return Object.entries(gauges).map(([name, [help, read]]) => {
    const samples = subjects.flatMap(([labels, subject]): Sample[] => {
      const value = read(subject) ?? null;
      return value === null ? [] : [[labels, Number(value)]];
    });
    return metricFamily(name, help, samples);
  });
}
