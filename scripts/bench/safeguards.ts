/** Measures what the safeguards of a user's state machine add to the CPU time of a busy command. */

import { bundleWorker } from "../../src/tools/local/bundle.ts";
import { startWorkers } from "../../src/tools/local/local-worker.ts";
import { readDeployment } from "../../test/harness/deployment.ts";
import { serverSeconds } from "./processor-time.ts";
import { deleteFolder, newFolder } from "../../test/harness/scratch.ts";
import { formatTable } from "./tables.ts";

export const counterEntry = "scripts/bench/counter-worker.ts";

interface Safeguard {
  readonly name: string;
  /** Replaces a text of the bundled Worker, so that the safeguard has no effect. */
  readonly removal: readonly [RegExp, string];
}

export const safeguards: readonly Safeguard[] = [
  { name: "guard", removal: [/guard\d*\.create\((own\d*), (this\.create), world\d*\)/, "$2($1)"] },
  { name: "comparison", removal: [/comparison: host\d*\.snapshots\.comparison,/, ""] },
  { name: "undo", removal: [/failures: failuresOf\d*\?\.\(stored\d*\.identity\),/, ""] },
];

const [clients, each] = [128, 4];
const warmingRounds = 4;

/** Each variant has its own isolate, because the guard changes globals. They take turns in an order that rotates. */
export async function measureSafeguards(rounds: number): Promise<void> {
  const script = await bundleWorker(counterEntry);
  const without = (count: number): string =>
    safeguards.slice(0, count).reduce((left, one) => withoutSafeguard(left, one), script);
  // Two equal Workers show the noise of the machine.
  const scripts = { shipped: script, nothing: script, "guard, comparison": without(2), "also undo": without(3) };
  const { compatibilityDate, compatibilityFlags } = readDeployment();
  const common = { entry: counterEntry, compatibilityDate, compatibilityFlags, objects: { COUNTER: "CounterNode" } };
  const workers = Object.values(scripts).map((own, at) => ({ ...common, name: `variant${at}`, script: own }));
  const statePath = newFolder();
  const miniflare = await startWorkers(workers, { statePath });
  try {
    const sides = await Promise.all(
      workers.map(async ({ name }) => ({ url: await miniflare.unsafeGetDirectURL(name), usedMs: [] as number[] })),
    );
    for (let round = -warmingRounds; round < rounds; round += 1) {
      const turned = [...sides.slice(round % sides.length), ...sides.slice(0, round % sides.length)];
      for (const { url, usedMs } of Math.floor(round / sides.length) % 2 === 0 ? turned : turned.toReversed()) {
        await load(url, 1, 1);
        const before = serverSeconds();
        await load(url, clients, each);
        if (round >= 0) usedMs.push(((serverSeconds() - before) * 1000) / clients / each);
      }
    }
    const [shipped = [], ...others] = sides.map(({ usedMs }) => usedMs);
    const lines = others.map((usedMs, at) => [
      Object.keys(scripts)[at + 1] ?? "",
      meanOf(usedMs).toFixed(3),
      ratioOf(shipped, usedMs),
    ]);
    const head = ["without", "ms for a command", "the shipped Worker takes"];
    console.log(formatTable({ head, lines }));
  } finally {
    await miniflare.dispose();
    deleteFolder(statePath);
  }
}

/** Throws unless the script has exactly one place to change. */
export function withoutSafeguard(script: string, { name, removal: [pattern, replacement] }: Safeguard): string {
  const count = [...script.matchAll(new RegExp(pattern, "g"))].length;
  if (count !== 1) throw new Error(`the Worker has ${count} places that remove the safeguard "${name}"`);
  return script.replace(pattern, replacement);
}

async function load(url: URL, count: number, commands: number): Promise<void> {
  const response = await fetch(url, { method: "POST", body: JSON.stringify({ clients: count, each: commands }) });
  const text = await response.text();
  if (!response.ok) throw new Error(`the load returned ${response.status}: ${text}`);
}

/** The geometric mean of the ratios within each round, with twice its standard error. */
function ratioOf(ones: readonly number[], others: readonly number[]): string {
  const logs = ones.map((one, round) => Math.log(one / (others[round] ?? Number.NaN)));
  const mean = meanOf(logs);
  const error = Math.sqrt(meanOf(logs.map((one) => (one - mean) ** 2)) / (logs.length - 1));
  return `${Math.exp(mean).toFixed(3)} ± ${(2 * error * Math.exp(mean)).toFixed(3)}`;
}

function meanOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}
