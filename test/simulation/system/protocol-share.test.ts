/** Tests that the simulators spend most of their seeds on the protocol that is deployed, and some on the others. */

import { expect, test } from "vitest";
import { deployedProtocol, type Timing } from "../../../src/support/settings/timing.ts";
import { drawUpgradeSettings } from "../../releases/upgrade-run.ts";
import { timingOf } from "../../classes/simulation/application.ts";
import { drawSettings as drawCoreSettings } from "../core/draw-settings.ts";
import { adjust } from "./plot.ts";
import { drawPlotOf } from "./run.ts";
import { drawSettings } from "./settings.ts";

const flags = Object.keys(deployedProtocol) as (keyof Timing)[];
const isDeployed = (timing: Timing): boolean =>
  flags.every((flag) => timing[flag] === true) && timing.leaseReads !== true;

const simulators: Record<string, (seed: number) => boolean> = {
  // It has no Worker, and so no flags for routing.
  core: (seed) => {
    const { keepLeader = false, leaseReads, preVote, checkQuorum } = drawCoreSettings(seed).options;
    return keepLeader && !leaseReads && preVote && checkQuorum;
  },
  system: (seed) => isDeployed(adjust(drawPlotOf(seed), drawSettings(seed)).timing),
  replicated: (seed) => isDeployed(timingOf(seed)),
  upgrade: (seed) => isDeployed(drawUpgradeSettings(seed).timing),
};

test.each(Object.entries(simulators))("the %s simulator runs it in 70 to 90 of 100 seeds", (_, runsIt) => {
  for (const firstSeed of [1, 1_000_000]) {
    const seeds = Array.from({ length: 1000 }, (__, at) => firstSeed + at);
    const share = seeds.filter(runsIt).length / seeds.length;
    expect(share).toBeGreaterThanOrEqual(0.7);
    expect(share).toBeLessThanOrEqual(0.9);
  }
});
