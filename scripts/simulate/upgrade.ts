/** `npm run simulate -- upgrade`: plays many rolling deploys from the previous release, and a stop of each release. */

import { parseArgs } from "node:util";
import { provideWorkerdModules } from "../../test/simulation/fuzz/workerd-modules.ts";
import { formatTally } from "../lib/tally.ts";

const usage = `npm run simulate -- upgrade [--release COMMIT] [--seed N] [--seeds N] [--trace]
  --release  only this release
  --seed     the first seed: 1 unless said
  --seeds    how many for each release: 20 unless said
  --trace    tell all that happens`;

const { values } = parseArgs({
  options: {
    release: { type: "string" },
    seed: { type: "string", default: "1" },
    seeds: { type: "string", default: "20" },
    trace: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});

if (values.help) {
  console.log(usage);
  process.exit();
}

// Only now, as these modules import what Node has not.
provideWorkerdModules();
const { loadRelease, newProjectFormats, previousRelease, releases } = await import("../../test/releases/nodes.ts");
const { rollingUpgrade, stoppedUpgrade } = await import("../../test/releases/upgrade-run.ts");

const print = (line: string): void => void process.stdout.write(`${line}\n`);
const note = (atMs: number, actor: string, what: string): void => print(`${atMs.toFixed(1)} ${actor} ${what}`);
const commits = releases.filter((commit) => (values.release ?? commit) === commit);
if (commits.length === 0) throw new Error(`--release must be one of ${releases.join(", ")}`);
const [first, count] = [Number(values.seed), Number(values.seeds)];
const tally = { passed: 0, failed: 0 };
for (const commit of commits) {
  for (const upgrade of commit === previousRelease ? [rollingUpgrade, stoppedUpgrade] : [stoppedUpgrade]) {
    const way = upgrade === rollingUpgrade ? "rolling" : "stopped";
    let [requests, snapshots, unapplied] = [0, 0, 0];
    for (let seed = first; seed < first + count; seed += 1) {
      const result = await upgrade(seed, await loadRelease(commit, `${way}${seed}`), {
        manyKeys: 2000,
        listener: values.trace ? note : undefined,
        format: seed % 2 === 0 ? newProjectFormats[commit] : undefined,
      });
      requests += result.requests;
      snapshots += result.snapshots;
      unapplied += result.unapplied;
      tally[result.failure === null ? "passed" : "failed"] += 1;
      if (result.failure === null) continue;
      print(`${way}: ${result.failure.message}`);
      print(`replay: npm run simulate -- upgrade --release ${commit} --seed ${seed} --seeds 1 --trace`);
    }
    print(`${commit}, ${way}: ${requests} requests, ${snapshots} snapshots, ${unapplied} unapplied entries`);
  }
}
print(formatTally(tally));
process.exit(tally.failed === 0 ? 0 : 1);
