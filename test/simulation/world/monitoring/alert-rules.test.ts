/** Tests the shipped alert rules and the dashboard with promtool, against scrapes of simulated groups. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { backupMade, noteBackups } from "../../../../src/store/backup/archive/outcomes.ts";
import { findingCodes } from "../../../../src/deployment/health/findings.ts";
import { fakeBucket } from "../../../store/backup/fake-bucket.ts";
import { isLong } from "../../../harness/extent.ts";
import { hasPromtool, promtoolErrors, promtoolHint } from "../../../harness/promtool.ts";
import { projectPath } from "../../../harness/source-tree.ts";
import { monitored, type Operator } from "../monitored.ts";
import { restMs, served } from "../benchmark/scenes.ts";

const rulesPath = join(projectPath, "docs/monitoring/alerts.yml");
const folder = mkdtempSync(join(tmpdir(), "durable-raft-rules-"));
afterAll(() => rmSync(folder, { recursive: true }));

/** Longer than the longest `for` of a rule. */
const minutes = 70;

/**
 * Runs `promtool test rules` on a scrape each minute. After the given scrapes, gauges keep their last value and counters their
 * last increase.
 */
function testErrors(scrapes: readonly string[], expressions: readonly object[]): string {
  const values = scrapes.map(
    (text) => new Map(Array.from(text.matchAll(/^(\w.*) (\S+)$/gm), ([, name, value]) => [name, value])),
  );
  const series = [...new Set(values.flatMap((all) => [...all.keys()]))].map((name = "") => {
    const seen = values.map((all) => all.get(name) ?? "stale");
    const [before = "", last = ""] = seen.slice(-2);
    const step = /_(?:total|count|sum|bucket)\{/.test(name) ? Math.max(0, Number(last) - Number(before) || 0) : 0;
    const rest = last === "stale" ? "stale" : `${Number(last).toFixed(6)}+${step.toFixed(6)}x${minutes}`;
    return { series: name, values: [...seen.slice(0, -1), rest].join(" ") };
  });
  // promtool takes long for each series.
  const asked = readFileSync(rulesPath, "utf8") + JSON.stringify(expressions);
  const used = series.filter(({ series: name }) => asked.includes(name.replace(/\{.*/, "")));
  const input = [...used, { series: 'up{job="durable-raft"}', values: `1+0x${minutes + scrapes.length}` }];
  const tests = [{ interval: "1m", input_series: input, promql_expr_test: expressions }];
  const path = join(folder, "test.json");
  writeFileSync(path, JSON.stringify({ rule_files: [rulesPath], evaluation_interval: "1m", tests }));
  return promtoolErrors(["test", "rules", path]);
}

/** Expects exactly these alerts to have fired at any time, all for the default group. */
function fired(...alerts: readonly string[]): object {
  return {
    expr: `group by (alertname, group) (count_over_time(ALERTS{alertstate="firing"}[${minutes}m]))`,
    eval_time: `${minutes}m`,
    exp_samples: alerts.map((name) => ({ labels: `{alertname="DurableRaft${name}",group="default"}`, value: 1 })),
  };
}

/** Scrapes twice, with requests before each. */
async function inUse(operator: Operator, request = () => operator.user.put()): Promise<string[]> {
  const scrapes: string[] = [];
  for (let round = 0; round < 2; round += 1) {
    await request();
    await operator.world.sleep(6000);
    scrapes.push(await operator.scrape());
  }
  return scrapes;
}

const scenes: Readonly<
  Record<string, readonly [play: (operator: Operator) => Promise<string[]>, ...alerts: string[]]>
> = {
  healthy: [(operator) => inUse(operator)],
  idle: [
    async (operator) => {
      const awake = await operator.scrape();
      await operator.world.sleep(restMs);
      const scrapes = [awake, await operator.scrape(), await operator.scrape()];
      expect(scrapes[2]).toContain('durable_raft_group_idle{group="default"} 1');
      return scrapes;
    },
  ],
  "without one node": [
    (operator) => {
      operator.stop("default/n3");
      return inUse(operator);
    },
    "NodeMissing",
  ],
  split: [
    async (operator) => {
      const { network } = operator.world;
      const deliver = network.deliveryOf.bind(network);
      const isBetweenNodes = (...ends: string[]): boolean => ends.every((end) => end.startsWith("default/"));
      network.deliveryOf = (passage) =>
        isBetweenNodes(passage.from, passage.to) ? { kind: "lost", noticedAfterMs: null } : deliver(passage);
      return await inUse(operator);
    },
    "Unavailable",
    "RequestsFail",
  ],
  full: [
    async (operator) => {
      const { user } = operator;
      served(await user.ask("PUT", "groups/default", { body: '{"max_bytes":1000000}' }));
      let key = 0;
      for (const body of [100_000, 15_000, 3000].map((bytes) => "x".repeat(bytes))) {
        while ((await user.ask("PUT", `kv/${key}`, { body })).status !== 507) key += 1;
      }
      return await inUse(operator, () => user.get());
    },
    "StoreFull",
  ],
  "diverged without a majority": [
    async (operator) => {
      await damage(operator, ["n2", "n3"], "disputed");
      return await inUse(operator);
    },
    "DataDiffers",
  ],
  "diverged and rebuilt between two scrapes": [
    async (operator) => {
      const before = await operator.scrape();
      await damage(operator, ["n3"], "rebuilt");
      return [before, ...(await inUse(operator))];
    },
    "NodeRebuilt",
  ],
};

/** Gives each of these nodes data of its own, and keeps the group awake until a node reports this state. */
async function damage(operator: Operator, ids: readonly string[], state: string): Promise<void> {
  const { world, user } = operator;
  const untilMs = world.nowMs + 600_000;
  for (const id of ids) {
    world.object(`default/${id}`).sql.exec("UPDATE kv_revisions SET time_ms = ?", Number(id.slice(1)));
  }
  while (!(await operator.cluster()).nodes.some(({ divergence }) => divergence?.state === state)) {
    if (world.nowMs > untilMs) throw new Error(`no node is ${state}`);
    await user.put("other");
    await world.sleep(3000);
  }
}

const longOnly = ["without one node", "diverged and rebuilt between two scrapes"];
const played = Object.entries(scenes).filter(([name]) => isLong || !longOnly.includes(name));

test.for(played)("the alerts of a group that is %s", async ([, [play, ...alerts]], { skip }) => {
  skip(!hasPromtool, promtoolHint);
  const scrapes = await monitored({ RAFT_COUNT_REQUESTS: true }, play);

  expect(testErrors(scrapes, [fired(...alerts)])).toBe("");
});

test("each query of the dashboard has a result", async ({ skip }) => {
  skip(!hasPromtool, promtoolHint);
  const scrapes = await monitored({ RAFT_COUNT_REQUESTS: true, RAFT_BACKUPS: fakeBucket() }, async (operator) => {
    await noteBackups(operator.world.envOf("eu.trigger"), [backupMade("default", 0)]);
    operator.stop("default/n3");
    return await inUse(operator, () => operator.user.get().then(() => operator.user.put()));
  });
  const { panels } = JSON.parse(readFileSync(join(projectPath, "docs/monitoring/dashboard.json"), "utf8")) as {
    readonly panels: readonly { readonly targets: readonly { readonly expr: string }[] }[];
  };
  const queries = panels.flatMap(({ targets }) => targets.map(({ expr }) => expr));
  const expressions = queries.map((query) => ({
    expr: `group(${query.replaceAll("$group", ".*").replaceAll("$__rate_interval", "5m")})`,
    eval_time: "10m",
    exp_samples: [{ labels: "{}", value: 1 }],
  }));
  expect(queries.length).toBeGreaterThan(10);
  expect(promtoolErrors(["check", "metrics"], scrapes.at(-1))).toBe("");
  expect(testErrors(scrapes, expressions)).toBe("");
});

test("each finding has a rule and is documented, and the rules name no other", () => {
  const named = [...readFileSync(rulesPath, "utf8").matchAll(/code=~?"([\w|]+)"/g)].flatMap(([, codes = ""]) =>
    codes.split("|"),
  );
  // `durable_raft_group_available` covers these two, and its alert lasts when one follows the other.
  // `durable_raft_class_work` covers the third.
  expect([...new Set(named), "no_leader", "no_majority", "work_failing"].toSorted()).toEqual(findingCodes.toSorted());
  const page = readFileSync(join(projectPath, "docs/operate/monitoring.md"), "utf8");
  expect(findingCodes.filter((code) => !page.includes(`\`${code}\``))).toEqual([]);
});
