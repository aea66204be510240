/** Measures how many seeds the simulator needs to find a mutant. */

import { type Finding, findMutant, type SearchLimits } from "../mutants/mutant-runner.ts";
import { Violation } from "../../../src/tools/lab/checks/violation.ts";
import type { Mutant } from "./mutants.ts";
import { type RunOptions, runSeed } from "./run-seed.ts";

/** The settings in which a mutant can be found. They do not install it. */
export function mutantOptions({ tampering, adjust }: Mutant): RunOptions {
  return { ...(tampering === undefined ? {} : { tampering }), ...(adjust === undefined ? {} : { adjust }) };
}

/** Throws if the seed that finds the mutant also fails without it, because that failure has another cause. */
export async function findInSimulator(mutant: Mutant, limits: SearchLimits): Promise<Finding> {
  const { install, tampering, adjust } = mutant;
  const options = mutantOptions(mutant);
  const finding = await findMutant(mutant, async (seed) => ruleOf((await runSeed(seed, options)).failure), limits);
  // A mutant of the simulated world cannot be left out of it.
  const isOfWorld = install === undefined && tampering === undefined;
  if (finding.by === null || isOfWorld) return finding;
  const seed = (limits.firstSeed ?? 1) + finding.seeds - 1;
  const { failure } = await runSeed(seed, adjust === undefined ? {} : { adjust });
  if (failure !== null) throw new Error(`seed ${seed} also breaks a rule without the bug`, { cause: failure });
  return finding;
}

function ruleOf(error: Error | null): string | null {
  if (error === null) return null;
  return error instanceof Violation ? error.rule : `an assertion (${error.message.split("\n")[0]?.slice(0, 40)})`;
}
