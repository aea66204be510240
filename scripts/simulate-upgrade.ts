/** `npm run simulate:upgrade`: plays many deploys from each release to today's code, node by node and back. */

import { parseArgs } from "node:util";
import { provideWorkerdModules } from "../test/fuzz/workerd-modules.ts";
import { formatTally } from "./lib/tally.ts";

const usage = `npm run simulate:upgrade -- [--release COMMIT] [--seed N] [--seeds N] [--trace]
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
const { lastOfPreviousFormat, loadRelease, releases } = await import("../test/released/nodes.ts");
const { upgrade } = await import("../test/released/upgrade-run.ts");

const print = (line: string): void => void process.stdout.write(`${line}\n`);
const note = (atMs: number, actor: string, what: string): void => print(`${atMs.toFixed(1)} ${actor} ${what}`);
const commits = releases.filter((commit) => (values.release ?? commit) === commit);
if (commits.length === 0) throw new Error(`--release must be one of ${releases.join(", ")}`);
const [first, count] = [Number(values.seed), Number(values.seeds)];
let failed = 0;
for (const commit of commits) {
  const { KeyValueNode: released } = await loadRelease(commit);
  let [requests, snapshots] = [0, 0];
  for (let seed = first; seed < first + count; seed += 1) {
    const result = await upgrade(seed, released, {
      manyKeys: 2000,
      listener: values.trace ? note : undefined,
      raisesFormat: commit === lastOfPreviousFormat,
    });
    requests += result.requests;
    snapshots += result.snapshots;
    if (result.failure === null) continue;
    failed += 1;
    print(result.failure.message);
    print(`replay: npm run simulate:upgrade -- --release ${commit} --seed ${seed} --seeds 1 --trace`);
  }
  print(`${commit}: ${requests} requests, ${snapshots} snapshots`);
}
print(formatTally({ passed: commits.length * count - failed, failed }));
process.exit(failed === 0 ? 0 : 1);
