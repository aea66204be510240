/** Tests how much cluster time faults lose. */

import { expect, test } from "vitest";
import { extent } from "../../harness/extent.ts";
import { runSeeds, seedsFrom } from "./campaign.ts";
import { withRareEvents } from "./time-mutants.ts";

test("a fault loses at most its duration and a constant", { timeout: 120_000 }, async () => {
  const seeds = seedsFrom(1, extent({ share: 3, all: 12 }));
  expect((await runSeeds(seeds, { adjust: withRareEvents })).failures).toEqual([]);
});
