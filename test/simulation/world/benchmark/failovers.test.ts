/** Holds each figure of a deploy or a failover to its bounds. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { extent, isLong } from "../../../harness/extent.ts";
import { deploy, figures, fiveVoters } from "../figures/failovers.ts";

test.each(figures.map((figure) => [figure.name, figure] as const))(
  "%s",
  async (name, figure) => {
    const events = extent({ share: name.includes("five voters, the leader hangs, near") ? 8 : 1, all: 100 });
    const { values } = await figure.measure({ map: "A", commitMs: 15, keepLeader: true, scale: events / 100 });
    // The median of a few events says little, so a short run checks only the worst.
    const boundsMs = figure.targets!.slice(0, isLong ? 2 : 1);
    for (const [at, boundMs] of boundsMs.entries()) expect(values[at]).toBeLessThanOrEqual(boundMs);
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
  // The table has the median first.
  const boundsMs = figures.flatMap(({ targets = [] }) => targets.toReversed());
  expect(publishedMs).toHaveLength(boundsMs.length);
  expect(publishedMs.filter((ms, at) => ms > boundsMs[at]!)).toEqual([]);
});
