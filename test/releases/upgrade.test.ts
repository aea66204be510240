/** Upgrades from releases in virtual time: clients are told only what was committed, and all nodes end with one state. */

import { expect, test } from "vitest";
import { extent } from "../harness/extent.ts";
import { type Commit, loadRelease, newProjectFormats, previousRelease, releases } from "./nodes.ts";
import { rollingUpgrade, stoppedUpgrade, type Upgrade, type UpgradeResult } from "./upgrade-run.ts";

async function passed(upgrade: Upgrade, commit: Commit, seed: number, format?: string): Promise<UpgradeResult> {
  // A released Worker remembers its groups, so each run loads its own.
  const released = await loadRelease(commit, `${upgrade === rollingUpgrade}${seed}${format}`);
  const result = await upgrade(seed, released, { manyKeys: 40, format });
  expect([seed, result.failure]).toEqual([seed, null]);
  return result;
}

test("nodes and Workers change between the previous release and today's code", async () => {
  let snapshots = 0;
  for (let seed = 1; seed <= extent({ share: 8, all: 40 }); seed += 1) {
    snapshots += (await passed(rollingUpgrade, previousRelease, seed)).snapshots;
  }
  expect(snapshots).toBeGreaterThan(0);
});

test.each(releases)("nodes of %s stop with unapplied entries, and start as today's code", async (commit) => {
  let unapplied = 0;
  for (let seed = 1; seed <= extent({ share: 2, all: 6 }); seed += 1) {
    const format = seed % 2 === 0 ? newProjectFormats[commit] : undefined;
    unapplied += (await passed(stoppedUpgrade, commit, seed, format)).unapplied;
  }
  expect(unapplied).toBeGreaterThan(0);
});
