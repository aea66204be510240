/** `npm run mutants`: puts each deliberate bug into the code under test, and prints how many seeds the simulator takes to find it. */

import { parseArgs } from "node:util";
import { allMutants } from "../test/sim/all-mutants.ts";
import { findInSimulator } from "../test/sim/find-mutant.ts";
import { knownSeeds } from "../test/sim/known-seeds.ts";
import { loadGuards, tryWithout } from "../test/support/guard-mutants.ts";
import { findMutant, reportMutants } from "../test/support/mutant-runner.ts";

const usage = `npm run mutants -- [--guards] [--only TEXT] [--seed N | --known] [--seeds N] [--seconds N]
  --guards   those of test/guards instead, each with one test. Their names begin with that of their file
  --only     only those with this text in their names
  --seed     the first seed of each: 1 unless said
  --known    begin each search at the seed of test/sim/known-seeds.ts, which has found that mutant before
  --seeds    each must be found within so many seeds: 1500 unless said
  --seconds  and within so many seconds: 300 unless said`;

const { values } = parseArgs({
  options: {
    only: { type: "string", default: "" },
    seed: { type: "string", default: "1" },
    seeds: { type: "string", default: "1500" },
    seconds: { type: "string", default: "300" },
    guards: { type: "boolean", default: false },
    known: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
const limits = { firstSeed: Number(values.seed), maxSeeds: Number(values.seeds), maxSeconds: Number(values.seconds) };
if (values.help) console.log(usage);
else if (!Object.values(limits).every((value) => value > 0)) {
  console.error(usage);
  process.exitCode = 2;
} else if (values.guards) {
  const chosen = (await loadGuards()).filter(({ name }) => name.includes(values.only));
  const caught = await reportMutants(chosen, (one) => findMutant(one, () => tryWithout(one), { maxSeeds: 1 }));
  process.exitCode = caught === chosen.length && caught > 0 ? 0 : 1;
} else {
  const chosen = allMutants.filter(({ name }) => name.includes(values.only));
  const caught = await reportMutants(chosen, (mutant) => {
    const known = values.known ? knownSeeds[mutant.name] : undefined;
    return findInSimulator(mutant, { ...limits, firstSeed: known ?? limits.firstSeed });
  });
  process.exitCode = caught === chosen.length && caught > 0 ? 0 : 1;
}
