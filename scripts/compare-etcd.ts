/** Sends the same random calls to a real etcd and to this store, until a response differs. */

import { parseArgs } from "node:util";
import { provideWorkerdModules } from "../test/simulation/fuzz/workerd-modules.ts";
import { hint, isInstalled, startEtcd } from "../test/store/etcd/compare/etcd-server.ts";
import { useNextFormats } from "../test/harness/next-formats.ts";
import { formatTally, skippedExitCode } from "./lib/tally.ts";

provideWorkerdModules();
const { compareWithEtcd } = await import("../test/store/etcd/compare/compare.ts");

const { values } = parseArgs({
  options: {
    minutes: { type: "string", default: "5" },
    seed: { type: "string", default: "1" },
    seeds: { type: "string" },
    calls: { type: "string", default: "1000" },
    next: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});

if (values.next) useNextFormats();
if (values.help) {
  console.log(`node scripts/compare-etcd.ts [--minutes M] [--seed S] [--seeds N] [--calls C] [--next]
  --minutes  the time limit (5)
  --seed     the first seed (1)
  --seeds    the number of seeds, each with a new etcd (as many as the time allows)
  --calls    the number of calls for each seed (1000)
  --next     write the stored forms of the next release`);
} else if (isInstalled) {
  process.exit((await run()) ? 0 : 1);
} else {
  console.log(hint);
  process.exitCode = skippedExitCode;
}

/** Returns false if a response differs. */
async function run(): Promise<boolean> {
  const endMs = Date.now() + Number(values.minutes) * 60_000;
  const first = Number(values.seed);
  const last = values.seeds === undefined ? Number.MAX_SAFE_INTEGER : first + Number(values.seeds) - 1;
  let passed = 0;
  for (let seed = first; seed <= last && Date.now() < endMs; seed += 1) {
    const etcd = await startEtcd();
    const difference = await compareWithEtcd(etcd.url, seed, Number(values.calls)).finally(() => etcd.stop());
    if (difference !== undefined) {
      console.log(JSON.stringify(difference, null, 2));
      console.log(formatTally({ passed, failed: 1 }));
      return false;
    }
    passed += 1;
  }
  console.log(formatTally({ passed, failed: 0 }));
  return true;
}
