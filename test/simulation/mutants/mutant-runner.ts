/** Installs deliberate bugs one at a time, and counts the seeds until a run finds each. */

import { extent } from "../../harness/extent.ts";

export interface Mutant {
  /** The behaviour that is wrong. */
  readonly name: string;
  /** Its number in the list of known hazards, if it has one. */
  readonly hazard?: number | null;
  /** Installs the bug, and returns a function that removes it. Missing if the run itself brings the bug. */
  readonly install?: () => () => void;
}

export interface SearchLimits {
  /** Default 1. */
  readonly firstSeed?: number;
  readonly maxSeeds?: number;
  readonly maxSeconds?: number;
}

export interface Finding {
  /** The number of seeds that were run. The last one has found the mutant, if any has. */
  readonly seeds: number;
  readonly seconds: number;
  /** The rule that the mutant broke. Null if it survived. */
  readonly by: string | null;
}

/** Runs one seed, and returns the rule that it broke, or null. */
type Trial = (seed: number) => string | null | Promise<string | null>;

export async function findMutant({ install }: Mutant, trial: Trial, limits: SearchLimits): Promise<Finding> {
  const { firstSeed = 1, maxSeeds = Infinity, maxSeconds = Infinity } = limits;
  const startedAtMs = performance.now();
  const seconds = (): number => (performance.now() - startedAtMs) / 1000;
  const undo = install?.();
  try {
    let seeds = 0;
    let by: string | null = null;
    while (by === null && seeds < maxSeeds && seconds() < maxSeconds) {
      by = await trial(firstSeed + seeds);
      seeds += 1;
    }
    return { seeds, seconds: seconds(), by };
  } finally {
    undo?.();
  }
}

/** Prints a row for each mutant, and returns how many were found. */
export async function reportMutants<Each extends Mutant>(
  mutants: readonly Each[],
  find: (mutant: Each) => Promise<Finding>,
): Promise<number> {
  const print = (line: string): void => void process.stdout.write(`${line}\n`);
  print("hazard  seeds  seconds  what caught it            what it does wrong");
  let caught = 0;
  let maxSeeds = 0;
  for (const mutant of mutants) {
    const { seeds, seconds, by } = await find(mutant);
    if (by !== null) caught += 1;
    maxSeeds = Math.max(maxSeeds, seeds);
    const numbers = [
      String(mutant.hazard ?? "-").padStart(6),
      String(seeds).padStart(5),
      seconds.toFixed(1).padStart(7),
    ];
    print(`${numbers.join("  ")}  ${(by ?? "NOT CAUGHT").padEnd(24)}  ${mutant.name}`);
  }
  print(`\n${caught} of ${mutants.length} caught, each within ${maxSeeds} seeds`);
  return caught;
}

/** Returns all mutants in a long run. A short run takes every `step`th. */
export function sampleMutants<Each>(mutants: readonly Each[], step: number): Each[] {
  const every = extent({ share: step, all: 1 });
  return mutants.filter((_, position) => position % every === 0);
}

/**
 * The bound of a test's search. Each change of the product shifts what a seed does, so the known seed may miss its mutant. The
 * search then continues with the next seeds, and this bound is so far above the usual need that a shift only costs time.
 */
export function seedsAfterShift({ withinSeeds }: { readonly withinSeeds: number }): number {
  return Math.max(20, 10 * withinSeeds);
}
