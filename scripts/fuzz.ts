/** `node scripts/fuzz.ts`: sends invalid input to each interface of the nodes and the Worker until a promise breaks. */

import { parseArgs } from "node:util";
import type { FuzzTarget } from "../test/simulation/fuzz/fuzz-target.ts";
import type { Failure, Tally } from "../test/simulation/fuzz/campaign.ts";
import { provideWorkerdModules } from "../test/simulation/fuzz/workerd-modules.ts";

const usage = `node scripts/fuzz.ts [--inputs N] [--door NAME] [--seed S] [--minutes M] [--path P]
  --inputs   the total number of inputs (20000)
  --minutes  the time limit, instead of a number of inputs
  --door     a single target: frames, snapshot, internal, rest, coordination, stream or etcd
  --seed     the first seed (random)
  --path     with --door and --seed: a single input, as a failure printed it`;

const progressEveryMs = 2000;
const defaultInputs = 20_000;

interface Request {
  readonly inputs: number;
  readonly minutes: number;
  readonly seed: number;
  readonly target: string | undefined;
  readonly path: string | undefined;
}

const print = (line: string): void => void process.stdout.write(`${line}\n`);
/** The simulation replaces the other clocks. */
const realMs = (): number => 1000 * process.uptime();
const request = readRequest();
if (request === null) print(usage);
else {
  // Silences the nodes' log.
  console.log = () => undefined;
  // Imported late, because these modules need classes that Node.js lacks.
  provideWorkerdModules();
  const { targets } = await import("../test/simulation/fuzz/targets.ts");
  const chosen = targets.filter(({ name }) => request.target === undefined || name === request.target);
  if (chosen.length === 0) {
    print(usage);
    process.exit(2);
  }
  process.exit((await run(chosen, request)) ? 0 : 1);
}

/** Reads the command line. Returns null for `--help`. Ends the process if an option is invalid. */
function readRequest(): Request | null {
  try {
    const { values } = parseArgs({
      options: {
        inputs: { type: "string" },
        minutes: { type: "string" },
        seed: { type: "string" },
        door: { type: "string" },
        path: { type: "string" },
        help: { type: "boolean", default: false },
      },
    });
    if (values.help) return null;
    const minutes = readNumber("minutes", values.minutes);
    const most = minutes === null ? defaultInputs : Number.MAX_SAFE_INTEGER;
    return {
      inputs: readNumber("inputs", values.inputs) ?? most,
      minutes: minutes ?? Number.POSITIVE_INFINITY,
      seed: readNumber("seed", values.seed) ?? Math.floor(Math.random() * 2 ** 31),
      target: values.door,
      path: values.path,
    };
  } catch (error) {
    process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n${usage}\n`);
    process.exit(2);
  }
}

async function run(chosen: readonly FuzzTarget[], asked: Request): Promise<boolean> {
  print(`first seed: ${asked.seed}`);
  const weights = chosen.reduce((sum, { weight }) => sum + weight, 0);
  const stop = { isAsked: false };
  process.once("SIGINT", () => (stop.isAsked = true));
  const startedAtMs = realMs();
  let [total, failed] = [0, 0];
  for (const target of chosen) {
    const share = target.weight / weights;
    const [inputs, minutes] = [Math.ceil(asked.inputs * share), asked.minutes * share];
    const { tally, failure } = await fuzzTarget(target, { ...asked, inputs, minutes }, stop);
    total += tally.inputs;
    if (failure === null) continue;
    failed += 1;
    print(tellFailure(failure));
  }
  const seconds = Math.round((realMs() - startedAtMs) / 1000);
  print(`\n${total} inputs in ${seconds} s`);
  print(failed === 0 ? "all promises held" : `broken promises at ${failed} of ${chosen.length} targets`);
  return failed === 0;
}

/** Sends inputs to one target, up to a number or a time. */
async function fuzzTarget(
  target: FuzzTarget,
  { inputs, minutes, seed, path }: Request,
  stop: { readonly isAsked: boolean },
) {
  const { emptyTally, fuzz } = await import("../test/simulation/fuzz/campaign.ts");
  const tally = emptyTally();
  const beginMs = realMs();
  const untilMs = beginMs + minutes * 60_000;
  let progressAtMs = beginMs + progressEveryMs;
  const goesOn = (soFar: Tally): boolean => {
    const nowMs = realMs();
    if (nowMs >= progressAtMs) {
      progressAtMs = nowMs + progressEveryMs;
      print(summarize(target, soFar, nowMs - beginMs));
    }
    return nowMs < untilMs && !stop.isAsked;
  };
  const failure = await fuzz(target, { inputs, seed, goesOn, ...(path === undefined ? {} : { path }) }, tally);
  print(`${summarize(target, tally, realMs() - beginMs)}  ${failure === null ? "done" : "BROKEN"}`);
  return { tally, failure };
}

function summarize({ name }: FuzzTarget, { inputs, outcomes }: Tally, tookMs: number): string {
  const { refused, accepted, undone } = outcomes;
  const rate = Math.round(inputs / (tookMs / 1000));
  const told = `${refused} refused, ${accepted} accepted${undone > 0 ? `, ${undone} undone` : ""}`;
  return `${name.padEnd(12)} ${String(inputs).padStart(8)} inputs  ${String(rate).padStart(6)}/s  ${told}`;
}

/** Formats the broken promise, the shrunk input, and the command that repeats it. */
function tellFailure({ target, seed, inputs, path, input, reason }: Failure): string {
  const again = `node scripts/fuzz.ts --door ${target} --seed ${seed} --inputs ${inputs}`;
  const alone = path === "" ? "" : `\n  only this input: ${again} --path ${path}`;
  const shrunk = input === "" ? "" : `\n  shrunk input: ${input}`;
  return `\n${reason}${shrunk}\n  repeat: ${again}${alone}\n`;
}

function readNumber(name: string, text: string | undefined): number | null {
  if (text === undefined) return null;
  const value = Number(text);
  if (text === "" || !Number.isFinite(value) || value < 0) throw new Error(`--${name} must be a number`);
  return value;
}
