/** Tests leaders that continue their terms after restarts. */

import { expect, onTestFinished, test } from "vitest";
import { Progress } from "../../../src/raft/progress.ts";
import { Raft } from "../../../src/raft/raft.ts";
import { extent } from "../../harness/extent.ts";
import { runSeeds, seedsFrom } from "./campaign.ts";
import { withKeptLeaders, withRestingLeaders } from "./kept-leaders.ts";
import { patchMethod } from "./patch.ts";

test("every rule holds while leaders continue their terms", { timeout: 120_000 }, async () => {
  let resumed = 0;
  onTestFinished(
    patchMethod(Progress.prototype, "resume", (_self, inputs, original) => {
      resumed += 1;
      original(...inputs);
    }),
  );
  let suspectedAtRest = 0;
  onTestFinished(
    patchMethod(Raft.prototype, "leaderFailed", (self, inputs, original) => {
      if (self["quiescent"] === true) suspectedAtRest += 1;
      original(...inputs);
    }),
  );
  for (const adjust of [withKeptLeaders, withRestingLeaders]) {
    expect((await runSeeds(seedsFrom(1, extent({ share: 6, all: 20 })), { adjust })).failures).toEqual([]);
  }
  expect(resumed).toBeGreaterThan(10);
  expect(suspectedAtRest).toBeGreaterThan(10);
});
