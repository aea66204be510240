/** `node scripts/fuzz-parsers.ts`: sends inflated input to each parser of a cluster whose heap has the size of an isolate. */

import { existsSync, readFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { startCappedCluster } from "../test/simulation/fuzz/capped-cluster.ts";
import { drawInput, type InflatedInput } from "../test/simulation/fuzz/inflated-input.ts";

const usage = `node scripts/fuzz-parsers.ts [--inputs N] [--seed S] [--untimed]
  --inputs   the number of inputs (500)
  --seed     the seed of the first input (random); each further one has the next number
  --untimed  print the slowest refusal, but do not fail for it: processor time depends on the machine`;

/** The processor time that one refusal may take. */
const maxRefusalMs = 500;
/** Linux counts processor time in hundredths of a second. */
const tickMs = 10;

const print = (line: string): void => void process.stdout.write(`${line}\n`);
const options = {
  inputs: { type: "string" },
  seed: { type: "string" },
  untimed: { type: "boolean" },
  help: { type: "boolean" },
} as const;
const { values } = parseArgs({ options });
const [inputs, firstSeed] = [Number(values.inputs ?? 500), Number(values.seed ?? Math.floor(Math.random() * 2 ** 31))];
if (values.help === true || !Number.isInteger(inputs) || !Number.isInteger(firstSeed)) {
  print(usage);
  process.exit(values.help === true ? 0 : 2);
}

print(`first seed: ${firstSeed}`);
const cluster = await startCappedCluster();
let [refusals, slowestMs, failures] = [0, 0, 0];
for (let seed = firstSeed; seed < firstSeed + inputs; seed += 1) {
  const input = drawInput(seed);
  const first = await measure(input).catch((error: unknown) => {
    fail(seed, input, String(error));
    return undefined;
  });
  if (first === undefined) break;
  const { outcomes } = first;
  // A crowd may have both results and refusals.
  if (input.clients > 1 || outcomes[0]?.startsWith("200") === true) continue;
  // The first time may include the compiler's work, and the garbage of earlier inputs.
  const { tookMs } = first.tookMs > maxRefusalMs ? await measure(input) : first;
  refusals += 1;
  slowestMs = Math.max(slowestMs, tookMs);
  if (values.untimed === true) continue;
  if (tookMs > maxRefusalMs) fail(seed, input, `${tookMs} ms of processor time for ${outcomes[0]}`);
}
await cluster.stop();
print(`${refusals} single refusals, the slowest with ${slowestMs} ms of processor time; ${failures} failures`);
process.exit(failures === 0 ? 0 : 1);

function fail(seed: number, { description }: InflatedInput, reason: string): void {
  failures += 1;
  print(`${description}\n  ${reason}\n  repeat: node scripts/fuzz-parsers.ts --seed ${seed} --inputs 1`);
}

async function measure(input: InflatedInput): Promise<{ outcomes: readonly string[]; tookMs: number }> {
  const beforeMs = processorMs(process.pid, false);
  const outcomes = await cluster.send(input);
  return { outcomes, tookMs: processorMs(process.pid, false) - beforeMs };
}

/** The processor time of a process's descendants so far. 0 on systems other than Linux. */
function processorMs(pid: number, withOwn: boolean): number {
  const list = `/proc/${pid}/task/${pid}/children`;
  if (!existsSync(list)) return 0;
  const [user, system] = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]?.split(" ").slice(11) ?? [];
  const children = readFileSync(list, "utf8").match(/\d+/g) ?? [];
  const ownMs = withOwn ? (Number(user) + Number(system)) * tickMs : 0;
  return children.reduce((sum, child) => sum + processorMs(Number(child), true), ownMs);
}
