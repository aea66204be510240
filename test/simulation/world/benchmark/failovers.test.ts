/** Holds each figure of a deploy or a failover to its bounds. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { extent, isLong } from "../../../harness/extent.ts";
import { deploy, figures, fiveVoters } from "../figures/failovers.ts";
import { quantile } from "./scenes.ts";

/**
 * With the same behaviour, 10 of 100 events exceed the 90th percentile of 100 others on average. More than this many do in
 * about one run of 800, however the times are distributed.
 */
const mostAboveP90 = 25;

test.each(figures.map((figure) => [figure.name, figure] as const))(
  "%s",
  async (name, figure) => {
    const events = extent({ share: name.includes("five voters, the leader hangs, near") ? 8 : 1, all: 100 });
    const runs = await figure.play({ map: "A", commitMs: 15, keepLeader: true, scale: events / 100 });
    const [longestMs, [medianMs, p90Ms, ceilingMs]] = [runs.map((run) => run.longestMs), figure.bounds];
    expect(runs.filter(({ failures }) => failures > 0)).toEqual([]);
    // The percentiles of a few events say little, and chance decides the worst of many.
    const checks: (readonly [ms: number, boundMs: number])[] = isLong
      ? [
          [quantile(longestMs, 0.5), medianMs],
          [longestMs.toSorted((one, other) => other - one)[mostAboveP90]!, p90Ms],
        ]
      : [[Math.max(...longestMs), ceilingMs]];
    expect(checks.filter(([ms, boundMs]) => ms > boundMs)).toEqual([]);
  },
  600_000,
);

test("distant isolates do not take the late first answers of a restarted leader for a queue", async () => {
  // With this seed the leader wins its own election. Two isolates then held back their writes for five seconds.
  const { longestMs } = await fiveVoters({ map: "A", commitMs: 15, keepLeader: true, scale: 1 }, deploy, false, 59);
  expect(longestMs).toBeLessThan(2300);
});

test("each figure that the manual publishes for a failover has a bound, and is within it", () => {
  const page = readFileSync(join(import.meta.dirname, "../../../../docs/reference/performance.md"), "utf8");
  const section = page.slice(page.indexOf("## Deploys and failovers"), page.indexOf("## Throughput"));
  const publishedMs = [...section.matchAll(/\| (\d+\.\d\d) /g)].map(([, seconds]) => 1000 * Number(seconds));
  const boundsMs = figures.flatMap(({ bounds: [medianMs, , ceilingMs] }) => [medianMs, ceilingMs]);
  expect(publishedMs).toHaveLength(boundsMs.length);
  expect(publishedMs.filter((ms, at) => ms > boundsMs[at]!)).toEqual([]);
});
