/** Runs the whole node in worlds with all kinds of faults. */

import { randomInt } from "node:crypto";
import { describe, expect, test } from "vitest";
import type { NodeStorage } from "../../../src/node/storage/storage.ts";
import { extent, isLong } from "../../harness/extent.ts";
import { runSeeds, seedsFrom, type Tally, tellFailure } from "./campaign.ts";
import { interceptStorage } from "./disk/recording-storage.ts";
import { runSeed } from "./run-seed.ts";
import { searching } from "./search/searched-world.ts";
import { formatLine, Trace } from "./trace.ts";

/** Fixed seeds reveal regressions. Fresh seeds cover new cases. */
const fixedSeeds = extent({ share: 6, all: 50 });
const freshSeeds = 20;
const searchSeeds = extent({ share: 10, all: 20 });

async function tellFailures({ failures }: Tally): Promise<string> {
  const stories: string[] = [];
  for (const failure of failures) stories.push(await tellFailure(failure));
  return stories.join("\n\n");
}

describe("every rule holds", () => {
  test(`in seeds 1 to ${fixedSeeds}`, { timeout: 180_000 }, async () => {
    const tally = await runSeeds(seedsFrom(1, fixedSeeds));
    expect(await tellFailures(tally)).toBe("");
    // The rules mean nothing in worlds without activity.
    expect(tally.seeds).toBe(fixedSeeds);
    expect(tally.committed).toBeGreaterThan(20 * fixedSeeds);
    expect(tally.elected).toBeGreaterThan(3 * fixedSeeds);
    expect(tally.faults.size).toBeGreaterThan(20);
  });

  const freshStarts = isLong ? [randomInt(2 ** 31)] : [];
  test.each(freshStarts)(`in ${freshSeeds} fresh seeds from %i on`, { timeout: 180_000 }, async (first) => {
    const tally = await runSeeds(seedsFrom(first, freshSeeds));
    expect(await tellFailures(tally)).toBe("");
  });

  // `npm run simulate -- --search` covers many more.
  test(`in seeds 1 to ${searchSeeds} of a search`, { timeout: 180_000 }, async () => {
    const { failures } = await runSeeds(seedsFrom(1, searchSeeds), searching({}));
    const stories = failures.map((failure) => tellFailure(failure, searching({}), { search: true }));
    expect((await Promise.all(stories)).join("\n\n")).toBe("");
  });
});

describe("a seed", () => {
  // Seed 10 runs on SQLite, the others in memory.
  test.each([1, 4, 10])("%i gives the same trace in a second run", async (seed) => {
    const [first, second] = [new Trace(Number.MAX_SAFE_INTEGER), new Trace(Number.MAX_SAFE_INTEGER)];
    const results = [await runSeed(seed, { trace: first }), await runSeed(seed, { trace: second })];
    expect(first.lines.length).toBeGreaterThan(500);
    expect(second.lines.map(formatLine)).toEqual(first.lines.map(formatLine));
    expect(results[1]).toEqual(results[0]);
  });

  test("that fails is reported in the simplest world, with replay commands and the events before it", async () => {
    const tampering = { storage: brokenStorage };
    const tally = await runSeeds(seedsFrom(4), { tampering });
    expect(tally.failures).toHaveLength(1);
    const story = await tellFailure(tally.failures[0]!, { tampering }, { mutant: "no disk" });
    expect(story).toMatch(/^seed 4 fails: Error: no disk\n/);
    expect(story).toContain('npm run simulate -- --seed 4 --mutant "no disk" --trace');
    expect(story).toMatch(/npm run simulate -- --seed 4 --without faults,\S+ --mutant "no disk" --trace/);
    expect(story).toMatch(/in a simpler world, after [\d.]+ simulated seconds:\nError: no disk\n/);
    expect(story).toMatch(/\n +[\d.]+ {2}n\d +starts with 0 entries, 0 applied\n/);
    expect(story).not.toContain("did not fail in the same way");
  });
});

const brokenStorage = (storage: NodeStorage): NodeStorage =>
  interceptStorage(storage, {
    transaction: () => {
      throw new Error("no disk");
    },
  });
