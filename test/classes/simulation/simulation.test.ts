/** Tests generated replicated objects through faults, against a model in one thread. */

import { expect, test } from "vitest";
import { extent } from "../../harness/extent.ts";
import { findMutant, seedsAfterShift } from "../../simulation/mutants/mutant-runner.ts";
import { sampledMutants } from "./all-mutants.ts";
import { mutantSeeds } from "./mutant-seeds.ts";
import { run } from "./run.ts";

const seeds = extent({ share: 2, all: 9 });
/** So few take a small part of their time. */
const perTest = 4;
const firstSeeds = Array.from({ length: Math.ceil((seeds - 1) / perTest) }, (_, at) => 2 + at * perTest);

test.each(firstSeeds)("objects do what one thread would do, once, from seed %i on", async (first) => {
  for (let seed = first; seed < first + perTest && seed <= seeds; seed += 1) {
    const { failure } = await run(seed);
    expect(failure && `seed ${seed}: ${failure.message}`).toBeNull();
  }
});

test("a seed leads to the same run each time", async () => {
  const [one, other] = [await run(1), await run(1)];
  expect(one.failure?.message).toBeUndefined();
  expect(one.hash).toBe(other.hash);
  expect(one.calls).toBeGreaterThan(5);
});

test.each(sampledMutants)("it is found that $name", async (mutant) => {
  const limits = { firstSeed: mutantSeeds[mutant.name] ?? 1, maxSeeds: seedsAfterShift(mutant) };
  expect((await findMutant(mutant, mutant.trial, limits)).by).not.toBeNull();
});
