/** Tests that a wrapped object lives as a plain one does, on test/e2e/wrapped/random-stories/worker.ts. */

import { expect, test } from "vitest";
import { isLong, seeds } from "../../support/extent.ts";
import { drawnMembers, membersOf } from "./random-stories/drawn.ts";
import { drawChapters } from "./random-stories/story.ts";
import { type Setting, tellStories } from "./random-stories/tell.ts";

const chosenSeeds = process.env["STORY_SEEDS"]?.split(",").map(Number);
const chapters = isLong ? 6 : 2;
const usualSeeds = seeds({ share: 8, all: 16 });
/** A short run divides the seeds between the two dates. */
const [newSeeds, oldSeeds] = isLong ? [usualSeeds, usualSeeds] : [usualSeeds.slice(2), usualSeeds.slice(0, 2)];

test("the usual seeds draw exactly the members and options that the stories claim", () => {
  const steps = usualSeeds.flatMap((seed) => {
    const story = drawChapters(seed, true);
    return Array.from({ length: chapters }, () => story.next().value).flat();
  });
  expect(new Set(steps.flatMap(membersOf))).toEqual(drawnMembers);
});

test.each<[string, Setting, number[]]>([
  ["under format 0.4", { format: "0.4", config: "wrangler.toml", sockets: "relayed" }, seeds({ share: 4, all: 16 })],
  ["under format 0.5", { format: "0.5", config: "wrangler.toml", sockets: "at the leader" }, newSeeds],
  ["under format 0.5 at the oldest date", { format: "0.5", config: "oldest.toml", sockets: "at the leader" }, oldSeeds],
])(
  "clients and storage see the same in a plain object and its wrapped twin, %s",
  async (_, setting, ownSeeds) => {
    const differences = await tellStories(setting, chosenSeeds ?? ownSeeds, chapters);
    expect(differences.join("\n\n")).toBe("");
  },
  isLong ? 900_000 : 300_000,
);
