/** Tests that the simulator finds every mutant. */

import { expect, test } from "vitest";
import { seedsAfterShift } from "../support/mutant-runner.ts";
import { allMutants, sampledMutants } from "./all-mutants.ts";
import { findInSimulator } from "./find-mutant.ts";
import { knownSeeds } from "./known-seeds.ts";

test("mutants have unique names", () => {
  expect(new Set(allMutants.map(({ name }) => name)).size).toBe(allMutants.length);
  expect(allMutants.length).toBeGreaterThanOrEqual(75);
  expect(Object.keys(knownSeeds).filter((name) => !allMutants.some((mutant) => mutant.name === name))).toEqual([]);
});

const chosen = sampledMutants.map((mutant) => ({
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
