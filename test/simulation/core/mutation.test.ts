/** Tests that the simulator finds every mutant. */

import { expect, test } from "vitest";
import { isLong } from "../../harness/extent.ts";
import { seedsAfterShift } from "../mutants/mutant-runner.ts";
import { allMutants } from "./all-mutants.ts";
import { findInSimulator } from "./find-mutant.ts";
import { knownSeeds } from "./known-seeds.ts";

test("mutants have unique names", () => {
  expect(new Set(allMutants.map(({ name }) => name)).size).toBe(allMutants.length);
  expect(allMutants.length).toBeGreaterThanOrEqual(75);
  expect(Object.keys(knownSeeds).filter((name) => !allMutants.some((mutant) => mutant.name === name))).toEqual([]);
});

// `.ci/run` tries all of them with `npm run mutants`. A long run also holds each to its own number of seeds.
const chosen = (isLong ? allMutants : []).map((mutant) => ({
  mutant,
  title: mutant.hazard === null ? mutant.name : `hazard-${mutant.hazard} ${mutant.name}`,
}));

test.each(chosen)("$title: found in time", { timeout: 180_000 }, async ({ mutant }) => {
  const { by } = await findInSimulator(mutant, {
    firstSeed: knownSeeds[mutant.name] ?? 1,
    maxSeeds: seedsAfterShift(mutant),
  });
  expect(by).not.toBeNull();
});
