/** Tests the whole product in virtual time: runs are reproducible, no promise is broken, and mutants are found. */

import { expect, test } from "vitest";
import { extent } from "../support/extent.ts";
import { sampleMutants } from "../support/mutant-runner.ts";
import { allMutants } from "./all-mutants.ts";
import { parsePlot } from "./plot.ts";
import { run } from "./run.ts";
import { findInSystem } from "./search.ts";

/** The last seed of the runs without a mutant. */
const lastSeed = extent({ share: 3, all: 6 });

test("a seed leads to the same run each time", async () => {
  const [one, other] = [await run(1), await run(1)];
  expect(one.hash).toBe(other.hash);
  expect(one.events).toBeGreaterThan(100);
});

test("what clients are told stays true", async () => {
  for (let seed = 2; seed <= lastSeed; seed += 1) expect((await run(seed)).failure).toBeNull();
});

test("an attempt to recover a deleted group leaves no tables in the objects that it asks", async () => {
  const plot = parsePlot("tenant-put.1950 tenant-delete.4292 tenant-recover.9093", 82_026);
  expect((await run(82_026, { plot })).failure).toBeNull();
});

/** The mutants that few seeds find. */
const plain = allMutants.filter(({ withinSeeds }) => withinSeeds !== null && withinSeeds <= 10);

test.each(sampleMutants(plain, 3))("it is found that $name", async (mutant) => {
  expect((await findInSystem(mutant, { maxSeeds: mutant.withinSeeds ?? 0 })).by).not.toBeNull();
});
