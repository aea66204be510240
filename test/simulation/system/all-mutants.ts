/** All deliberate bugs that the search must notice. */

import { sampleMutants } from "../mutants/mutant-runner.ts";
import { callMutants } from "./call-mutants.ts";
import { type Mutant, mutants } from "./mutants.ts";
import { platformMutants } from "./platform-mutants.ts";
import { repairMutants } from "./repair-mutants.ts";
import { routingMutants } from "./routing-mutants.ts";
import { storeMutants } from "./store-mutants.ts";
import { streamMutants } from "./stream-mutants.ts";

const others: readonly Mutant[] = [
  ...mutants,
  ...streamMutants,
  ...storeMutants,
  ...platformMutants,
  ...repairMutants,
  ...routingMutants,
];

export const allMutants: readonly Mutant[] = [...others, ...callMutants];

/** Those that the test files run. Few seeds find them, so they stay cheap when their known seeds have shifted. */
export const sampledMutants: readonly Mutant[] = [
  ...sampleMutants(
    others.filter(({ withinSeeds }) => withinSeeds <= 10),
    3,
  ),
  ...callMutants,
];
