/** All deliberate bugs that the search must notice. */

import { type Mutant, mutants } from "./mutants.ts";
import { platformMutants } from "./platform-mutants.ts";
import { repairMutants } from "./repair-mutants.ts";
import { routingMutants } from "./routing-mutants.ts";
import { storeMutants } from "./store-mutants.ts";
import { streamMutants } from "./stream-mutants.ts";

export const allMutants: readonly Mutant[] = [
  ...mutants,
  ...streamMutants,
  ...storeMutants,
  ...platformMutants,
  ...repairMutants,
  ...routingMutants,
];
