/** `npm run simulate -- system`: runs the whole product with requests and faults until a promise to a client is broken. */

import { parseArgs } from "node:util";
import { provideWorkerdModules } from "../../test/simulation/fuzz/workerd-modules.ts";
import { useNextFormats } from "../../test/harness/next-formats.ts";

const usage = `npm run simulate -- system [--seed N] [--seeds N] [--minutes N] [--plot "STEP …"] [--trace]
  --seed     the first seed; default 1
  --seeds    the number of seeds
  --minutes  the maximum time; default 1 without --seeds
  --plot     with --seed: these steps instead of the seed's own
  --network  run every seed under the rules of Cloudflare's network; default: about one in three
  --trace    print each event
  --next     write the stored forms of the next release
  --known    repeat the runs that have broken a promise before
  --mechanisms  count what each mechanism for load with this text in its name saves; "" for all`;

const { values } = parseArgs({
  options: {
    seed: { type: "string" },
    seeds: { type: "string" },
    minutes: { type: "string" },
    plot: { type: "string" },
    trace: { type: "boolean", default: false },
    network: { type: "boolean", default: false },
    next: { type: "boolean", default: false },
    known: { type: "boolean", default: false },
    mechanisms: { type: "string" },
    help: { type: "boolean", default: false },
  },
});

if (values.next) useNextFormats();
// Not before, because these modules import what only workerd has.
provideWorkerdModules();
const { playKnown, search } = await import("../../test/simulation/system/search.ts");

const print = (line: string): void => void process.stdout.write(`${line}\n`);
if (values.help) print(usage);
else if (values.mechanisms !== undefined) {
  const { countBothWays, countedMechanisms } = await import("../../test/simulation/system/mechanisms.ts");
  const only = values.mechanisms;
  for (const mechanism of countedMechanisms.filter(({ name }) => name.includes(only))) {
    const [present, removed] = await countBothWays(mechanism);
    print(`${mechanism.name}: ${present}, and ${removed} without (${mechanism.counted})`);
  }
} else if (values.known) process.exit((await playKnown(print)) ? 1 : 0);
else {
  const isOne = values.plot !== undefined || values.trace;
  const found = await search({
    first: Number(values.seed ?? 1),
    seeds: Number(values.seeds ?? (isOne ? 1 : Number.POSITIVE_INFINITY)),
    minutes: Number(values.minutes ?? (values.seeds === undefined ? 1 : Number.POSITIVE_INFINITY)),
    plot: values.plot ?? null,
    network: values.network,
    trace: values.trace,
    print,
  });
  process.exit(found ? 1 : 0);
}
