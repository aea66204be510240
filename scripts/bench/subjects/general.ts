/** `npm run bench`: measures this project beside others on this machine, and a user's own workload. */

import { measureCalls } from "../calls.ts";
import { type Mode, type Options, parseOptions, usage } from "../options.ts";
import { measureProcesses } from "../processes.ts";
import { measureSafeguards } from "../safeguards.ts";
import { cleanUpAtExit } from "../../../test/harness/scratch.ts";
import { measureStart } from "../start.ts";
import { measureThroughput } from "../throughput.ts";
import { measureWorld } from "../world.ts";

/** Each returns false if it fails. */
const modes: Record<Mode, (options: Options) => Promise<unknown>> = {
  requests: measureThroughput,
  document: measureThroughput,
  workload: measureThroughput,
  calls: measureCalls,
  start: measureStart,
  processes: measureProcesses,
  world: measureWorld,
  safeguards: ({ settings }) => measureSafeguards(settings.rounds),
};

const options = readOptions();
cleanUpAtExit();
if (options === null) console.log(usage);
else if ((await modes[options.mode](options)) === false) process.exitCode = 1;

function readOptions(): Options | null {
  try {
    return parseOptions(process.argv.slice(2), process.env["API_TOKEN"] ?? "");
  } catch (error) {
    console.error(`npm run bench: ${error instanceof Error ? error.message : String(error)}`);
    process.exit(2);
  }
}
