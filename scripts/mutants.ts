/** `npm run mutants`: puts each deliberate bug into the code under test, and prints how many seeds it takes to find it. */

import { parseArgs } from "node:util";
import { reportMutants } from "../test/simulation/mutants/mutant-runner.ts";
import { recordSeed, suites } from "../test/simulation/mutants/mutant-suites.ts";

const usage = `npm run mutants -- [--of NAME] [--only TEXT] [--sample] [--seed N | --known | --record] [--seeds N] [--seconds N]
  --of       whose mutants: ${Object.keys(suites).join(", ")}; default core. The model's have node scripts/model.ts --mutants
  --guards   short for --of guards. Each has one test, and its name begins with that of its file
  --only     only those with this text in their names
  --sample   only those that .ci/run runs
  --seed     the first seed of each; default 1
  --known    begin each search at the seed that has found that mutant before
  --record   the same, and rewrite the known seeds that no longer find their mutant
  --seeds    each must be found within this many seeds; default 1500
  --seconds  and within this many seconds; default 300
  --free     with --of system: let the seeds draw the steps`;

const { values } = parseArgs({
  options: {
    of: { type: "string", default: "core" },
    guards: { type: "boolean", default: false },
    only: { type: "string", default: "" },
    sample: { type: "boolean", default: false },
    seed: { type: "string", default: "1" },
    seeds: { type: "string", default: "1500" },
    seconds: { type: "string", default: "300" },
    known: { type: "boolean", default: false },
    record: { type: "boolean", default: false },
    free: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
const limits = { firstSeed: Number(values.seed), maxSeeds: Number(values.seeds), maxSeconds: Number(values.seconds) };
const load = suites[values.guards ? "guards" : values.of];
if (values.help) console.log(usage);
else if (load === undefined || !Object.values(limits).every((value) => value > 0) || (values.free && values.record)) {
  console.error(usage);
  process.exitCode = 2;
} else {
  const { searches, known } = await load(values.free);
  const chosen = searches.filter(({ name, isSampled }) => name.includes(values.only) && (isSampled || !values.sample));
  const caught = await reportMutants(chosen, async ({ name, find }) => {
    const firstSeed = (values.known || values.record ? known?.seeds[name] : undefined) ?? limits.firstSeed;
    const finding = await find({ ...limits, firstSeed });
    // At once, so that an interrupted run keeps what it has found.
    if (values.record && known !== undefined && finding.by !== null) {
      recordSeed(known, name, firstSeed + finding.seeds - 1);
    }
    return finding;
  });
  process.exitCode = caught === chosen.length && caught > 0 ? 0 : 1;
}
