/** Tests wrapped classes whose calls wait, through faults. */

import { expect, test } from "vitest";
import { extent } from "../../../harness/extent.ts";
import { run } from "./run.ts";

/** Any four in a row have all endings. */
const seeds = Array.from({ length: extent({ share: 4, all: 24 }) }, (_, at) => at + 2);
const trial = async (seed: number): Promise<string | null> => (await run(seed)).failure?.message ?? null;

test.each(seeds)("calls that wait keep their promises with seed %i", async (seed) => {
  expect(await trial(seed)).toBeNull();
});

test("a seed of waiting programs leads to the same run each time", async () => {
  const [one, other] = [await run(1), await run(1)];
  expect(one.failure).toBeNull();
  expect(one.hash).toBe(other.hash);
});
