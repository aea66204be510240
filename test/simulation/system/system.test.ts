/** Tests the system simulator: runs are reproducible, and mutants are found. `npm run simulate -- system` runs its seeds. */

import { expect, test } from "vitest";
import { findMutant, seedsAfterShift } from "../mutants/mutant-runner.ts";
import { allMutants, sampledMutants } from "./all-mutants.ts";
import { mutantSeeds } from "./mutant-seeds.ts";
import { parsePlot } from "./plot.ts";
import { run } from "./run.ts";
import { trialOf } from "./search.ts";

test("a seed leads to the same run each time, also with the shipped client", async () => {
  const plot = parsePlot("watch first-acquire update transaction limit withLock crash withPermit once put", 1);
  const [one, other] = [await run(1, { plot }), await run(1, { plot })];
  expect(one.failure).toBeNull();
  expect(one.hash).toBe(other.hash);
  expect(one.events).toBeGreaterThan(100);
});

test("an attempt to recover a deleted group leaves no tables in the objects that it asks", async () => {
  const plot = parsePlot("tenant-put.1950 tenant-delete.4292 tenant-recover.9093", 82_026);
  expect((await run(82_026, { plot })).failure).toBeNull();
});

test("each mutant still fits the code, and each known seed has its mutant", () => {
  for (const { install, shape } of allMutants) expect(() => [parsePlot(shape, 1), install()()]).not.toThrow();
  expect(allMutants.map(({ name }) => name)).toEqual(expect.arrayContaining(Object.keys(mutantSeeds)));
});

test.each(sampledMutants)("it is found that $name", async (mutant) => {
  const limits = { firstSeed: mutantSeeds[mutant.name] ?? 1, maxSeeds: seedsAfterShift(mutant) };
  expect((await findMutant(mutant, trialOf(mutant), limits)).by).not.toBeNull();
});
