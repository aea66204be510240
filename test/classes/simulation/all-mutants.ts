/** The deliberate bugs of both simulations of replicated objects, each with the run that must notice it. */

import { sampleMutants } from "../../simulation/mutants/mutant-runner.ts";
import { type Mutant, mutants } from "./mutants.ts";
import { run } from "./run.ts";
import { mutants as waitingMutants } from "./waiting/mutants.ts";
import { run as runWaiting } from "./waiting/run.ts";

interface TriedMutant extends Mutant {
  /** Runs one seed, and returns what it has broken, or null. */
  readonly trial: (seed: number) => Promise<string | null>;
}

const ofMethods = mutants.map((mutant): TriedMutant => {
  return { ...mutant, trial: async (seed) => (await run(seed)).failure?.message.split("\n")[0]?.slice(0, 60) ?? null };
});

const ofWaiting = waitingMutants.map(({ breaks, ...mutant }): TriedMutant => {
  return {
    ...mutant,
    trial: async (seed) => ((await runWaiting(seed)).failure?.message.includes(breaks) ? breaks : null),
  };
});

export const allMutants: readonly TriedMutant[] = [...ofMethods, ...ofWaiting];

/** Those that the test files run. */
export const sampledMutants: readonly TriedMutant[] = [...sampleMutants(ofMethods, 3), ...ofWaiting];
