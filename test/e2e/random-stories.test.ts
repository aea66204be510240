/** Tests that a wrapped object lives as a plain one does, on test/e2e/random-stories/worker.ts. */

import { expect, test } from "vitest";
import { isLong, seeds } from "../support/extent.ts";
import { type Setting, tellStories } from "./random-stories/tell.ts";

const chosenSeeds = process.env["STORY_SEEDS"]?.split(",").map(Number);

test.each<Setting>([
  { format: "0.4", sockets: "relayed" },
  { format: "0.5", sockets: "at the leader" },
])(
  "clients and storage see the same in a plain object and its wrapped twin, under format $format",
  async (setting) => {
    const usualSeeds = seeds({ share: setting.format === "0.5" ? 8 : 4, all: 16 });
    const differences = await tellStories(setting, chosenSeeds ?? usualSeeds, isLong ? 6 : 2);
    expect(differences.join("\n\n")).toBe("");
  },
  isLong ? 900_000 : 300_000,
);
