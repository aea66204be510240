/** Tests that a wrapped object lives as a plain one does, on test/runtime/e2e/wrapped/random-stories/worker.ts. */

import { join } from "node:path";
import { expect, test } from "vitest";
import { startCluster } from "../../../../src/tools/local/testing.ts";
import { isLong, seeds } from "../../../harness/extent.ts";
import { steady } from "../../../harness/steady-timing.ts";
import { drawnMembers, membersOf } from "./random-stories/drawn.ts";
import { drawChapters } from "./random-stories/story.ts";
import { type Config, tellStories } from "./random-stories/tell.ts";
import { Twin } from "./random-stories/twin.ts";

const chosenSeeds = process.env["STORY_SEEDS"]?.split(",").map(Number);
const chapters = isLong ? 6 : 2;
const usualSeeds = seeds({ share: 8, all: 16 });
/** A short run divides the seeds between the two dates. */
const [newSeeds, oldSeeds] = isLong ? [usualSeeds, usualSeeds] : [usualSeeds.slice(2), usualSeeds.slice(0, 2)];

test("the usual seeds draw exactly the members and options that the stories claim", () => {
  const steps = usualSeeds.flatMap((seed) => {
    const story = drawChapters(seed);
    return Array.from({ length: chapters }, () => story.next().value).flat();
  });
  expect(new Set(steps.flatMap(membersOf))).toEqual(drawnMembers);
});

test("a room can leave memory after a Worker has aborted a fetch and responded at once", async () => {
  await using cluster = await startCluster({
    config: join(import.meta.dirname, "random-stories/wrangler.toml"),
    vars: steady,
  });
  const room = new Twin(cluster, "wrapped", "aborted");
  for (let count = 0; count < 5; count += 1) await room.giveUp();
  // workerd gives up after 30 s, and a node keeps an unclaimed call for longer.
  await expect(room.hibernate()).resolves.toBeUndefined();
}, 120_000);

test.each<[string, Config, number[]]>([
  ["at the newest date", "wrangler.toml", newSeeds],
  ["at the oldest date", "oldest.toml", oldSeeds],
])(
  "clients and storage see the same in a plain object and its wrapped twin, %s",
  async (_, config, ownSeeds) => {
    const differences = await tellStories(config, chosenSeeds ?? ownSeeds, chapters);
    expect(differences.join("\n\n")).toBe("");
  },
  isLong ? 900_000 : 300_000,
);
