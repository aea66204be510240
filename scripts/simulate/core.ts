/** `npm run simulate`: runs seeds in the simulator until one breaks a rule, and prints a summary. */

import { parseArgs } from "node:util";
import { allMutants } from "../../test/simulation/core/all-mutants.ts";
import { runSeeds, seedsFrom, Tally, tellFailure } from "../../test/simulation/core/campaign.ts";
import { mutantOptions } from "../../test/simulation/core/find-mutant.ts";
import type { Mutant } from "../../test/simulation/core/mutants.ts";
import { runSeed, type RunOptions } from "../../test/simulation/core/run-seed.ts";
import { searching } from "../../test/simulation/core/search/searched-world.ts";
import { simplificationNames, simplifying } from "../../test/simulation/core/simplify.ts";
import { formatLine, Trace } from "../../test/simulation/core/trace.ts";
import { useNextFormats } from "../../test/harness/next-formats.ts";

const usage = `npm run simulate -- [--seeds N] [--minutes M] [--seed N] [--search] [--trace] [--next] [--without NAME,…] [--mutant TEXT]
  --seeds    stop after this many seeds
  --minutes  stop after so many minutes; without --seeds and --minutes: 1
  --seed     the first seed; without --seeds and --minutes the only one
  --search   look for bugs that need many steps: few kinds of faults, priorities between nodes, and quiet times
  --trace    print all events of a single seed
  --next     write the stored forms of the next release
  --without  leave parts out of each world: ${simplificationNames.join(", ")}
  --mutant   install the first mutant with this text in its name`;

const progressEveryMs = 2000;
/** Events that are counted with the faults, but are none. */
const routine = /^(?:log|snapshot|watch|asked|refused|node) /;
/** Requests of clients of the whole store. */
const asked = /^asked (?!to )/;

interface Request {
  readonly first: number;
  readonly seeds: number;
  readonly minutes: number;
  readonly search: boolean;
  readonly trace: boolean;
  readonly without: readonly string[];
  readonly mutant: Mutant | null;
}

const asking = readRequest();
if (asking === null) {
  console.log(usage);
} else {
  asking.mutant?.install?.();
  const tally = asking.trace ? await traceSeed(asking) : await runMany(asking);
  process.exitCode = tally.failures.length === 0 ? 0 : 1;
}

/** Parses the command line. Returns null after printing the help. Exits if an option is invalid. */
function readRequest(): Request | null {
  try {
    const { values } = parseArgs({
      options: {
        seeds: { type: "string" },
        minutes: { type: "string" },
        seed: { type: "string" },
        search: { type: "boolean", default: false },
        trace: { type: "boolean", default: false },
        next: { type: "boolean", default: false },
        without: { type: "string", default: "" },
        mutant: { type: "string" },
        help: { type: "boolean", default: false },
      },
    });
    if (values.help) return null;
    if (values.next) useNextFormats();
    const without = values.without.split(",").filter((name) => name !== "");
    const unknown = without.find((name) => !simplificationNames.includes(name));
    if (unknown !== undefined) throw new Error(`unknown part for --without: ${unknown}`);
    const seed = readNumber("seed", values.seed);
    const seeds = readNumber("seeds", values.seeds);
    const minutes = readNumber("minutes", values.minutes);
    const bounded = seeds !== null || minutes !== null;
    return {
      first: seed ?? Math.floor(Math.random() * 2 ** 31),
      seeds: seeds ?? (seed !== null && !bounded ? 1 : Number.POSITIVE_INFINITY),
      minutes: minutes ?? (seed === null && !bounded ? 1 : Number.POSITIVE_INFINITY),
      search: values.search,
      trace: values.trace,
      without,
      mutant: readMutant(values.mutant),
    };
  } catch (error) {
    console.error(`${error instanceof Error ? error.message : String(error)}\n${usage}`);
    process.exit(2);
  }
}

async function traceSeed(request: Request): Promise<Tally> {
  const trace = new Trace(1, (line) => console.log(formatLine(line)));
  const tally = new Tally();
  const result = await runSeed(request.first, { ...optionsOf(request), trace });
  tally.add(request.first, result);
  console.log(result.failure === null ? "every rule held" : `\n${result.failure.message}`);
  return tally;
}

function optionsOf(request: Request): RunOptions {
  return simplifying(worldsOf(request), request.without);
}

function worldsOf({ mutant, search }: Request): RunOptions {
  const options = mutant === null ? {} : mutantOptions(mutant);
  return search ? searching(options) : options;
}

async function runMany(request: Request): Promise<Tally> {
  const { first, seeds, minutes, search, without, mutant } = request;
  const startedAtMs = performance.now();
  let progressAtMs = startedAtMs + progressEveryMs;
  let untilMs = startedAtMs + minutes * 60_000;
  // The present seed runs to its end, so that the summary only contains whole runs.
  process.once("SIGINT", () => (untilMs = 0));
  console.log(`seeds starting at ${first}`);
  const tally = await runSeeds(seedsFrom(first, seeds), optionsOf(request), (soFar) => {
    const nowMs = performance.now();
    if (nowMs >= progressAtMs) {
      progressAtMs = nowMs + progressEveryMs;
      console.log(summarize(soFar, nowMs - startedAtMs));
    }
    return nowMs < untilMs;
  });
  console.log(`\n${summarize(tally, performance.now() - startedAtMs)}`);
  const { elected, committed, acknowledged } = tally;
  console.log(`${elected} leaders elected, ${committed} entries committed, ${acknowledged} writes acknowledged`);
  console.log(`faults: ${describe(tally, (name) => !routine.test(name))}`);
  console.log(`requests to the whole store: ${describe(tally, (name) => asked.test(name))}`);
  console.log(`other events: ${describe(tally, (name) => routine.test(name) && !asked.test(name))}`);
  const circumstances = { search, without, ...(mutant !== null && { mutant: mutant.name }) };
  const options = worldsOf(request);
  for (const failure of tally.failures) console.log(`\n${await tellFailure(failure, options, circumstances)}`);
  console.log(tally.failures.length === 0 ? "every rule held" : "a rule was broken");
  return tally;
}

function summarize(tally: Tally, tookMs: number): string {
  const { seeds, events, simulatedMs, operations, faults, histories, undecided } = tally;
  const { user, system } = process.cpuUsage();
  return [
    `${seeds} seeds`,
    `${(simulatedMs / 3_600_000).toFixed(2)} simulated hours`,
    `${Math.round(simulatedMs / tookMs)} times real time`,
    `${Math.round(events / (tookMs / 1000))} events/s (${Math.round(events / ((user + system) / 1e6))} per second of processor time)`,
    `${operations} operations`,
    `${[...faults].reduce((sum, [name, count]) => sum + (routine.test(name) ? 0 : count), 0)} faults`,
    `${histories} histories checked, ${undecided} of them undecided`,
  ].join(", ");
}

function describe({ faults }: Tally, chosen: (name: string) => boolean): string {
  const sorted = [...faults].filter(([name]) => chosen(name)).sort(([, one], [, other]) => other - one);
  return sorted.map(([name, count]) => `${count} ${name.replace(asked, "")}`).join(", ") || "none";
}

function readMutant(text: string | undefined): Mutant | null {
  if (text === undefined) return null;
  const found = allMutants.find(({ name }) => name.includes(text));
  if (found === undefined) throw new Error(`no mutant has a name with: ${text}`);
  return found;
}

function readNumber(name: string, text: string | undefined): number | null {
  if (text === undefined) return null;
  const value = Number(text);
  if (text === "" || !Number.isFinite(value) || value < 0) throw new Error(`--${name} must be a number`);
  return value;
}
